import { shellWord } from '../../encoding/text/shell-word.ts';
import type { NodeState } from './health.ts';

/** How one more node joins. */
export interface Joining {
  /** False if all nodes have loopback addresses. Then `command` is for their machine. */
  readonly isReachable: boolean;
  readonly command: string;
}

/** A node reports such a host if it listens on all addresses and has not met another node yet. */
const ANY_HOST = /^(?:0\.0\.0\.0|\[?::\]?)$/;
const LOOPBACK = /^(?:(?:.+\.)?localhost\.?|\[?(?:::1|(?:::ffff:)?127(?:\.\d+){3})\]?)$/i;
const DEFAULT_PORTS = { http: 8080, management: 8081, client: 9090, peer: 9091 };
/** The distance between the ports of two nodes on one machine, as in `cairn playground`. */
const PORT_STEP = 100;

/** `page` is the address from which the browser loaded the console. `zone` is null in a cluster without zones. */
export function joining(
  nodes: readonly (Pick<NodeState, 'id' | 'state' | 'member'> & Partial<Pick<NodeState, 'encryption'>>)[],
  page: { readonly protocol: string; readonly hostname: string },
  zone: string | null = null,
): Joining {
  const number = Math.max(nodes.length, ...nodes.map(({ id }) => Number(/^n(\d+)$/.exec(id)?.[1] ?? 0))) + 1;
  const name = `n${number}`;
  const isSecure = page.protocol === 'https:';
  const safety = isSecure ? `--tls-cert node-${name}.crt --tls-key node-${name}.key --tls-ca ca.crt` : '--insecure';
  const all = nodes.flatMap(({ member, state }) => (member === null || state === 'no answer' ? [] : member.address));
  const reachable = all
    .filter((address) => !LOOPBACK.test(hostOf(address)))
    .map((address) => forOthers(address, page.hostname));
  const isReachable = reachable.length > 0 || all.length === 0;
  const ports = Object.entries(DEFAULT_PORTS).map(
    ([kind, port]) => `--${kind}-port ${port + PORT_STEP * (number - 1)}`,
  );
  const isEncrypted = nodes.some(({ encryption }) => (encryption?.key ?? 'plain') !== 'plain');
  const lines = [
    `cairn serve --node-id ${name} --data-dir ./data-${name}${zone === null ? '' : ` --zone ${shellWord(zone)}`}`,
    ...(isReachable
      ? [`--host ITS_ADDRESS --join ${shellWord(reachable.slice(0, 2).join(',') || 'NODE_ADDRESS:9091')}`, safety]
      : [ports.join(' '), `--join ${shellWord(all.slice(0, 2).join(','))}`, ...(isSecure ? [safety] : [])]),
    ...(isEncrypted ? ['--encryption-key-file KEY_FILE'] : []),
  ];
  return { isReachable, command: lines.join(' \\\n  ') };
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':'));
}

function forOthers(address: string, pageHost: string): string {
  const host = hostOf(address);
  if (!ANY_HOST.test(host)) return address;
  return (LOOPBACK.test(pageHost) ? 'NODE_ADDRESS' : pageHost) + address.slice(host.length);
}
