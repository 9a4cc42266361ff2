import { bugPlanted } from '../../base/mutations.ts';
import { Semaphore } from '../../base/semaphore.ts';
import { sleep } from '../../ports/backoff.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { Log } from '../../storage/log/log.ts';
import type { ReplicaRange } from '../../storage/log/segment.ts';
import type { Clock } from '../../ports/clock.ts';
import type { FlushedIndexOf } from '../../storage/log/segments.ts';
import type { Group } from './group.ts';
import { copyTail } from './tail-copy.ts';

/** Up to this many segments, no entries are copied, because they may soon be committed and flushed anyway. */
export const FEW_SEGMENTS = 3;

/** A log of up to this size is retained for lagging members, if the disk has room for it. */
const MIN_KEPT_BYTES = 2 * 2 ** 30;
/** A transfer takes longer the more data there is, so a larger log is retained up to this multiple of the tables. */
const KEPT_LOG_TO_TABLES = 2;
/** An erasure gives up after this time. A snapshot for a lagging member, for example, may need the log for hours. */
const ERASURE_TIMEOUT_MS = 10_000;
const ERASURE_PAUSE_MS = 50;

/**
 * Releases log segments once all their entries are flushed or copied to the end of the log. This limits the log to four
 * segments, or twice the bytes that wait for a quorum. The limit excludes unflushed entries, a copy in progress, and
 * entries retained for lagging members. Segments with an old encryption key are released as soon as possible.
 */
export class LogRelease {
  readonly #engine: Engine;
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #groups: readonly Group[];
  readonly #forget: (group: Group) => Promise<void>;
  readonly #minKeptBytes: number;
  readonly #erasures = new Semaphore(1);
  #isBusy = false;
  #keepsForOthers = true;
  #isFlushing = false;
  #isClosed = false;

  /** `forget` drops the data of a replica that has left. */
  constructor(
    engine: Engine,
    log: Log,
    clock: Clock,
    groups: readonly Group[],
    forget: (group: Group) => Promise<void>,
    minKeptBytes: number = MIN_KEPT_BYTES,
  ) {
    this.#minKeptBytes = minKeptBytes;
    this.#forget = forget;
    this.#engine = engine;
    this.#log = log;
    this.#clock = clock;
    this.#groups = groups;
  }

