// Reads the changes for all watchers of one stream.
//
// If each watcher read for itself, a slow client would hold one list of changes for each of its watchers. The watchers
// would also never be at the same revision, which a progress response requires. So a stream reads in *passes*. A pass
// brings all watchers whose keys have changed to the same resolved revision, and holds one list at a time.

import { binarySearch } from '../../../base/binary-search.ts';
import { compareRanges } from '../../../base/bytes.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { disjoint, type KeyRange } from '../../../base/key-ranges.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { Revision } from '../../../base/times.ts';
import type { Timer } from '../../../ports/clock.ts';
import { Slice } from '../../../ports/slice.ts';
import type { Change, ChangeList, IsAbandoned } from '../../watch/change.ts';
import { MAX_PASS_RANGE_BYTES, MAX_PASS_RANGES, type ReadKeys } from '../../watch/shared-reads.ts';
import { ReaderMemory } from '../../watch/watch-memory.ts';
import type { Watches } from '../../watch/watches.ts';
import { byKey, pauseOrThrow } from './events.ts';
import type { Watcher } from './watcher.ts';

export interface PassListener {
  /** `changes` are whole revisions in any order. They may include revisions up to `watcher.after`. */
  deliver(watcher: Watcher, changes: readonly Change[]): Promise<void>;
  /** Moves those of the watchers to `floor` that are known to have no unsent event up to that revision. */
  skipQuiet(watchers: readonly Watcher[], floor: Revision): Promise<void>;
  /** Must remove the watcher, whose changes cannot be read. */
  cancel(watcher: Watcher, error: CairnError): Promise<void>;
  fail(error: unknown): void;
}

/** After a reconnect, a client creates its watchers one by one. A delay lets them share their reads of the history. */
const REPLAY_DELAY_MS_PER_WATCHER = 0.1;
const MAX_REPLAY_DELAY_MS = 100;
const MAX_SHARED_SLICES = 8;

/** For each list of several topics: its changes sorted by key, and the latest slices of them by their bounds. */
const sortedLists = new WeakMap<
  readonly Change[],
  { sorted: readonly Change[]; slices: Map<string, readonly Change[]> }
>();

export class Passes {
  /** By id. Each watcher is also in `#behind`, in `#delayed`, or among the listeners of its topic. */
  readonly watchers = new Map<number, Watcher>();
  readonly #watches: Watches;
  readonly #listener: PassListener;
  readonly #memory: ReaderMemory;
  readonly #behind = new Set<Watcher>();
  readonly #delayed = new Set<Watcher>();
  readonly #running = new Semaphore(1);
  #delay: Timer | null = null;
  #isFollowing = false;

  constructor(watches: Watches, listener: PassListener) {
    this.#watches = watches;
    this.#listener = listener;
    this.#memory = new ReaderMemory(watches.memory);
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
    this.#memory.close();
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
      await this.#watches.etcd.nextTurn();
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

  /** The batch begins sorted by `after`. Each list serves all its watchers. */
  async #advance(batch: readonly Watcher[], upTo: Revision): Promise<void> {
    const keys = keysOf(batch);
    let knownFloor: Revision = 0;
    for (const oldest of batch) {
      while (oldest.mayLackEvents(upTo) && this.#behind.has(oldest)) {
        const error = await this.#deliverList(batch, keys, oldest.after, upTo);
        if (error === null) continue;
        const floor = Number(error.extra?.['minRevision'] ?? 0);
        if (error.code !== 'history_gone') await pauseOrThrow(error, this.#watches.clock);
        else if (floor <= knownFloor) await this.#listener.cancel(oldest, error);
        else {
          knownFloor = floor;
          await this.#listener.skipQuiet(
            batch.filter(({ after, watch }) => after < floor && !watch.isClosed),
            floor,
          );
        }
      }
    }
  }

  /** Resolves with the error of the read. Delivers nothing if the list must be read again when there is memory. */
  async #deliverList(
    batch: readonly Watcher[],
    keys: ReadKeys,
    after: Revision,
    upTo: Revision,
  ): Promise<CairnError | null> {
    const isAbandoned = (): boolean => !batch.some((watcher) => this.#behind.has(watcher));
    const list = await this.#read(keys, after, upTo, isAbandoned).catch(errorOrThrow);
    if (list === null) return null;
    try {
      if (list instanceof CairnError) return list;
      await this.#distribute(batch, keys, after, list);
      return null;
    } finally {
      this.#memory.releaseList();
    }
  }

  /** A suspended caller would keep its own copy of the list in memory, so the read has a function of its own. */
  async #read(keys: ReadKeys, after: Revision, upTo: Revision, isAbandoned: IsAbandoned): Promise<ChangeList | null> {
    const room = this.#memory.whenRoom();
    if (room !== null) await room;
    return this.#memory.hold(keys, await this.#watches.etcd.read(keys, after, upTo, isAbandoned));
  }

  async #distribute(batch: readonly Watcher[], keys: ReadKeys, after: Revision, list: ChangeList): Promise<void> {
    const slice = new Slice(this.#watches.clock);
    for (const watcher of batch) {
      // The list begins too late for a watcher that has stayed below the history floor.
      if (watcher.after >= list.to || watcher.after < after) continue;
      if (this.#memory.holdsLargeList) await this.#watches.memory.pace();
      const { topic } = watcher.watch;
      const changes = topic === keys ? list.changes : changesIn(topic.ranges[0]!, list.changes);
      if (changes.length > 0) {
        await this.#listener.deliver(watcher, changes);
        if (slice.isOver) await slice.turn();
      }
      watcher.after = list.to;
    }
  }
}

/** Divides watchers into batches whose ranges fit into one read. */
function* batchesOf(watchers: readonly Watcher[]): Iterable<readonly Watcher[]> {
  for (const alike of Map.groupBy(watchers, ({ watch }) => watch.topic.withPrevious).values()) {
    let batch: Watcher[] = [];
    let bytes = 0;
    for (const watcher of alike.sort((a, b) => a.after - b.after)) {
      const { startKey, endKey } = watcher.watch.topic.ranges[0]!;
      bytes += startKey.length + endKey!.length;
      if (batch.push(watcher) < MAX_PASS_RANGES && bytes < MAX_PASS_RANGE_BYTES) continue;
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

/** Watchers that get the same array share its encoded events. */
function changesIn({ startKey, endKey }: KeyRange, all: readonly Change[]): readonly Change[] {
  const { sorted, slices } = sortedLists.getOrInsertComputed(all, () => ({
    sorted: all.toSorted(byKey),
    slices: new Map(),
  }));
  const [start, end] = [countBelow(startKey, sorted), countBelow(endKey!, sorted)];
  if (start === end) return [];
  if (slices.size > MAX_SHARED_SLICES) slices.clear();
  return slices.getOrInsertComputed(`${start} ${end}`, () => sorted.slice(start, end));
}

function countBelow(key: Uint8Array, sorted: readonly Change[]): number {
  return binarySearch(sorted.length, (i) => {
    const { bytes, keyStart, keyLength } = sorted[i]!;
    return compareRanges(bytes, keyStart, keyLength, key, 0, key.length) < 0;
  });
}
