// In a container that has the administrator's password, commands log in by themselves. A Kubernetes Job or
// `kubectl exec` therefore needs no shell to obtain a token.

import { AuthError } from '../../client/errors.js';
import { logIn } from '../../client/management/calls.js';
import { readPasswordFile } from '../../platform/secrets/password-file.js';
import { asUsage, CredentialsError, NotServingError } from '../exit-code.js';
import { callHttpPort, type HttpPort } from './call-management.js';

const VARIABLE = 'CAIRN_ADMIN_PASSWORD_FILE';

/** Resolves with a token of the user admin, from the first node that responds. */
export async function logInAsAdmin(
  urls: readonly URL[],
  options: Omit<HttpPort, 'http'>,
  file: string,
): Promise<string> {
  const password = asUsage(() => readPasswordFile(file, VARIABLE));
  const port: HttpPort = { ...options, http: urls[0]!.origin, hasPassword: true };
  try {
    return (await callHttpPort(port, logIn({ user: 'admin', password }))).token;
  } catch (error) {
    if (error instanceof NotServingError && urls.length > 1) return logInAsAdmin(urls.slice(1), options, file);
    if (!(error instanceof AuthError)) throw error;
    throw new CredentialsError(
      `${VARIABLE}: ${error.message}; store the current password of admin there, or set CAIRN_TOKEN`,
    );
  }
}
