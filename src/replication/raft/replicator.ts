import { AssertionFailure } from '../../base/assert.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { Core } from './core.ts';
import { entryBytes, type Entry, type MemberId } from './entry.ts';
import type { AppendReject } from './message.ts';
import { Progress } from './progress.ts';
import { UNKNOWN_TERM } from './term-runs.ts';

/** The longest wait before a refused snapshot is sent again, in election timeouts: 30 s. */
const MAX_TIMEOUTS = 30;
/** How long the log waits for a silent member whose copy is incomplete, in election timeouts: 2 minutes. */
const MAX_COPY_SILENT_TIMEOUTS = 120;
/**
 * After a snapshot, one read from disk fetches this many full appends. A read takes several loop turns however small it
 * is, and a busy leader must still send faster than it appends.
 */
const CATCH_UP_APPENDS = 4;
/** Pending entries of this total size are sent immediately instead of being deferred. */
const BATCH_BYTES = 16_384;

/** Sends a leader's log to the other members, and evaluates their answers. */
export class Replicator {
  readonly #core: Core;
  /** All other members, including learners. They are few, so a linear search is faster than a map. */
  members: readonly Progress[] = [];
  /** Ticks since the last commit while entries wait to be committed. */
  #stuckTicks = 0;
  #lastCommit = 0;
  /** False during a change of voters, whose messages are never deferred. */
  #hasStableVoters = false;
  /** The last `flush` has left something for the next batch. */
  hasDeferred = false;

  constructor(core: Core) {
    this.#core = core;
    this.configurationChanged();
  }

  member(id: MemberId): Progress | undefined {
    const { members } = this;
    for (let i = 0; i < members.length; i++) if (members[i]!.id === id) return members[i];
    return undefined;
  }

  configurationChanged(): void {
    const { configuration, id: self, log, environment } = this.#core;
    const members = this.members.filter(({ id }) => configuration.has(id));
    for (const { id, nodeId } of configuration.members) {
      if (id === self || this.member(id) !== undefined) continue;
      const rank = environment.pacing?.rankOf(nodeId) ?? { value: 0 };
      members.push(new Progress(id, nodeId, log.lastIndex + 1, rank));
    }
    this.members = members;
    this.#hasStableVoters = !configuration.joint && configuration.isVoter(self);
    const followers = members.filter(({ id }) => configuration.isVoter(id));
    for (const progress of this.members) {
      const isOfPair = this.#hasStableVoters && followers.length === 2 && followers.includes(progress);
      progress.partner = isOfPair ? followers.find((other) => other !== progress)! : null;
    }
  }

  /**
   * Sends all that the windows allow. Runs once in a loop turn, so that proposals share messages.
   * `isUrgent`: nothing is deferred.
   */
  flush(isUrgent: boolean): void {
    this.hasDeferred = false;
    if (this.members.length === 0) return;
    const defers = !isUrgent && this.#hasStableVoters && this.#core.environment.pacing?.defers === true;
    const spare = defers ? this.#waitingSpare() : null;
    const { log, commit } = this.#core;
    for (const progress of this.members) {
      if (progress.state === 'probe') this.#sendProbe(progress);
      if (progress.state !== 'replicate') continue;
      progress.deferredEntries = progress === spare ? log.lastIndex + 1 - progress.next : 0;
      // The spare's partner learns of commits with the next batch. It then applies many entries of the group at once,
      // instead of one entry before each acknowledgement.
      if (progress !== spare) this.#sendEntries(progress, progress === spare?.partner ? progress.sentCommit : commit);
      if (defers) this.hasDeferred ||= progress.deferredEntries > 0 || progress.sentCommit < commit;
      else this.#sendCommitNotice(progress);
    }
  }

  /** The member whose appends can be deferred, or null. */
  #waitingSpare(): Progress | null {
    for (const progress of this.members) if (progress.state === 'replicate' && this.#mayWait(progress)) return progress;
    return null;
  }

