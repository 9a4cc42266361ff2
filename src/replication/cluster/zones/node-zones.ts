import type { ZoneStatus } from '../../../base/cluster-json.ts';
import type { ClusterMap } from '../members/cluster-map.ts';
import type { LeaderCache } from '../members/leader-cache.ts';
import { placementOf } from '../members/node-report.ts';
import type { VoterSets } from './zone-loss.ts';
import { zoneStatus, type ZoneNode } from './zone-status.ts';
import type { ReportedMember } from '../../../encoding/codec/report-protocol.ts';
import type { Group } from '../../groups/group.ts';
import type { PeerTransport } from '../../peers/transport.ts';
import type { ClusterContext } from '../context.ts';

export interface NodeZonesOptions extends Pick<ClusterContext, 'nodeId' | 'host'> {
  readonly peers: Pick<PeerTransport, 'isUp' | 'roundTripMs'>;
  readonly directory: Pick<LeaderCache, 'report'>;
}

/** The zones as this node sees them now. Null while no node of the map has one. */
export function nodeZones(options: NodeZonesOptions, map: ClusterMap | null): ZoneStatus | null {
  if (map === null || map.nodes.every(({ zone }) => zone === undefined)) return null;
  const { nodeId: self, host, peers, directory } = options;
  const nodes = map.nodes.map((node): ZoneNode => {
    const { nodeId: id, state, weight } = node;
    return {
      id,
      zone: node.zone ?? null,
      isUp: id === self || peers.isUp(id),
      weight: state === 'draining' || state === 'leaving' ? 0 : weight,
      roundTripMs: id === self ? null : peers.roundTripMs(id),
    };
  });
  return zoneStatus({
    self,
    nodes,
    voters: { meta: ownVoters(host.meta), partitions: host.groups.map((group) => newestVoters(group, directory)) },
    leaders: host.groups.map((group) => host.leaderOf(group)),
    leaderZone: map.leaderZone ?? null,
  });
}

function ownVoters({ isPresent, raft }: Group): VoterSets | null {
  return isPresent ? voterSetsOf(placementOf(raft, true).members) : null;
}

/** Prefers the leader's last report if the local replica is missing or behind. */
function newestVoters(group: Group, directory: NodeZonesOptions['directory']): VoterSets | null {
  const own = ownVoters(group);
  const report = directory.report(group.partition);
  if (report === null || (own !== null && group.raft.configurationIndex >= report.configurationIndex)) return own;
  return voterSetsOf(report.members);
}

function voterSetsOf(members: readonly ReportedMember[]): VoterSets | null {
  const incoming = members.filter(({ role }) => role === 'voter').map(({ nodeId }) => nodeId);
  const outgoing = members.filter(({ isOutgoing }) => isOutgoing === true).map(({ nodeId }) => nodeId);
  if (incoming.length === 0) return null;
  return outgoing.length === 0 ? [incoming] : [incoming, outgoing];
}
