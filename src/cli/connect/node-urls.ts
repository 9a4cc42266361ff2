import { hostName, isLoopback } from '../../base/host-name.ts';
import { UsageError } from '../exit-code.ts';

const EXPECTED = 'expected the URL of a node, such as http://127.0.0.1:8080';

/** The URLs of a list with commas. `where` is the flag or variable. Throws a UsageError. */
export function parseUrls(list: string, where: string, hasTls: boolean): URL[] {
  const urls = list.split(',').map((text) => parseUrl(text.trim(), where, hasTls));
  if (new Set(urls.map(({ protocol }) => protocol)).size > 1) {
    throw new UsageError(`${where}: the URLs mix http:// and https://; use the same scheme for all nodes`);
  }
  return urls;
}

function parseUrl(text: string, where: string, hasTls: boolean): URL {
  // The text is not shown, as it may have a password.
  if (/[@?#]/.test(text)) {
    throw new UsageError(`${where}: ${EXPECTED}, found one with a user or a query; --token-file takes a token`);
  }
  const hasScheme = text.includes('://');
  const whole = hasScheme ? text : `${hasTls ? 'https' : 'http'}://${text}`;
  const url = URL.canParse(whole) ? new URL(whole) : null;
  if (url === null || !/^https?:$/.test(url.protocol) || url.pathname !== '/' || !(hasScheme || /:\d+$/.test(text))) {
    throw new UsageError(`${where}: ${EXPECTED}, found ${JSON.stringify(text)}`);
  }
  // A user who forgets --tls-ca must not send a secret in plain text over the network.
  if (!hasScheme && !hasTls && !isLoopback(hostName(url.host))) {
    throw new UsageError(`${where}: expected https://${text}, or http://${text} for a node without TLS`);
  }
  return url;
}

export function portOf({ port, protocol }: URL): number {
  return Number(port || (protocol === 'https:' ? 443 : 80));
}
