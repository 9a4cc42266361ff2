import type { Log } from '../../storage/log/log.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Raft } from '../raft/raft.ts';
import { sleep } from '../../ports/backoff.ts';
import { COPIED, COPY_ENDS, entryKindOf } from './entry-kinds.ts';
import type { Group } from './group.ts';

/** The most bytes in one slice. Less if the log's ring is small. */
const SLICE_BYTES = 256 * 1024;
/** The pause between two slices, so that writes of clients find room: 25 MB/s at most. */
const PAUSE_MS = 10;
/**
 * The copy is given up after a slice has found no room this many times. The next flush begins
 * another one.
 */
const MAX_WAITS = 100;

/**
 * Copies the entries of a group after `from` to the end of the log, so that older segments can be released. They may be
 * more than the log takes at once, so they go in slices. After a restart, the copy counts only if its last entry is
 * there. Resolves to false if the copy was not finished: a leader replaced the entries, or a quorum commits them.
 */
export async function copyTail(log: Log, clock: Clock, group: Group, from: number): Promise<boolean> {
  const { raft } = group;
  const firstSegment = log.newestSegment;
  let copied = from;
  let copiedTerm = raft.termAt(from);
  for (let waits = 0; waits < MAX_WAITS;) {
    // Gives up if new entries are on their way to the log, or if a copied one was replaced since.
    const isSettled = raft.durableIndex === raft.lastIndex && raft.termAt(copied) === copiedTerm;
    // Committed entries need no copy, because the next flush stores them. They may also be evicted from memory.
    const isCommitting = raft.commitIndex > from;
    if (group.raft !== raft || group.isInstalling || isCommitting || !isSettled) return false;
    const before = copied;
    if (log.admission === 'open') copied = writeSlice(log, group, raft, copied);
    else if (log.admission !== 'overloaded') return false;
    if (copied === before) waits++;
    copiedTerm = raft.termAt(copied);
    const isWhole = copied === raft.lastIndex;
    await log.whenDurable(log.seal());
    if (isWhole) {
      log.forgetBefore(firstSegment, group.replicaId);
      return true;
    }
    await sleep(clock, PAUSE_MS);
  }
  return false;
}

/** Returns the index of the last entry that the log took. */
function writeSlice(log: Log, { groupId, replicaId }: Group, raft: Raft, copied: number): number {
  const maxBytes = Math.min(SLICE_BYTES, log.bytes.length / 8);
  let last = copied;
  for (let bytes = 0; last < raft.lastIndex && bytes < maxBytes; last++) {
    const { term, index, revision, kind, data } = raft.entry(last + 1);
    const number = entryKindOf(kind) | COPIED | (index === raft.lastIndex ? COPY_ENDS : 0);
    const at = log.reserveEntry(groupId, replicaId, term, index, revision, number, data.length);
    if (at < 0) break;
    log.bytes.set(data, at);
    bytes += data.length;
  }
  return last;
}
