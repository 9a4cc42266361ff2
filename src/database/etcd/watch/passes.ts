// Reads the changes for all watchers of one stream.
//
// If each watcher read for itself, a slow client would hold one list of changes for each of its watchers. The watchers
// would also never be at the same revision, which a progress response requires. So a stream reads in *passes*. A pass
// brings all watchers whose keys have changed to the same resolved revision, and holds one list at a time.

import { compareRanges } from '../../../base/bytes.js';
import { CairnError, errorOrThrow } from '../../../base/errors.js';
import { groupBy } from '../../../base/group-by.js';
import { disjoint, type KeyRange } from '../../../base/key-ranges.js';
import { bugPlanted } from '../../../base/mutations.js';
import { Semaphore } from '../../../base/semaphore.js';
import type { Revision } from '../../../base/times.js';
import type { Timer } from '../../../ports/clock.js';
import { nextTurn, Slice } from '../../../ports/slice.js';
import type { Change } from '../../watch/change.js';
import { MAX_RANGE_BYTES, MAX_RANGES, type ReadKeys } from '../../watch/shared-reads.js';
import type { Watches } from '../../watch/watches.js';
import { byKey, pauseAfter } from './events.js';
import type { Watcher } from './watcher.js';

export interface PassListener {
  /** `changes` are whole revisions in any order. They may include revisions up to `watcher.after`. */
  deliver(watcher: Watcher, changes: readonly Change[]): Promise<void>;
  /** Must remove the watcher, whose changes cannot be read. */
  cancel(watcher: Watcher, error: CairnError): Promise<void>;
  fail(error: unknown): void;
}

/** After a reconnect, a client creates its watchers one by one. A delay lets them share their reads of the history. */
const REPLAY_DELAY_MS_PER_WATCHER = 0.1;
const MAX_REPLAY_DELAY_MS = 100;

export class Passes {
  /** By id. Each watcher is also in `#behind`, in `#delayed`, or among the listeners of its topic. */
  readonly watchers = new Map<number, Watcher>();
  readonly #watches: Watches;
  readonly #listener: PassListener;
  readonly #behind = new Set<Watcher>();
  readonly #delayed = new Set<Watcher>();
  readonly #running = new Semaphore(1);
  #delay: Timer | null = null;
  #isFollowing = false;

  constructor(watches: Watches, listener: PassListener) {
    this.#watches = watches;
    this.#listener = listener;
  }

  add(watcher: Watcher, startsInPast: boolean): void {
    this.watchers.set(watcher.id, watcher);
    watcher.onChanged = this.#schedule;
    if (!startsInPast) return this.#schedule(watcher);
    this.#delayed.add(watcher);
    const delayMs = Math.min(this.watchers.size * REPLAY_DELAY_MS_PER_WATCHER, MAX_REPLAY_DELAY_MS);
    this.#delay ??= this.#watches.clock.setTimer(delayMs, () => this.#endDelay());
  }

  /** Returns false if the watcher was already removed. */
  remove(watcher: Watcher): boolean {
    if (this.watchers.get(watcher.id) !== watcher) return false;
    this.watchers.delete(watcher.id);
    this.#behind.delete(watcher);
    this.#delayed.delete(watcher);
    watcher.watch.topic.listeners!.delete(watcher);
    watcher.watch.close();
    return true;
  }

  close(): void {
    this.#delay?.cancel();
    for (const watcher of this.watchers.values()) this.remove(watcher);
  }

  /**
   * Runs `task` while all watchers are at one revision, which is at least `revision`. The caller adds no watcher until
   * this call has settled.
   */
  async whileLevel(revision: Revision, task: () => Promise<void>): Promise<void> {
    if (bugPlanted('etcd-watch-progress-ahead')) return task();
    await this.#untilResolved(revision);
    this.#endDelay();
    await this.#running.run(() => this.#pass().then(task));
  }