  /**
   * Call it after a flush. Does nothing while an earlier call runs. `isShort`: disk space is short,
   * so nothing is kept for other nodes.
   */
  async run(isShort = false): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    try {
      this.#keepsForOthers = !isShort && this.#log.sizeBytes < this.#maxKeptBytes;
      await this.#log.releaseBefore(this.#flushedIndexes());
      if (this.#log.segmentCount <= FEW_SEGMENTS && !this.#log.keepsOldKeys) return;
      await this.#releaseLeft();
      if (await this.#copyTails()) await this.#log.releaseBefore(this.#flushedIndexes());
    } finally {
      this.#isBusy = false;
    }
  }

  /** Call this when disk space is short. Flushes if only unflushed entries pin the oldest segment. */
  async shrink(): Promise<void> {
    await this.run(true);
    const pinning = this.#log.pinning(this.#flushedIndexes());
    const isApplied = (range: ReplicaRange): boolean =>
      this.#groups.some((group) => group.replicaId === range.replicaId && group.appliedIndex >= range.maxIndex);
    if (pinning.length > 0 && pinning.every(isApplied)) await this.#flush();
  }

  /** Call this periodically, because no flush may follow when a lagging member has caught up. */
  async releaseExcess(): Promise<void> {
    if (this.#log.sizeBytes > this.#log.sizeBoundBytes) await this.run();
  }

  /** Call this periodically until no segment uses an old key, because an idle node would never flush by itself. */
  async retireOldKeys(): Promise<void> {
    if (this.#log.keepsOldKeys && !bugPlanted('log-old-keys-stay')) await this.#flushAndRelease();
  }

  /**
   * Removes all present files of the log, and with them the deleted values in their entries. Resolves to false if an
   * entry is still needed or the disk has no space for a new segment (rule compaction-erases-the-log).
   */
  erase(onFatal: (error: Error) => void): Promise<boolean> {
    return this.#erasures.run(() => {
      const deadlineMs = this.#clock.monotonicMs() + ERASURE_TIMEOUT_MS;
      return this.#log.erase(async () => {
        // On a full disk a flush or a release can wait indefinitely, so the erasure does not await them.
        if (!this.#isClosed) this.#flushAndRelease().catch(onFatal);
        await sleep(this.#clock, ERASURE_PAUSE_MS);
        return !this.#isClosed && this.#clock.monotonicMs() < deadlineMs;
      });
    });
  }

  async #flushAndRelease(): Promise<void> {
    const indexes = this.#engine.replicas.flushedIndexes();
    const flushedIndexOf: FlushedIndexOf = (_group, replicaId) => indexes.get(replicaId) ?? Infinity;
    const gainsByFlush = ({ group: groupId, replicaId }: ReplicaRange): boolean => {
      const group = this.#groups.find((each) => each.replicaId === replicaId);
      return (
        group?.isPresent === true && !group.isInstalling && group.appliedIndex > flushedIndexOf(groupId, replicaId)
      );
    };
    // A flush that finds no space would make the node refuse writes.
    const flushes = this.#log.pinningAny(flushedIndexOf).some(gainsByFlush) && (await this.#engine.hasSpaceToFlush());
    if (this.#isClosed) return;
    if (flushes) await this.#flush();
    else await this.run();
  }

  /** Call it before the engine closes. A call of `retireOldKeys` or `erase` that is under way begins no flush then. */
  close(): void {
    this.#isClosed = true;
  }

  /** Beyond this limit, lagging members need another snapshot. The log leaves as much disk space free as it uses. */
  get #maxKeptBytes(): number {
    const tableBytes = this.#engine.stats().levels.reduce((sum, { bytes }) => sum + bytes, 0);
    const usefulBytes = bugPlanted('log-kept-size-fixed') ? 0 : KEPT_LOG_TO_TABLES * tableBytes;
    // The room for tables includes the space that the log can give back.
    return Math.min(Math.max(this.#minKeptBytes, usefulBytes), this.#engine.space.roomBytes / 2);
  }

  /** The engine calls `run` after the flush. */
  async #flush(): Promise<void> {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    // The engine reports its failures itself.
    await this.#engine.flush().catch(() => undefined);
    this.#isFlushing = false;
  }

  /**
   * Up to which index the log entries of each replica are not needed any more. Valid for the
   * segments that the log has now.
   */
  #flushedIndexes(): FlushedIndexOf {
    // Use the manifest, not the state captured by the flush, which misses replicas that were created since.
    const indexes = this.#engine.replicas.flushedIndexes();
    const keepsForOthers = this.#keepsForOthers && !bugPlanted('log-released-under-snapshot');
    for (const { replicaId, raft, isPresent, keepsLogAbove } of this.#groups) {
      // The core of a replica that has left is empty. But until the manifest says that it left, the
      // next start still needs its log.
      if (!isPresent) continue;
      const flushed = indexes.get(replicaId);
      // Tables have the replica's whole log. Higher entries in segments were replaced by another
      // leader.
      const isAllFlushed = flushed !== undefined && flushed >= raft.lastIndex;
      if (isAllFlushed && !bugPlanted('cluster-tail-kept')) indexes.set(replicaId, Infinity);
      const neededAbove = Math.min(raft.neededAbove, keepsLogAbove);
      if (keepsForOthers && neededAbove < (indexes.get(replicaId) ?? Infinity)) indexes.set(replicaId, neededAbove);
    }
    return (_group, replicaId) => indexes.get(replicaId) ?? Infinity;
  }

  /**
   * Drops the data of removed replicas whose entries pin the oldest segment. Once the manifest records the removal,
   * their entries are no longer needed.
   */
  async #releaseLeft(): Promise<void> {
    let released = 1;
    // After a segment is released, another removed replica may pin the next segment.
    while (released > 0) {
      const pinning = new Set(this.#log.pinning(this.#flushedIndexes()).map(({ replicaId }) => replicaId));
      const left = this.#groups.filter(({ isPresent, replicaId }) => !isPresent && pinning.has(replicaId));
      if (left.length === 0) return;
      for (const group of left) await this.#forget(group);
      released = await this.#log.releaseBefore(this.#flushedIndexes());
    }
  }

  /**
   * Copies the last entries of groups without a quorum to the end of the log. These entries can be neither committed
   * nor flushed. They would pin their segment and all later segments until the disk is full. True if the oldest segment
   * can be released now.
   */
  async #copyTails(): Promise<boolean> {
    if (bugPlanted('cluster-tail-kept')) return false;
    const flushedIndexOf = this.#flushedIndexes();
    const tails: { readonly group: Group; readonly flushed: number }[] = [];
    let bytes = 0;
    for (const { group: groupId, replicaId } of this.#log.pinning(flushedIndexOf)) {
      const group = this.#groups.find((each) => each.replicaId === replicaId);
      const flushed = flushedIndexOf(groupId, replicaId);
      if (group === undefined || !group.isPresent || group.raft.commitIndex > flushed) return false;
      tails.push({ group, flushed });
      bytes += group.raft.bytesInMemory;
    }
    // Copy only if the log is at least twice as large as the copy, so that copies are at most half of all writes.
    if (this.#log.sizeBytes < 2 * bytes && !this.#log.keepsOldKeys) return false;
    for (const { group, flushed } of tails) {
      if (!(await copyTail(this.#log, this.#clock, group, flushed))) return false;
    }
    return true;
  }
}
