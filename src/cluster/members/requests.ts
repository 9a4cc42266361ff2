import { CairnError } from '../../base/errors.js';
import { peerWire } from '../../codec/peer-protocol.js';
import { jsonCodec, type Rpc } from '../../peers/rpc.js';
import type { MemberId } from '../../raft/entry.js';
import type { ClusterMap, NodeDescriptor, NodeState } from './cluster-map.js';

/** What nodes ask each other about the cluster's members. It is JSON, as it is rare and small. */
export type MembershipRequest =
  /**
   * From a node that wants to join the cluster, or that has a new address. Any node takes it. The node that a
   * stranger asks adds `highestVersion` from its hello, unless its release is that of the lowest version.
   */
  | ({ readonly kind: 'join'; readonly highestVersion?: number } & NodeDescriptor)
  | { readonly kind: 'state'; readonly nodeId: string; readonly state: NodeState }
  | { readonly kind: 'weight'; readonly nodeId: string; readonly weight: number }
  /**
   * Makes the node lead the partition. The node itself gets this, to keep the leadership, and the
   * leader, to hand it over.
   */
  | { readonly kind: 'lead'; readonly partition: number; readonly nodeId: string }
  /** From a node that may have been removed from these groups, to their leaders. */
  | { readonly kind: 'gone'; readonly members: readonly (readonly [group: number, member: MemberId])[] };

/** Answers `join`, `state` and `weight`: the cluster after the change. */
export interface ClusterAnswer {
  readonly clusterId: string;
  readonly partitions: number;
  readonly replicationFactor: number;
  readonly map: ClusterMap;
}

/** Answers `gone`: the groups that this node leads and in which the member is gone for good. */
export interface GoneAnswer {
  readonly gone: readonly number[];
}

/** Answers `lead`, once the node leads the partition. */
export interface LeadAnswer {
  readonly leader: string;
}

/** Requests that need the leader of the meta group. */
export type MapRequest = Exclude<MembershipRequest, { readonly kind: 'gone' | 'lead' }>;
export type MembershipAnswer = ClusterAnswer | GoneAnswer | LeadAnswer;

const REQUEST = jsonCodec<MembershipRequest>('a request about members');

export const MEMBERSHIP: Rpc<MembershipRequest, MembershipAnswer> = {
  number: peerWire.Rpc.MEMBERSHIP,
  question: { encode: (request) => REQUEST.encode(request), decode: (bytes) => checked(REQUEST.decode(bytes)) },
  answer: jsonCodec('an answer about members'),
};

function checked(request: MembershipRequest): MembershipRequest {
  const { kind } = request;
  const isWhole =
    kind === 'join'
      ? [request.nodeId, request.incarnation, request.host].every(isName) &&
        isPort(request.port) &&
        Number.isSafeInteger(request.highestVersion ?? 0) &&
        (request.clientPort === 0 || isPort(request.clientPort))
      : kind === 'state'
        ? isName(request.nodeId) && ['active', 'draining', 'leaving'].includes(request.state)
        : kind === 'weight'
          ? isName(request.nodeId) && typeof request.weight === 'number'
          : kind === 'lead'
            ? isName(request.nodeId) && Number.isSafeInteger(request.partition)
            : kind === 'gone' && Array.isArray(request.members) && request.members.every(isMember);
  if (!isWhole) throw new CairnError('protocol_error', `expected a question about members, found ${kind ?? 'none'}`);
  return request;
}

function isName(value: unknown): boolean {
  return typeof value === 'string' && value.length > 0 && value.length <= 255;
}

function isPort(value: unknown): boolean {
  return Number.isInteger(value) && Number(value) > 0 && Number(value) < 65_536;
}

function isMember(value: unknown): boolean {
  return Array.isArray(value) && value.length === 2 && value.every((number) => Number.isSafeInteger(number));
}