  #endDelay(): void {
    this.#delay?.cancel();
    this.#delay = null;
    this.#delayed.forEach(this.#schedule);
    this.#delayed.clear();
  }

  readonly #schedule = (watcher: Watcher): void => {
    this.#behind.add(watcher);
    if (!this.#isFollowing) this.#follow().catch((error: unknown) => this.#listener.fail(error));
  };

  async #follow(): Promise<void> {
    this.#isFollowing = true;
    while (this.#behind.size > 0) {
      await nextTurn(this.#watches.clock);
      const reached = await this.#running.run(() => this.#pass());
      const [next] = this.#behind;
      if (next !== undefined && next.watch.topic.newest > reached) await this.#untilResolved(reached + 1);
    }
    this.#isFollowing = false;
  }

  async #untilResolved(revision: Revision): Promise<void> {
    while (this.#watches.etcd.resolve() < revision) {
      const [any] = this.watchers.values();
      if (any === undefined) return;
      await this.#watches.whenResolved(any.watch.topic, revision);
    }
  }

  /** Resolves with the revision that the watchers have reached. */
  async #pass(): Promise<Revision> {
    const upTo = this.#watches.etcd.resolve();
    const due = [...this.#behind].filter((watcher) => watcher.mayLackEvents(upTo));
    for (const batch of batchesOf(due)) await this.#advance(batch, upTo);
    for (const watcher of this.#behind) {
      const { topic } = watcher.watch;
      if (watcher.after < topic.newest) continue;
      this.#behind.delete(watcher);
      topic.listeners!.add(watcher);
    }
    return upTo;
  }

  /** The batch is sorted by `after`. Each list serves all its watchers. */
  async #advance(batch: readonly Watcher[], upTo: Revision): Promise<void> {
    const { etcd, clock } = this.#watches;
    const keys = keysOf(batch);
    const isAbandoned = (): boolean => !batch.some((watcher) => this.#behind.has(watcher));
    for (const oldest of batch) {
      while (oldest.mayLackEvents(upTo) && this.#behind.has(oldest)) {
        const list = await etcd.read(keys, oldest.after, upTo, isAbandoned).catch(errorOrThrow);
        if (!(list instanceof CairnError)) await this.#distribute(batch, keys, list.changes, list.to);
        else if (list.code === 'history_gone') await this.#listener.cancel(oldest, list);
        else await pauseAfter(list, clock);
      }
    }
  }

  async #distribute(batch: readonly Watcher[], keys: ReadKeys, all: readonly Change[], to: Revision): Promise<void> {
    const slice = new Slice(this.#watches.clock);
    let sorted: readonly Change[] | undefined;
    for (const watcher of batch) {
      if (watcher.after >= to) return;
      const { topic } = watcher.watch;
      const changes = topic === keys ? all : changesIn(topic.ranges[0]!, (sorted ??= [...all].sort(byKey)));
      if (changes.length > 0) {
        await this.#listener.deliver(watcher, changes);
        if (slice.isOver) await slice.turn();
      }
      watcher.after = to;
    }
  }
}

/** Divides watchers into batches whose ranges fit into one read. */
function* batchesOf(watchers: readonly Watcher[]): Iterable<readonly Watcher[]> {
  for (const alike of groupBy(watchers, ({ watch }) => watch.topic.withPrevious).values()) {
    let batch: Watcher[] = [];
    let bytes = 0;
    for (const watcher of alike.sort((a, b) => a.after - b.after)) {
      const { startKey, endKey } = watcher.watch.topic.ranges[0]!;
      bytes += startKey.length + endKey!.length;
      if (batch.push(watcher) < MAX_RANGES && bytes < MAX_RANGE_BYTES) continue;
      yield batch;
      batch = [];
      bytes = 0;
    }
    if (batch.length > 0) yield batch;
  }
}

/** Returns the topic itself if there is only one, so that all streams of that topic share a list. */
function keysOf(batch: readonly Watcher[]): ReadKeys {
  const { topic } = batch[0]!.watch;
  if (batch.every(({ watch }) => watch.topic === topic)) return topic;
  const { partitions, withPrevious } = topic;
  return { ranges: disjoint(batch.map(({ watch }) => watch.topic.ranges[0]!)), partitions, withPrevious };
}

function changesIn({ startKey, endKey }: KeyRange, sorted: readonly Change[]): readonly Change[] {
  return sorted.slice(countBelow(startKey, sorted), countBelow(endKey!, sorted));
}

function countBelow(key: Uint8Array, sorted: readonly Change[]): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const { bytes, keyStart, keyLength } = sorted[middle]!;
    if (compareRanges(bytes, keyStart, keyLength, key, 0, key.length) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
