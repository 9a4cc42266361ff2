// Three nodes as they run in production: with TLS on all ports, and with users.
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CairnClient } from '../../src/client/index.ts';
import { startCairn, type CairnNode } from './cairn-node.ts';
import { root, runTool } from './child.ts';
import { localPort } from './loopback.ts';

const NAMES = ['n1', 'n2', 'n3'];
const LOGIN_ATTEMPTS = 60;
const LOGIN_PAUSE_MS = 500;

export interface SecureCluster {
  readonly nodes: readonly CairnNode[];
  /** The options with which a client calls the nodes as the administrator. */
  readonly credentials: Pick<ConstructorParameters<typeof CairnClient>[0] & object, 'token' | 'tls'>;
}

export async function startSecureCluster(folder: string): Promise<SecureCluster> {
  fs.mkdirSync(folder, { recursive: true });
  const [authority, password] = [path.join(folder, 'ca.crt'), path.join(folder, 'password')];
  fs.writeFileSync(password, 'a password for a benchmark');
  await cairn('cert', 'ca', '--dir', folder);
  for (const name of NAMES) await cairn('cert', 'node', name, '--host', '127.0.0.1', '--dir', folder);

  const firstPort = await localPort(NAMES.length);
  const members = NAMES.map((name, i) => `${name}=127.0.0.1:${firstPort + i}`).join(',');
  const nodes = await Promise.all(
    NAMES.map((name, i) =>
      startCairn(path.join(folder, name), [
        ...[`--node-id=${name}`, `--peer-port=${firstPort + i}`, `--cluster=${members}`],
        ...[`--tls-ca=${authority}`, `--tls-cert=${folder}/node-${name}.crt`, `--tls-key=${folder}/node-${name}.key`],
        `--admin-password-file=${password}`,
      ]),
    ),
  );

  const target = ['--url', nodes[0]!.httpUrl.replace('http:', 'https:'), '--tls-ca', authority];
  const token = await logIn(password, target);
  await cairn('auth', 'enable', '--token', token, ...target);
  return { nodes, credentials: { token, tls: { ca: fs.readFileSync(authority) } } };
}

/** The administrator exists only after the cluster has elected its leaders. */
async function logIn(passwordFile: string, target: readonly string[]): Promise<string> {
  for (let attempt = 1; ; attempt++) {
    try {
      return (await cairn('auth', 'login', '--user', 'admin', '--password-file', passwordFile, ...target)).trim();
    } catch (error) {
      if (attempt === LOGIN_ATTEMPTS) throw error;
      await sleep(LOGIN_PAUSE_MS);
    }
  }
}

function cairn(...args: readonly string[]): Promise<string> {
  return runTool(process.execPath, [path.join(root, 'dist/src/cli/cairn.js'), ...args]);
}
