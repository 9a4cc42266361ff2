import { decodePeerMessage, peerWire } from './peer-protocol.ts';

/** A member of a group as its leader reports it. */
export interface ReportedMember {
  readonly nodeId: string;
  /** The role after the change that is under way; `leaving`: the member leaves. */
  readonly role: 'voter' | 'learner' | 'leaving';
  /** Its disk has nearly all of the leader's log. */
  readonly isCaughtUp: boolean;
  /** The member is an outgoing voter of a joint configuration. Only a cluster with zones reports this. */
  readonly isOutgoing?: true;
}

/** A partition, reported by the node that leads and serves it. */
export interface LedPartition {
  readonly partition: number;
  readonly term: number;
  /** The log index of the configuration in force. */
  readonly configurationIndex: number;
  readonly members: readonly ReportedMember[];
  /** The configuration is joint, or not committed yet. */
  readonly isChanging: boolean;
}

/** The report of a node for other nodes. */
export interface NodeReport {
  readonly led: readonly LedPartition[];
  /** The partitions of which it has a replica that is not far behind. */
  readonly held: readonly number[];
}

const { VOTER, LEARNER, NONE } = peerWire.MemberRole;
const WIRE_ROLE = { voter: VOTER, learner: LEARNER, leaving: NONE } as const;

export function encodeNodeReport({ led, held }: NodeReport): Uint8Array {
  return peerWire.NodeReport.encode({
    led: led.map(({ partition, term, configurationIndex, isChanging, members }) => ({
      partition,
      term,
      configurationIndex,
      changing: isChanging,
      members: members.map(({ nodeId, role, isCaughtUp, isOutgoing }) => ({
        nodeId,
        role: WIRE_ROLE[role],
        caughtUp: isCaughtUp,
        outgoing: isOutgoing === true ? true : null,
      })),
    })),
    held: [...held],
  }).finish();
}

/** Throws `protocol_error`. */
export function decodeNodeReport(bytes: Uint8Array): NodeReport {
  const { led, held } = decodePeerMessage(peerWire.NodeReport, bytes);
  return {
    led: led.map(({ partition, term, configurationIndex, members, changing }) => ({
      partition: partition ?? 0,
      term: term ?? 0,
      configurationIndex: configurationIndex ?? 0,
      members: (members ?? []).map(({ nodeId, role, caughtUp, outgoing }) => ({
        nodeId: nodeId ?? '',
        role: role === VOTER ? 'voter' : role === LEARNER ? 'learner' : 'leaving',
        isCaughtUp: caughtUp ?? false,
        ...(outgoing === true && { isOutgoing: true }),
      })),
      isChanging: changing ?? false,
    })),
    held,
  };
}
