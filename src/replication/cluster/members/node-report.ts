import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import {
  decodeNodeReport,
  encodeNodeReport,
  type LedPartition,
  type NodeReport,
  type ReportedMember,
} from '../../../encoding/codec/report-protocol.ts';
import type { Group } from '../../groups/group.ts';
import { NOTHING, type Rpc } from '../../peers/rpc.ts';

export const REPORT: Rpc<null, NodeReport> = {
  number: peerWire.Rpc.REPORT,
  request: NOTHING,
  response: { encode: encodeNodeReport, decode: decodeNodeReport },
};

/** What this node tells other nodes about itself. Only the status of zones needs `withOutgoing`. */
export function nodeReport(groups: readonly Group[], withOutgoing = false): NodeReport {
  return {
    led: groups.filter(({ isServing }) => isServing).map((group) => ledPartition(group, withOutgoing)),
    held: groups.filter(({ isCurrent }) => isCurrent).map(({ partition }) => partition),
  };
}

/** Describes a group that this node leads. */
function ledPartition({ partition, raft }: Group, withOutgoing: boolean): LedPartition {
  return {
    partition,
    term: raft.term,
    configurationIndex: raft.configurationIndex,
    ...placementOf(raft, withOutgoing),
  };
}

/** The members of a group with a replica here. Only its leader knows which have caught up. */
export function placementOf(raft: Group['raft'], withOutgoing = false): Pick<LedPartition, 'members' | 'isChanging'> {
  const { configuration, configurationIndex, commitIndex, progress, id: self } = raft;
  const caughtUp = new Set(progress.filter((member) => member.caughtUp).map(({ id }) => id));
  return {
    members: configuration.members.map(({ id, nodeId, incoming, outgoing }): ReportedMember => ({
      nodeId,
      role: incoming === 'none' ? 'leaving' : incoming,
      isCaughtUp: id === self || caughtUp.has(id),
      ...(withOutgoing && outgoing && { isOutgoing: true }),
    })),
    isChanging: configuration.joint || configurationIndex > commitIndex,
  };
}
