import { hostName, isLoopback } from './host-name.ts';

/** Why a mirror must not send its token to this host without TLS, or null if the token stays on this machine. */
export function plainTokenProblem(host: string): string | null {
  if (isLoopback(hostName(host))) return null;
  return (
    `the token of --mirror-token-file would go to ${host} as plain text. Pass the source's CA as --mirror-ca, ` +
    'or --insecure if the source has no TLS and you trust the network'
  );
}
