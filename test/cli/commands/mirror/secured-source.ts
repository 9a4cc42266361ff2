import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import type { RunningNode } from '../../../../src/main.ts';
import { read } from '../../../docs/pages.ts';
import { until } from '../../../integration/data-directory.ts';
import { runCli, type Ran } from '../../run-cli.ts';

const PASSWORD = 'battery staple';

export type Ports = Pick<RunningNode, 'httpPort' | 'managementPort'> & { readonly host?: string };

/** Runs a command line against a node. Single quotes hold a word together, as in a shell. */
export function cairn(node: Ports, token: string, line: string, input = ''): Promise<Ran> {
  const { host = '127.0.0.1' } = node;
  const words = Array.from(line.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word);
  return runCli(
    [...words, '--url', `http://${host}:${node.httpPort}`],
    input,
    token === '' ? {} : { CAIRN_TOKEN: token },
  );
}

/** The output of a command that must succeed. */
export async function done(...call: Parameters<typeof cairn>): Promise<string> {
  const { code, out, err } = await cairn(...call);
  assert.equal(code, 0, `cairn ${call[2]}: ${err}`);
  return out;
}

export async function ready({ host = '127.0.0.1', managementPort }: Ports): Promise<void> {
  await until('the node is ready', async () => (await fetch(`http://${host}:${managementPort}/readyz`)).ok);
}

/** Makes the user `admin`, turns authentication on, and resolves with a token of that user. */
export async function secure(node: Ports, dataDir: string): Promise<string> {
  await ready(node);
  await done(node, '', `init --user admin --data-dir '${dataDir}'`, PASSWORD);
  const token = (await done(node, '', 'auth login --user admin', PASSWORD)).trim();
  await done(node, token, 'auth enable');
  return token;
}

/** Runs the commands with which a page makes a role, a user and a token. Resolves with the token's file. */
export async function setUpAsIn(page: string, node: Ports, admin: string, folder: string): Promise<string> {
  const lines = Array.from(
    read(page).matchAll(/^ +cairn ((?:role set|user set|token create) .*)$/gm),
    (found) => found[1]!,
  );
  assert.equal(lines.length, 3, `expected three commands in ${page}`);
  const [create, name] = lines.pop()!.split(' > ') as [string, string];
  for (const line of lines) await done(node, admin, line);
  const file = path.join(folder, name);
  fs.writeFileSync(file, await done(node, admin, create));
  return file;
}