  #sendProbe(progress: Progress): void {
    if (progress.paused || !this.#reaches(progress)) return;
    const { log, options } = this.#core;
    const entries = progress.next <= log.lastIndex ? log.slice(progress.next, options.maxAppendBytes) : [];
    this.#send(progress, progress.next - 1, entries);
  }

  /** `commit` is the commit index that the appends announce. */
  #sendEntries(progress: Progress, commit: number): void {
    const { log, options, environment } = this.#core;
    while (progress.next <= log.lastIndex) {
      if (this.#isFull(progress) || !this.#reaches(progress)) return;
      this.#send(progress, progress.next - 1, log.slice(progress.next, options.maxAppendBytes), commit);
      if (environment.pacing !== undefined) environment.pacing.hasSentEntries = true;
    }
    progress.sentUpToBytes = log.appendedBytes;
  }

  #sendCommitNotice(progress: Progress): void {
    const { group, id, term, commit } = this.#core;
    // A member that waits for a snapshot, or for entries from disk, learns the commit index with them.
    if (progress.sentCommit >= commit || progress.state !== 'replicate' || progress.loadingFrom !== 0) return;
    progress.sentCommit = commit;
    this.#core.send({ type: 'commit', group, from: id, to: progress.id, term, commit });
  }

  /**
   * Whether appends can be deferred: the member is the spare, and is less than a batch behind. The deferred entries
   * must stay in memory until they are sent.
   */
  #mayWait(progress: Progress): boolean {
    const { partner, rank, sentUpToBytes } = progress;
    if (partner === null || partner.state !== 'replicate' || partner.rank.value <= rank.value) return false;
    const { log, options } = this.#core;
    const batchBytes = Math.min(BATCH_BYTES, options.maxBytesInMemory / 2);
    return log.appendedBytes - sentUpToBytes < batchBytes && !this.#isFull(progress);
  }

  #isFull({ sentMessages, sentBytes, mostMessages }: Progress): boolean {
    const { maxSentMessages, maxSentBytes } = this.#core.options;
    return sentMessages >= Math.min(maxSentMessages, mostMessages) || sentBytes >= maxSentBytes;
  }

  /**
   * Whether the next entries are in memory. If not, asks the host for them, or for a snapshot if
   * they are compacted.
   */
  #reaches(progress: Progress): boolean {
    const { log, options, applied, durability } = this.#core;
    const { next, id } = progress;
    if (next <= log.baseIndex || log.term(next - 1) === UNKNOWN_TERM) {
      this.#needsSnapshot(progress);
      return false;
    }
    if (next >= log.memoryFirst) return true;
    const appends = progress.isCatchingUp && progress.state === 'replicate' ? CATCH_UP_APPENDS : 1;
    const maxBytes = appends * options.maxAppendBytes;
    // Entries loaded from disk use extra memory, so load more only when less than one full read is in flight.
    if (progress.loadingFrom === 0 && progress.sentBytes < maxBytes) {
      progress.loadingFrom = next;
      (this.#core.loads ??= []).push({
        follower: id,
        from: next,
        // Entries leave memory during the read. If it ended before `memoryFirst`, the member would never get there.
        to: Math.max(log.memoryFirst - 1, Math.min(applied, durability.lastIndex)),
        maxBytes,
      });
    }
    return false;
  }

  /**
   * The log on disk must keep the entries above this index, because a responding member needs them and they are not all
   * in memory. A member with an incomplete copy would need another snapshot, so its entries also stay while they are in
   * memory, and while it is silent (rule transfers-resume). Infinity if there is no such member.
   */
  get neededAbove(): number {
    const { log, options } = this.#core;
    let lowest = Infinity;
    for (const progress of this.members) {
      const { state, snapshotIndex, match, silentTicks } = progress;
      const index = state === 'snapshot' ? snapshotIndex : match;
      const readsFromDisk = silentTicks <= options.electionTicks && index < log.memoryFirst - 1;
      if ((readsFromDisk || this.#copiesTo(progress)) && index >= log.baseIndex) lowest = Math.min(lowest, index);
    }
    return lowest;
  }

  get isCopying(): boolean {
    return this.members.some((progress) => this.#copiesTo(progress));
  }

  #copiesTo({ isCopying, silentTicks }: Progress): boolean {
    return isCopying && silentTicks <= MAX_COPY_SILENT_TIMEOUTS * this.#core.options.electionTicks;
  }

  /** The host's answer to a load request; null if its log no longer has the entries. */
  loaded(id: MemberId, from: number, entries: readonly Entry[] | null): void {
    const progress = this.member(id);
    if (progress === undefined || progress.loadingFrom !== from) return;
    progress.loadingFrom = 0;
    if (progress.state === 'snapshot' || progress.next !== from || progress.paused) return;
    if (entries === null) {
      this.#needsSnapshot(progress);
      return;
    }
    const { log } = this.#core;
    if (log.term(from - 1) === UNKNOWN_TERM) return;
    for (const [i, { index, term }] of entries.entries()) {
      if (!(index === from + i && term === log.term(index)))
        throw new AssertionFailure(`entry ${from + i} was loaded as it is in the log`);
    }
    for (const append of splitIntoAppends(entries, this.#core.options.maxAppendBytes)) {
      this.#send(progress, append[0]!.index - 1, append);
      if (progress.state !== 'replicate' || this.#isFull(progress)) return;
    }
  }

  #needsSnapshot(progress: Progress): void {
    progress.becomeSnapshot();
    (this.#core.snapshotsTo ??= []).push(progress.id);
    failpoint('raft-snapshot-needed');
  }

  #send(progress: Progress, prevIndex: number, entries: readonly Entry[], commit: number = this.#core.commit): void {
    const { group, id, term, log } = this.#core;
    const prevTerm = log.term(prevIndex);
    if (prevTerm === UNKNOWN_TERM) throw new AssertionFailure(`entry ${prevIndex} has a term`);
    this.#core.send({ type: 'append', group, from: id, to: progress.id, term, prevIndex, prevTerm, commit, entries });
    progress.sentCommit = commit;
    let bytes = 0;
    for (const entry of entries) bytes += entryBytes(entry);
    if (entries.length > 0 || progress.state === 'probe') progress.sent(prevIndex + entries.length, bytes);
  }

  /**
   * Asks with an empty append whether the member holds `prevIndex`. It does not count in the
   * window.
   */
  #ask(progress: Progress, prevIndex: number): void {
    if (this.#core.log.term(prevIndex) !== UNKNOWN_TERM) this.#send(progress, prevIndex, []);
    // Compacted while the member was away. Probing finds out that it needs a snapshot.
    else progress.becomeProbe(progress.match + 1);
  }

  /** The member's disk holds the log up to `index`. Returns whether the commit index may move. */
  acknowledged(progress: Progress, index: number): boolean {
    const { log } = this.#core;
    if (!(index <= log.lastIndex))
      throw new AssertionFailure(`member ${progress.id} acknowledges ${index}; the log ends at ${log.lastIndex}`);
    const hasNextEntry = index >= progress.next;
    const moved = progress.matched(index);
    if (moved) progress.refusedSnapshots = 0;
    const { partner } = progress;
    if (moved && partner !== null && index > partner.match)
      this.#core.environment.pacing?.cameFirst(progress.rank, partner.rank);
    if (progress.state === 'probe' && index >= progress.next - 1) progress.becomeReplicate();
    // The member needs the snapshot until it has the entry that the leader could not send. That entry may be above
    // `baseIndex`, because the host may have released it.
    else if (hasNextEntry && progress.state === 'snapshot' && index >= log.baseIndex) {
      progress.becomeProbe(index + 1);
      progress.isCatchingUp = true;
    }
    if (progress.isCatchingUp && progress.next >= log.memoryFirst) progress.isCatchingUp = false;
    return moved;
  }

  rejected(progress: Progress, { rejectedIndex, hintIndex, hintTerm, lost }: AppendReject): void {
    const { log, options } = this.#core;
    if (lost) progress.repairTicks = options.electionTicks;
    // Entries here of a later term than the hint's can't match.
    const hint = Math.min(hintIndex, log.highestAtOrBelow(hintIndex, hintTerm));
    // A member that rejects the last entry that it acknowledged has lost it without knowing: the
    // end of its log was damaged, or its disk was set back to an earlier state.
    const isForgotten = rejectedIndex === progress.match && !bugPlanted('raft-forgotten-tail-trusted');
    if ((lost || isForgotten) && hint < progress.match) {
      // Rule damaged-is-not-absent: lost entries must not count when later ones are committed.
      progress.match = hint;
      failpoint('raft-acknowledgement-lost');
      progress.becomeProbe(hint + 1);
      return;
    }
    if (!bugPlanted('raft-conflict-stuck')) progress.rejected(rejectedIndex, hint);
  }

  /** A heartbeat reply shows that the member is reachable, so this recovers from earlier lost messages. */
  heartbeatAnswered(progress: Progress, index: number): void {
    if (progress.state === 'probe') progress.paused = false;
    if (progress.state !== 'replicate') return;
    // After a restart the member does not know how much of its log matches this leader's.
    if (index < progress.match) this.#ask(progress, progress.match);
    // An append or its answer may be lost. A member that lacks the entries will reject this one.
    else if (progress.match < progress.next - 1) this.#ask(progress, progress.next - 1);
  }

  unreachable(id: MemberId): void {
    const progress = this.member(id);
    if (progress?.state === 'replicate') progress.becomeProbe(progress.match + 1);
  }

  /**
   * Called when a snapshot stream has ended. The member's next reply shows whether it installed the snapshot. Without
   * progress, the leader probes the member after a delay, which doubles with each snapshot that a responding member
   * fails to install.
   */
  snapshotReported(id: MemberId, wasBegun: boolean): void {
    const progress = this.member(id);
    if (progress?.state !== 'snapshot') return;
    const { electionTicks } = this.#core.options;
    progress.isSnapshotQueued = !wasBegun;
    progress.retryTicks = electionTicks * Math.min(2 ** progress.refusedSnapshots, MAX_TIMEOUTS);
    if (progress.silentTicks > electionTicks) progress.refusedSnapshots = 0;
    else if (wasBegun && !bugPlanted('raft-snapshot-hammered')) progress.refusedSnapshots++;
  }

  tick(): void {
    const { commit, log, options } = this.#core;
    this.#stuckTicks = commit < log.lastIndex && commit === this.#lastCommit ? this.#stuckTicks + 1 : 0;
    this.#lastCommit = commit;
    const isStuck = this.#stuckTicks > options.electionTicks;
    for (const progress of this.members) {
      progress.silentTicks++;
      if (progress.repairTicks > 0) progress.repairTicks--;
      // Commits have stalled and may depend on this member, so retry soon.
      if (isStuck && progress.retryTicks > options.electionTicks) progress.retryTicks = options.electionTicks;
      if (progress.state !== 'snapshot' || progress.retryTicks === 0 || --progress.retryTicks > 0) continue;
      progress.becomeProbe(progress.match + 1);
      this.#core.changed = true;
    }
  }
}

/** Each append has at least one entry, and then as many as fit into `maxBytes`. */
function splitIntoAppends(entries: readonly Entry[], maxBytes: number): Entry[][] {
  const appends: Entry[][] = [];
  let bytes = Infinity;
  for (const entry of entries) {
    bytes += entryBytes(entry);
    if (bytes > maxBytes) {
      appends.push([]);
      bytes = entryBytes(entry);
    }
    appends.at(-1)!.push(entry);
  }
  return appends;
}
