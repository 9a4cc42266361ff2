// A leader sends a snapshot only if its log lacks the entries that a member needs. Simulated runs write too little for
// that to happen often, so this fault makes the log's segments seem to lack every entry that has left memory.

import type { GroupHost } from '../../../src/replication/groups/group-host.ts';
import type { Log } from '../../../src/storage/log/log.ts';

/**
 * The entries that are retained for the children of a split are never hidden. Once `isHealed` returns true, a leader
 * that copies its replica to a member can also read the entries that it retains (rule transfers-resume). Otherwise the
 * member would need one snapshot after the other for as long as clients write, and the liveness checks would fail.
 * Once `isOver` returns true, no entry is hidden.
 */
export function hideOldEntries(log: Log, host: GroupHost, isHealed: () => boolean, isOver: () => boolean): void {
  const readEntries = log.readEntries.bind(log);
  log.readEntries = (request) => {
    if (isOver()) return readEntries(request);
    const group = host.allGroups.find(({ replicaId }) => replicaId === request.replicaId);
    if (group === undefined) return Promise.resolve(null);
    const isKeptForSplit = group.keepsLogAbove < request.from;
    const followsSnapshot = group.raft.isCopying && group.raft.neededAbove < request.from;
    return isKeptForSplit || (followsSnapshot && isHealed()) ? readEntries(request) : Promise.resolve(null);
  };
}
