import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import type { Rpc } from '../../peers/rpc.ts';
import type { MemberId } from '../../raft/entry.ts';
import { jsonRpc } from '../leader-rpc.ts';
import type { ClusterMap, NodeDescriptor, NodeState } from './cluster-map.ts';
import type { Member } from './members.ts';
import { isZone } from './zones.ts';

/** What nodes ask each other about the cluster's members. It is JSON, as it is rare and small. */
export type MembershipRequest =
  /**
   * From a node that wants to join the cluster, or that has a new address or zone. Any node takes
   * it. The node that a joining node asks adds `highestVersion` and `zone` from its hello.
   */
  | ({ readonly kind: 'join'; readonly highestVersion?: number } & NodeDescriptor)
  | { readonly kind: 'state'; readonly nodeId: string; readonly state: NodeState }
  | { readonly kind: 'weight'; readonly nodeId: string; readonly weight: number }
  | { readonly kind: 'leader-zone'; readonly zone: string | null }
  /**
   * Makes the node lead the partition. Sent to that node, to keep the leadership, and to the leader, to transfer it.
   */
  | { readonly kind: 'lead'; readonly partition: number; readonly nodeId: string }
  /** Tells a leaving node without replicas to drain its clients. */
  | { readonly kind: 'leave'; readonly epoch: number }
  /** A node that may have been removed from these groups sends this to their leaders. */
  | { readonly kind: 'gone'; readonly members: readonly (readonly [group: number, member: MemberId])[] };

/** Answers each `MapRequest`: the cluster after the change. */
export interface ClusterResponse {
  readonly clusterId: string;
  readonly partitions: number;
  /** Absent until the first split. */
  readonly foundingPartitions?: number;
  readonly replicationFactor: number;
  readonly map: ClusterMap;
  /** For a joining node: the addresses that it must not call (copies/relocation.ts). */
  readonly formerAddresses?: readonly Member[];
}

/** Answers `gone`: the groups that this node leads and in which the member is gone for good. */
export interface GoneResponse {
  readonly gone: readonly number[];
}

/** Answers `lead`, once the node leads the partition. */
export interface LeadResponse {
  readonly leader: string;
}

/** Requests that need the leader of the meta group. */
export type MapRequest = Exclude<MembershipRequest, { readonly kind: 'gone' | 'lead' | 'leave' }>;
export type MembershipResponse = ClusterResponse | GoneResponse | LeadResponse | { readonly isDrained: boolean };

export const MEMBERSHIP: Rpc<MembershipRequest, MembershipResponse> = jsonRpc(peerWire.Rpc.MEMBERSHIP, 'members', {
  join: ({ nodeId, incarnation, host, port, clientPort, highestVersion, zone }) =>
    [nodeId, incarnation, host].every(isName) &&
    isPort(port) &&
    (zone === undefined || isZone(zone)) &&
    Number.isSafeInteger(highestVersion ?? 0) &&
    (clientPort === 0 || isPort(clientPort)),
  state: ({ nodeId, state }) => isName(nodeId) && ['active', 'draining', 'leaving'].includes(state),
  weight: ({ nodeId, weight }) => isName(nodeId) && typeof weight === 'number',
  'leader-zone': ({ zone }) => zone === null || typeof zone === 'string',
  lead: ({ nodeId, partition }) => isName(nodeId) && Number.isSafeInteger(partition),
  leave: ({ epoch }) => Number.isSafeInteger(epoch),
  gone: ({ members }) => Array.isArray(members) && members.every(isMember),
});

function isName(value: unknown): boolean {
  return typeof value === 'string' && value.length > 0 && value.length <= 255;
}

function isPort(value: unknown): boolean {
  return Number.isInteger(value) && Number(value) > 0 && Number(value) < 65_536;
}

function isMember(value: unknown): boolean {
  return Array.isArray(value) && value.length === 2 && value.every((number) => Number.isSafeInteger(number));
}
