// A leader sends a snapshot only if its log lacks the entries that a member needs. Simulated runs write too little for
// that to happen often, so this fault makes the log's segments seem to lack every entry that has left memory.

import type { GroupHost } from '../../../src/replication/groups/group-host.js';
import type { Log } from '../../../src/storage/log/log.js';

/**
 * The children of a split can always read the entries that are retained for them. Once `isHealed` returns true, so can
 * a member that has received a snapshot (rule transfers-resume). Without those entries, the member would need one
 * snapshot after the other for as long as clients write, and no check of liveness could wait for it.
 */
export function hideOldEntries(log: Log, host: GroupHost, isHealed: () => boolean): void {
  const readEntries = log.readEntries.bind(log);
  log.readEntries = (request) => {
    const group = host.allGroups.find(({ replicaId }) => replicaId === request.replicaId);
    if (group === undefined) return Promise.resolve(null);
    const isKeptForSplit = group.keepsLogAbove < request.from;
    const followsSnapshot = group.raft.isCopying && group.raft.neededAbove < request.from;
    return isKeptForSplit || (followsSnapshot && isHealed()) ? readEntries(request) : Promise.resolve(null);
  };
}
