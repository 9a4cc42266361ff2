// In a container that has the administrator's password, commands log in by themselves. A Kubernetes Job or
// `kubectl exec` therefore needs no shell to obtain a token.

import { AuthError } from '../../client/errors.ts';
import { logIn } from '../../client/management/calls.ts';
import { rereader } from '../../platform/disk/user-text.ts';
import { readPasswordFile } from '../../platform/secrets/password-file.ts';
import { asUsage, CredentialsError, NotServingError } from '../exit-code.ts';
import { callHttpPort, type HttpPort } from './call-management.ts';

const VARIABLE = 'CAIRN_ADMIN_PASSWORD_FILE';
/** A login lasts 12 hours. */
const RENEW_AFTER_MS = 11 * 3_600_000;
/** The client waits this long for the token of a new connection. */
const MAX_RENEWAL_MS = 5000;

/** Resolves with a source of tokens. It logs in again if the password in the file has changed, or the login is old. */
export async function logInAsAdmin(
  urls: readonly URL[],
  options: Omit<HttpPort, 'http'>,
  file: string,
): Promise<() => Promise<string>> {
  const read = (): string => readPasswordFile(file, VARIABLE);
  const first = asUsage(read);
  const currentPassword = rereader([file], first, read);
  let login = { password: first, atMs: Date.now(), token: await tokenOf(urls, options, first) };
  const timeoutMs = Math.ceil(Math.min(options.timeoutMs, MAX_RENEWAL_MS) / (urls.length + 1));
  return async () => {
    const password = currentPassword();
    if (password === login.password && Date.now() - login.atMs < RENEW_AFTER_MS) return login.token;
    // The file may change before the cluster's password does. The old login is valid until then.
    const token = await tokenOf(urls, { ...options, timeoutMs }, password).catch(() => null);
    if (token !== null) login = { password, atMs: Date.now(), token };
    return login.token;
  };
}

/** Resolves with a token of the user admin, from the first node that responds. */
async function tokenOf(urls: readonly URL[], options: Omit<HttpPort, 'http'>, password: string): Promise<string> {
  const port: HttpPort = { ...options, http: urls[0]!.origin, hasPassword: true };
  try {
    return (await callHttpPort(port, logIn({ user: 'admin', password }))).token;
  } catch (error) {
    if (error instanceof NotServingError && urls.length > 1) return tokenOf(urls.slice(1), options, password);
    if (!(error instanceof AuthError)) throw error;
    throw new CredentialsError(
      `${VARIABLE}: ${error.message}; store the current password of admin there, or set CAIRN_TOKEN`,
    );
  }
}
