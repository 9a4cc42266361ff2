// A mirror may outlive all nodes in its `--mirror-from`. So the source names its members in each heartbeat, and the
// mirror stores their addresses, for all its nodes and across restarts.

import type { Endpoint } from '../../client/connection/first-channel.ts';
import type { ResponseFields } from '../../encoding/codec/client-protocol.ts';

/** Each address that drops packets prolongs an attempt to connect. */
const MAX_SOURCE_MEMBERS = 8;

export type MemberFields = NonNullable<NonNullable<ResponseFields['clusterMap']>['nodes']>;

export interface SourceMembers {
  /** The address in `--mirror-from` that has led to these members. */
  readonly via: string;
  readonly clusterId: string;
  readonly addresses: readonly Endpoint[];
}

/**
 * The stored members that are not endpoints. They apply only while `--mirror-from` has the address that has led to
 * them. Otherwise a copy of a standby that is pointed at a copy of its source would fence the original source.
 */
export function usableMembers(stored: SourceMembers | undefined, endpoints: readonly Endpoint[]): Endpoint[] {
  const given = endpoints.map(addressText);
  if (stored === undefined || !given.includes(stored.via)) return [];
  return stored.addresses
    .filter((address) => !given.includes(addressText(address)))
    .map((address) => ({ ...address, learnedIn: stored.clusterId }));
}

/**
 * What to store after a heartbeat. If the source does not list the address at which the mirror has reached it, a proxy
 * or NAT may lie between them. The listed addresses could then belong to strangers, who must not get the token.
 */
export function learnedMembers(
  stored: SourceMembers | undefined,
  endpoints: readonly Endpoint[],
  { endpoint, clusterId }: { readonly endpoint: string; readonly clusterId: string },
  nodes: MemberFields,
): SourceMembers | undefined {
  const addresses = nodes.flatMap(({ host, port }) => (host && port ? [{ host, port }] : []));
  const via = endpoints.map(addressText).includes(endpoint) ? endpoint : stored?.via;
  if (via === undefined || !addresses.map(addressText).includes(endpoint)) return stored;
  return { via, clusterId, addresses: addresses.slice(0, MAX_SOURCE_MEMBERS) };
}

function addressText({ host, port }: Endpoint): string {
  return `${host}:${port}`;
}
