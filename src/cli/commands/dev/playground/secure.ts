import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { makePrivateDirectory } from '../../../../platform/disk/user-files.ts';
import * as calls from '../../../../client/management/calls.ts';
import { callManagement } from '../../../connect/call-management.ts';
import { replaceFile } from '../../../connect/replace-file.ts';
import { readToken } from '../../../connect/token-option.ts';
import { HOST } from './addresses.ts';
import type { Home } from './home.ts';

/** How to get into a playground with --secure. */
export interface Administrator {
  readonly caFile: string;
  readonly user: string;
  readonly passwordFile: string;
  readonly tokenFile: string;
  /** A client certificate that names the user, and its private key. */
  readonly certFile: string;
  readonly keyFile: string;
}

const USER = 'admin';
const DAYS = 365;
const TIMEOUT_MS = 30_000;

export function caFileOf(home: Home): string {
  return certificateFile(home, 'ca.crt');
}

/**
 * The files are named as `cairn cert` names them, so that it can make more with the same authority.
 */
function certificateFile({ directory }: Home, name: string): string {
  return path.join(directory, 'certs', name);
}

/** Returns the arguments of `cairn serve` that turn TLS on. */
export function tlsFlags(home: Home, nodeId: string): string[] {
  return [
    ...['--tls-cert', certificateFile(home, `node-${nodeId}.crt`)],
    ...['--tls-key', certificateFile(home, `node-${nodeId}.key`)],
    ...['--tls-ca', caFileOf(home)],
  ];
}

/** The authority stays, as a browser may trust it. The other certificates are new for each run. */
export async function makeCertificates(home: Home): Promise<void> {
  const { makeAuthority, makeNodeCertificate, makeUserCertificate } = await import('../../admin/make-certificate.ts');
  const save = (name: string, { key, cert }: { key: string; cert: string }): void => {
    replaceFile(certificateFile(home, `${name}.key`), key);
    writeFileSync(certificateFile(home, `${name}.crt`), cert);
  };
  makePrivateDirectory(path.dirname(caFileOf(home)));
  if (!existsSync(caFileOf(home))) save('ca', await makeAuthority(10 * DAYS));
  const authority = {
    cert: readFileSync(caFileOf(home), 'utf8'),
    key: readFileSync(certificateFile(home, 'ca.key'), 'utf8'),
  };
  for (const nodeId of home.ports.map((_, i) => `n${i + 1}`)) {
    save(`node-${nodeId}`, await makeNodeCertificate(authority, nodeId, ['localhost', HOST, '::1'], DAYS));
  }
  save(`client-${USER}`, await makeUserCertificate(authority, USER, DAYS));
}

/**
 * Makes the administrator unless an earlier run has, logs in, and turns authentication on. All
 * nodes must be ready.
 */
export async function admitAdministrator(home: Home): Promise<Administrator> {
  const caFile = caFileOf(home);
  const passwordFile = path.join(home.directory, 'admin.password');
  const tokenFile = path.join(home.directory, 'admin.token');
  const port = { management: `${HOST}:${home.ports[0]!.management}`, timeoutMs: TIMEOUT_MS, tlsCa: caFile };
  if (!existsSync(passwordFile)) replaceFile(passwordFile, `${randomBytes(12).toString('hex')}\n`);
  const login = { user: USER, password: passwordIn(passwordFile) };
  // A node removes this file when the cluster has an administrator.
  const secretFile = path.join(home.dataDirectory('n1'), 'admin-token');
  if (existsSync(secretFile)) {
    const secret = readToken(secretFile, 'the secret of n1');
    await callManagement({ ...port, token: secret }, calls.createAdministrator(login));
  }
  const { token } = await callManagement(port, calls.logIn(login)).catch((error: Error) => {
    throw new Error(`${USER} can't log in with the password in ${passwordFile}: ${error.message}`, { cause: error });
  });
  replaceFile(tokenFile, `${token}\n`);
  await callManagement({ ...port, token }, calls.setAuthentication(true));
  const [certFile, keyFile] = [
    certificateFile(home, `client-${USER}.crt`),
    certificateFile(home, `client-${USER}.key`),
  ];
  return { caFile, user: USER, passwordFile, tokenFile, certFile, keyFile };
}

export function passwordIn(file: string): string {
  return readFileSync(file, 'utf8').replace(/\r?\n$/, '');
}
