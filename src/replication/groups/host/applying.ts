import type { CairnError } from '../../../base/errors.ts';
import { Fifo } from '../../../base/fifo.ts';
import { detour, failpoint } from '../../../base/failpoints.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import { PrefetchList } from '../../../storage/lsm/memtable/hash-index.ts';
import { CLUSTER_DATA, TRANSACTIONS } from '../../../storage/lsm/row-key.ts';
import type { Clock } from '../../../ports/clock.ts';
import { entryBytes, type Entry } from '../../raft/entry.ts';
import { applyWrite, hasNamespace, listKeys } from '../apply.ts';
import type { Group } from '../group.ts';
import { settling, Waiters, type Done } from '../waiters.ts';
import { SLICE_MS } from '../../../ports/slice.ts';

/** The number of entries that are applied per clock check and per prefetch. */
const STEP_ENTRIES = 32;
/** Large entries check the clock sooner. This many bytes are some hundred rows. */
const STEP_BYTES = 64 << 10;

interface CommittedRange {
  readonly group: Group;
  next: number;
  readonly to: number;
  readonly bytes: number;
}

/**
 * Applies committed entries to the engine, in order and in slices. Notifies callers when an index
 * is applied.
 */
export class Applying {
  readonly #engine: Engine;
  readonly #clock: Clock;
  /** Committed entries that are not applied yet, in the order in which they committed. */
  readonly #committed = new Fifo<CommittedRange>();
  #backlogBytes = 0;
  /** The index is the id of the group. */
  readonly #waiters: readonly Waiters[];
  readonly #prefetchList = new PrefetchList();
  #draining = false;
  readonly #drain = (): void => {
    this.#draining = false;
    this.run();
  };

  constructor(groups: readonly Group[], engine: Engine, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
    this.#waiters = groups.map(() => new Waiters());
  }

  /** The size of the committed ranges that are not completely applied. */
  get backlogBytes(): number {
    return this.#backlogBytes;
  }

  committed(group: Group, from: number, to: number): void {
    let bytes = 0;
    for (let index = from; index <= to; index++) bytes += entryBytes(group.raft.entry(index));
    this.#backlogBytes += bytes;
    this.#committed.push({ group, next: from, to, bytes });
  }

  /** A snapshot covers all that was committed before. */
  dropCommitted(group: Group): void {
    this.#committed.removeWhere((range) => range.group === group);
    this.#backlogBytes = 0;
    for (let i = 0; i < this.#committed.length; i++) this.#backlogBytes += this.#committed.at(i)!.bytes;
  }

  /** A snapshot has replaced everything up to `index`. */
  skippedTo(group: Group, index: number): void {
    this.#waiters[group.groupId]!.settleUpTo(index, null);
  }

  run(): void {
    if (this.#draining || this.#committed.length === 0) return;
    const startedMs = this.#clock.monotonicMs();
    let count = 0;
    let uncheckedBytes = 0;
    for (let range = this.#committed.peek(); range !== undefined; range = this.#committed.peek()) {
      const { group, to } = range;
      while (range.next <= to) {
        if (count % STEP_ENTRIES === 0) this.#prefetch();
        const isStepOver = ++count % STEP_ENTRIES === 0 || uncheckedBytes >= STEP_BYTES;
        if (isStepOver) uncheckedBytes = 0;
        if ((isStepOver && this.#clock.monotonicMs() - startedMs > SLICE_MS) || detour('cluster-applying-paused')) {
          this.#pause(group, range.next - 1);
          return;
        }
        const entry = group.raft.entry(range.next++);
        uncheckedBytes += entry.data.length;
        this.#applyEntry(group, entry);
      }
      this.#committed.shift();
      this.#backlogBytes -= range.bytes;
      group.raft.applied(to);
      failpoint('cluster-entries-applied');
      this.#waiters[group.groupId]!.settleUpTo(to, null);
    }
  }

  /** Continues in the next loop turn. With few partitions a range is long, so its readers don't wait for its end. */
  #pause(group: Group, appliedIndex: number): void {
    group.raft.applied(appliedIndex);
    this.#draining = true;
    this.#clock.defer(this.#drain);
    this.#waiters[group.groupId]!.settleUpTo(appliedIndex, null);
  }

  /** Prefetches the memtable locations of the next entries' keys into the CPU cache. */
  #prefetch(): void {
    const list = this.#prefetchList;
    let left = STEP_ENTRIES;
    for (let i = 0; i < this.#committed.length && left > 0; i++) {
      const { group, next, to } = this.#committed.at(i)!;
      for (let index = next; index <= to && left > 0; index++, left--) {
        const entry = group.raft.entry(index);
        if (entry.kind === 'normal') listKeys(list, group.replicaId, entry.data, group.keyHashOf(entry));
      }
    }
    this.#engine.prefetch(list);
  }

  #applyEntry(group: Group, entry: Entry): void {
    const { revision, data } = entry;
    if (entry.kind === 'normal') {
      const keyHash = group.keyHashOf(entry);
      const namespaces = applyWrite(this.#engine, group.replicaId, revision, data, 0, data.length, keyHash);
      if (hasNamespace(namespaces, CLUSTER_DATA)) group.clusterDataChanges++;
      if (hasNamespace(namespaces, TRANSACTIONS)) {
        group.hasOpenTransactions = true;
        group.onTransaction?.(entry);
      }
    }
    group.applied(entry);
  }

  /**
   * Calls back when `index` is applied, at once if it is. `sinceMs`: when the caller began to wait.
   */
  whenReached(group: Group, index: number, sinceMs: number, done: Done): void {
    if (group.appliedIndex >= index) done(null, 0);
    else this.#waiters[group.groupId]!.add(index, sinceMs, done);
  }

  /** Resolves when `index` is applied. */
  reached(group: Group, index: number): Promise<void> {
    const sinceMs = this.#clock.monotonicMs();
    return new Promise((resolve, reject) => this.whenReached(group, index, sinceMs, settling(resolve, reject)));
  }

  /** Calls back when all writes that are unapplied now are applied; at once if there are none. */
  afterUnapplied(group: Group, done: Done): void {
    if (group.pendingCount === 0) done(null, 0);
    else this.whenReached(group, group.raft.lastIndex, this.#clock.monotonicMs(), done);
  }

  /** Fails all waiters with `why`, because this replica will apply no more entries. */
  forget(group: Group, why: CairnError): void {
    this.dropCommitted(group);
    this.#waiters[group.groupId]!.settleAll(why, 0);
  }

  failBefore(group: Group, latestMs: number, why: () => CairnError): void {
    this.#waiters[group.groupId]!.failBefore(latestMs, why);
  }
}
