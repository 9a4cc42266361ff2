// The watches of a node: streams of changes in the order of their revisions.
//
// A node may have 100,000 watches, and their clients read at any speed. A queue per watch would take unbounded memory,
// and a read per watch would multiply the work. So watches of the same keys share a *topic*. A change marks the topics
// that cover its key. When the resolved revision has passed the change, each marked topic reads its changes once, and
// publishes them as one *list*. A watch that has missed a list reads those changes from the MVCC history.

import type { ClockSteps } from '../../base/clock-steps.ts';
import { invalidRequest, CairnError } from '../../base/errors.ts';
import { compareBytes } from '../../base/bytes.ts';
import { ALL_KEYS, disjoint, without, type KeyRange } from '../../base/key-ranges.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { partitionOfRange } from '../../base/placement.ts';
import type { Revision } from '../../base/times.ts';
import type { Path } from '../../encoding/json/filter/path.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import { sleep } from '../../ports/backoff.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { TimestampPins, type TimestampPinsOptions } from '../reads/timestamp-pins.ts';
import { hashKey } from '../commands/key.ts';
import { historyGone } from '../../storage/engine/history-gone.ts';
import { keyAfter } from '../reads/user-keys.ts';
import type { ReplicaReads } from '../reads/replica-reads/replica-reads.ts';
import type { Scan, ScanOptions } from '../reads/scan.ts';
import type { OpenRecords } from '../transactions/open-records.ts';
import { nextTurn } from '../../ports/slice.ts';
import type { MemoryBudget } from '../../ports/memory-budget.ts';
import { LIST_BYTES, type Change, type ChangeList, type IsAbandoned } from './change.ts';
import { ChangeFeed } from './change-feed.ts';
import { ChangeReader, type ChangesRequest, type IndexOf } from './change-reader.ts';
import { ChangesElsewhere } from './changes-elsewhere.ts';
import { EtcdChanges } from './etcd-changes.ts';
import { MAX_RECENT_BYTES, RecentChanges } from './recent-changes.ts';
import { RoundDemand } from './round-demand.ts';
import { SharedReads } from './shared-reads.ts';
import { StateScan } from './state-scan.ts';
import { StoredChanges, type StoredChangesOptions } from './stored-changes.ts';
import { nameOfRanges, Topic } from './topic.ts';
import { MAX_INDEX_BYTES } from './version-indexes.ts';
import { Watch, type WatchHost } from './watch.ts';
import { WatchFilters } from './watch-filters.ts';
import { WatchMemory } from './watch-memory.ts';
import { WatchedKeys } from './watched-keys.ts';

export interface WatchOptions {
  readonly ranges: readonly KeyRange[];
  /** The watch begins after this revision, or now if it is 0. */
  readonly since: Revision;
  /** Present if the client resumes an earlier watch, which has delivered up to `since` (resumed-watches.ts). */
  readonly resumed?: 'by-event-id' | { readonly timeline: string; readonly lastChange: Revision };
  /** Begin with the state of the keys at the revision after which the watch begins. */
  readonly withState: boolean;
  /** The initial state begins at this key, because the client already has the earlier keys. */
  readonly stateFrom?: Uint8Array;
  /** The items of the state have their whole records as values. */
  readonly stored?: true;
  readonly withPrevious: boolean;
  /** The JSON text of a filter. The watch then follows the values that match it. */
  readonly filter?: string;
  /** The watch delivers only these members of each JSON value. The filter sees the whole value. */
  readonly fields?: readonly Path[] | undefined;
  /** The longest time between the progress events that are sent to the client. The default is 1. */
  readonly progressSeconds?: number;
  /**
   * The name of the consumer that owns the watch. Such a watch reads old changes in long lists, so it uses more memory
   * and catches up faster. New changes are delayed by up to half a second.
   */
  readonly consumer?: string;
  /** The consumer needs low latency, so a change starts a round whenever the consumer is waiting. */
  readonly isPrompt?: boolean;
  /**
   * For a prompt consumer that watches all keys and forwards rows without decoding them. Recent changes arrive packed
   * in its progress events, and in larger batches under a high write rate.
   */
  readonly isPacked?: boolean;
  /**
   * The keys are in the etcd keyspace. The caller chooses the start, listens to the watch's topic, and reads through
   * `Watches.etcd` instead of `next`.
   */
  readonly isEtcd?: boolean;
  /** The requesting user. If the call is forwarded, the other node checks the rights again. */
  readonly user?: string;
}

export interface WatchesOptions extends ClusterContext, TimestampPinsOptions, Omit<StoredChangesOptions, 'groups'> {
  readonly records: OpenRecords;
  readonly memory: MemoryBudget;
  /** Finds the nodes that have a replica of a partition. */
  readonly replicaReads: ReplicaReads;
  readonly openScan: (options: ScanOptions) => Promise<Scan>;
  /** The factor by which the recent changes and the version indexes shrink in a small container. */
  readonly memoryShare: number;
  readonly historyWindowMs: number;
}

const MAX_WATCHES = 100_000;
/** With less memory, a few large writes would force even fast watches to read from the tables. */
const MIN_WATCH_MEMORY_SHARE = 1 / 8;
/** This many marked topics begin to read in one loop turn. */
const PUBLISHED_AT_ONCE = 4096;
/** A consumer reads at most this many bytes of changes at once. */
const CONSUMER_BYTES = 32 << 20;
/** The list size for prompt consumers. It is smaller, because a node may run dozens of them. */
const PROMPT_BYTES = 4 << 20;
/** A consumer that is not prompt requests a round after this many changes. */
const CONSUMER_CHANGES = 1024;
/** A consumer pauses before each list, so that a client's request usually waits for at most one list. */
const CONSUMER_PAUSE_MS = 4;
/** Each sweep visits a part of the topics. A watch gets a tick for its progress event once in `SWEEPS` sweeps. */
const SWEEP_MS = 50;
const SWEEPS = 18;
const STALLED_MS = 2000;
const TIMEOUT_MS = 200;

/** All watches of the clients of this node. */
export class Watches implements WatchHost {
  readonly clock: Clock;
  readonly memory: WatchMemory;
  readonly reader: ChangeReader;
  readonly feed: ChangeFeed;
  readonly recent: RecentChanges;
  readonly stored: StoredChanges;
  readonly elsewhere: ChangesElsewhere;
  readonly etcd: EtcdChanges;
  readonly #options: WatchesOptions;
  readonly #pins: TimestampPins;
  readonly #indexOf: IndexOf = (partition) => this.feed.indexOf(partition);
  /** Topics and lagging watches read separately, so that no topic waits for a lagging watch. */
  readonly #topicReads: SharedReads;
  readonly #watchReads: SharedReads;
  readonly #allPartitions: readonly number[];
  readonly #topics = new Map<string, Topic>();
  readonly #topicsBySweep = Array.from({ length: SWEEPS }, () => new Set<Topic>());
  readonly #consumerTopics = new Set<Topic>();
  readonly #keys = new WatchedKeys<Topic>();
  readonly #filters: WatchFilters;
  readonly #marked = new Set<Topic>();
  /**
   * The state of publishing the marked topics, which may take several loop turns. `again` means that the feed has
   * advanced meanwhile.
   */
  #visit: 'none' | 'running' | 'again' = 'none';
  /** Watches that wait until the change feed has reached their start revision. */
  readonly #beginning = new Set<() => void>();
  /** The revision of the change whose topics are being marked. This field avoids a closure for each write. */
  #changedAt: Revision = 0;
  #isWatched = false;
  readonly #markChanged = (topic: Topic): void => {
    this.#isWatched = true;
    this.#mark(topic, this.#changedAt);
  };
  /** The number of delivered changes. A change counts once for each watch that received it. */
  deliveredChanges = 0;
  #count = 0;
  #sweeps = 0;
  #createdTopics = 0;
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(options: WatchesOptions) {
    this.#options = options;
    this.clock = options.clock;
    this.memory = new WatchMemory(options.memory, options.clock);
    const { groups } = options.host;
    const memoryShare = Math.max(options.memoryShare, MIN_WATCH_MEMORY_SHARE);
    const recent = new RecentChanges(memoryShare * MAX_RECENT_BYTES);
    const stored = new StoredChanges({ indexBytes: memoryShare * MAX_INDEX_BYTES, ...options, groups });
    const elsewhere = new ChangesElsewhere(options);
    this.recent = recent;
    this.stored = stored;
    this.elsewhere = elsewhere;
    this.#allPartitions = groups.map(({ partition }) => partition);
    const reads = { clock: this.clock, indexOf: this.#indexOf, read: this.#readList.bind(this) };
    this.#topicReads = new SharedReads(reads);
    this.#watchReads = new SharedReads(reads);
    this.#filters = new WatchFilters(this.clock);
    this.#pins = new TimestampPins(options);
    this.feed = new ChangeFeed({
      ...options,
      elsewhere,
      recent,
      stored,
      onChange: (bytes, start, length, revision) => {
        this.#changedAt = revision;
        this.#isWatched = false;
        this.#keys.find(bytes, start, length, this.#markChanged);
        return this.#isWatched;
      },
      onUnknown: (revision) => {
        for (const topic of this.#topics.values()) this.#mark(topic, revision);
      },
      onAdvanced: () => this.#advanced(),
      consumedUpTo: () => this.#consumedUpTo(),
    });
    this.reader = new ChangeReader({
      groups,
      recent,
      stored,
      elsewhere,
      mayHaveExpired: (...range) => this.feed.mayHaveExpired(...range),
    });
    this.etcd = new EtcdChanges({ ...reads, groups, feed: this.feed, reader: this.reader });
    elsewhere.serve(this.feed, this.reader);
  }

  get count(): number {
    return this.#count;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.feed.close();
    this.stored.indexes.spills.close();
    for (const topic of this.#topics.values()) topic.wake();
  }

  /** Ends the watches that wait for changes. */
  endAll(refusal: CairnError): void {
    for (const topic of this.#topics.values()) topic.endWaiting(refusal);
  }

  /**
   * Rejects with `invalid_request` if `since` is in the future, with `overloaded`, with
   * `unavailable`, or with the errors of a filter. The caller closes the watch.
   */
  async open(options: WatchOptions): Promise<Watch> {
    const { ranges, since, withPrevious, progressSeconds = 1 } = options;
    if (this.#count >= MAX_WATCHES)
      throw new CairnError('overloaded', `this node has reached its limit of ${MAX_WATCHES} watches; use another node`);
    const own = disjoint(ranges);
    if (own.length === 0) throw invalidRequest('the range to watch is empty; its end must be after its start');
    // The filter of a consumer was checked when it was stored.
    const isAccepted = options.consumer !== undefined;
    const { filter: text = null, fields } = options;
    const isPlain = text === null && fields === undefined;
    const filter = isPlain ? null : this.#filters.join(text, withPrevious, isAccepted, fields);
    let topic: Topic | null = null;
    let state: StateScan | null = null;
    try {
      // Joining comes before the state scan, so that every change after the initial state is recorded.
      topic = this.#join(own, withPrevious || text !== null, options);
      if (options.isEtcd === true) return new Watch(this, topic, since, null);
      const unread = options.withState ? rangesFrom(topic.ranges, options.stateFrom) : [];
      const { stored } = options;
      const openScan = (scan: ScanOptions): Promise<Scan> =>
        this.#options.openScan(stored ? { ...scan, stored } : scan);
      if (unread.length > 0) state = await StateScan.open(unread, openScan, since, filter);
      const from = state?.revision ?? (since > 0 ? await this.#past(since, topic) : await this.#now(topic));
      const after = bugPlanted('watch-gap-behind-state') ? await this.#now(topic) : from;
      const watch = new Watch(this, topic, after, state, filter);
      // A client resumes from its last progress event, which must therefore stay well within the history.
      if (progressSeconds > 1)
        watch.reportIntervalMs = Math.min(1000 * progressSeconds, this.#options.historyWindowMs / 4);
      return watch;
    } catch (error) {
      state?.close();
      filter?.leave();
      if (topic !== null) this.ended(topic);
      throw error;
    }
  }

  /**
   * A read timestamp during this call: the watch delivers every write that begins later (rule
   * watches-miss-nothing).
   */
  async #now({ partitions }: Topic): Promise<Revision> {
    const timestamp = await this.#pins.pin(0, partitions);
    timestamp.release();
    return timestamp.revision;
  }

  async #past(since: Revision, { partitions }: Topic): Promise<Revision> {
    if (since > this.#pins.now) await this.#pins.untilPast('since', since, partitions);
    return since;
  }

  #join(ranges: readonly KeyRange[], withPrevious: boolean, options: WatchOptions): Topic {
    const { consumer = '', isPrompt, isPacked = false, isEtcd = false } = options;
    const name = `${withPrevious} ${isEtcd} ${consumer} ${nameOfRanges(ranges)}`;
    let topic = this.#topics.get(name);
    if (topic === undefined) {
      const isConsumer = consumer !== '';
      const partitions = isEtcd ? this.etcd.partitions : this.#partitionsOf(ranges);
      topic = new Topic(this.clock, name, { ranges, partitions, withPrevious, isConsumer });
      // Blocks of 64 topics share a sweep. Neighbours often share a connection, which sends their events in one write.
      topic.sweep = (this.#createdTopics++ >>> 6) % SWEEPS;
      this.#topicsBySweep[topic.sweep]!.add(topic);
      this.#keys.add(topic);
      this.#topics.set(name, topic);
      if (isConsumer) this.#consumerTopics.add(topic);
      if (isConsumer && isPrompt === true) topic.demand = new RoundDemand(this.feed, this.clock, isPacked);
      if (isEtcd) topic.listeners = new Set();
      if (isPacked) topic.room = Buffer.allocUnsafeSlow(LIST_BYTES);
      topic.recordedFrom = this.recent.newestSkipped;
    }
    if (topic.watches++ === 0) {
      this.feed.follow(topic.partitions);
      // Changes that are already applied but not yet resolved have not marked this new topic.
      if (isEtcd) topic.newest = this.etcd.resolve();
      else if (!bugPlanted('watch-begins-late')) this.#mark(topic, this.feed.horizon(topic.partitions));
    }
    this.#count++;
    this.#timer ??= this.#scheduleSweep(this.clock.monotonicMs());
    return topic;
  }

  ended(topic: Topic): void {
    this.#count--;
    if (--topic.watches > 0) return;
    topic.demand?.close();
    this.feed.unfollow(topic.partitions, topic.demand === null);
    this.#topics.delete(topic.name);
    this.#consumerTopics.delete(topic);
    this.#topicsBySweep[topic.sweep]!.delete(topic);
    this.#keys.remove(topic);
    this.#marked.delete(topic);
  }

  #consumedUpTo(): Revision | null {
    if (this.#consumerTopics.size < this.#topics.size) return null;
    return Math.min(...Array.from(this.#consumerTopics, ({ consumedUpTo }) => consumedUpTo));
  }

  #partitionsOf(ranges: readonly KeyRange[]): readonly number[] {
    const { groups } = this.#options.host;
    const own = ranges.map(({ startKey, endKey }) => {
      const isOneKey = endKey !== null && compareBytes(endKey, keyAfter(startKey)) === 0;
      return isOneKey ? hashKey(startKey, groups.length).partition : partitionOfRange(startKey, endKey, groups.length);
    });
    return own.includes(-1) ? this.#allPartitions : [...new Set(own)];
  }

  // --- For the watches.

  resolvedRevision(topic: Topic): Revision {
    if (topic.listeners !== null) return this.etcd.resolve();
    return topic.isMarked ? topic.after : this.feed.resolvedRevision(topic.partitions);
  }

  whenResolved(topic: Topic, revision: Revision): Promise<void> {
    this.feed.want(revision);
    return new Promise((resolve) => {
      const isReached = (): void => {
        // The feed may have forgotten the partitions of a topic without watches.
        if (this.#isClosed || topic.watches === 0 || this.resolvedRevision(topic) >= revision) end();
      };
      const end = (): void => {
        timer.cancel();
        this.#beginning.delete(isReached);
        resolve();
      };
      const timer = this.clock.setTimer(TIMEOUT_MS, end);
      this.#beginning.add(isReached);
    });
  }

  read(
    topic: Topic,
    after: Revision,
    within: Uint8Array | null,
    upTo: Revision,
    isAbandoned: IsAbandoned,
  ): Promise<ChangeList> {
    const from = bugPlanted('watch-since-included') ? after - 1 : after;
    if (!topic.isConsumer) return this.#watchReads.read(topic, from, within, upTo, isAbandoned);
    const { ranges, partitions, withPrevious, recordedFrom } = topic;
    const request = { ranges, partitions, withPrevious, after: from, within, upTo, recordedFrom, isAbandoned };
    const indexOf = this.feed.retainedIndexOf();
    topic.consumedUpTo = after;
    if (topic.demand !== null) {
      // Short lists let the next read overlap with the delivery of the previous list.
      return this.#readList({ ...request, maxBytes: PROMPT_BYTES, isShort: true }, indexOf, topic.room);
    }
    return sleep(this.clock, CONSUMER_PAUSE_MS).then(() =>
      this.#readList({ ...request, maxBytes: CONSUMER_BYTES, inSlices: true }, indexOf),
    );
  }

  #readList(request: ChangesRequest, indexOf: IndexOf, room: Uint8Array | null = null): Promise<ChangeList> {
    if (this.#isClosed) return Promise.reject(new CairnError('shutting_down', 'the node is shutting down'));
    // A mirror's history has gaps before this revision, which the recent changes and other nodes may not reflect yet.
    const historyFrom = this.#options.mirrorView?.position.historyFrom ?? 0;
    if (request.after < historyFrom) return Promise.reject(historyGone(request.after, historyFrom));
    const packed = room === null ? null : this.reader.pack(request, indexOf, room);
    return packed === null ? this.reader.read(request, indexOf) : Promise.resolve(packed);
  }

  async previous(changes: readonly Change[], from: number): Promise<readonly Change[]> {
    const indexOf = this.feed.retainedIndexOf();
    // Otherwise a fast client would get all parts of a revision in one loop turn.
    await nextTurn(this.clock);
    return this.reader.previous(changes, from, indexOf);
  }

  get clockSteps(): ClockSteps {
    return this.#options.engine.clockSteps;
  }

  delivered(changes: number): void {
    this.deliveredChanges += changes;
  }

  stalled(topic: Topic): readonly number[] {
    return this.feed.stalled(topic.partitions, STALLED_MS);
  }

  // --- Publishing.

  #mark(topic: Topic, revision: Revision): void {
    if (topic.listeners !== null) return this.etcd.changed(topic, revision);
    if (!topic.isMarked) {
      const upTo = this.feed.resolvedRevision(topic.partitions);
      if (revision <= upTo) return;
      topic.isMarked = true;
      topic.after = upTo;
      topic.newest = 0;
      this.#marked.add(topic);
    }
    if (revision > topic.newest) topic.newest = revision;
    if (topic.demand !== null) topic.demand.changed(revision);
    else if (topic.isConsumer && ++topic.gathered < CONSUMER_CHANGES) this.feed.wantLater(revision);
    else {
      topic.gathered = 0;
      this.feed.want(revision);
    }
  }

  #advanced(): void {
    // An idle watch of the etcd API continues from this revision, which must stay within the history.
    this.etcd.resolve();
    if (this.#visit === 'none') this.#publishSome([...this.#marked], 0);
    else this.#visit = 'again';
    for (const isReached of this.#beginning) isReached();
  }

  #publishSome(topics: readonly Topic[], from: number): void {
    if (from === 0) this.#visit = 'running';
    const end = Math.min(topics.length, from + PUBLISHED_AT_ONCE);
    for (let i = from; i < end; i++) void this.#publish(topics[i]!);
    if (end < topics.length) this.clock.defer(() => this.#publishSome(topics, end));
    else if (this.#visit === 'again') this.clock.defer(() => this.#publishSome([...this.#marked], 0));
    else this.#visit = 'none';
  }

  async #publish(topic: Topic): Promise<void> {
    if (topic.isReading) return;
    topic.isReading = true;
    while (this.#marked.has(topic)) {
      const upTo = this.feed.resolvedRevision(topic.partitions);
      if (upTo <= topic.after) break;
      await this.#readFor(topic, upTo);
      if (topic.after >= topic.newest) {
        topic.isMarked = false;
        this.#marked.delete(topic);
      }
    }
    topic.isReading = false;
  }

  async #readFor(topic: Topic, upTo: Revision): Promise<void> {
    // No list is published before the first round, or if changes were not copied. A consumer reads at its own pace.
    if (topic.after === 0 || topic.after < topic.recordedFrom || topic.isConsumer) {
      topic.skipTo(upTo);
      return;
    }
    try {
      const list = await this.#topicReads.read(topic, topic.after, null, upTo, () => topic.watches === 0);
      if (list.within === null) topic.publish(list);
      else topic.skipTo(upTo);
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      topic.skipTo(upTo);
    }
  }

  /** Counts from the time at which the last sweep was due, so that the delays of a busy node do not add up. */
  #scheduleSweep(lastDueMs: number): Timer {
    const nowMs = this.clock.monotonicMs();
    const dueMs = Math.max(nowMs, lastDueMs + SWEEP_MS);
    return this.clock.setTimer(dueMs - nowMs, () => this.#sweep(dueMs));
  }

  /** Gives a tick to a part of the watches. */
  #sweep(dueMs: number): void {
    this.#timer = this.#isClosed || this.#topics.size === 0 ? null : this.#scheduleSweep(dueMs);
    this.#sweeps = (this.#sweeps + 1) % SWEEPS;
    for (const topic of this.#topicsBySweep[this.#sweeps]!) topic.tick();
  }
}

function rangesFrom(ranges: readonly KeyRange[], from: Uint8Array | undefined): readonly KeyRange[] {
  return from === undefined ? ranges : ranges.flatMap((range) => without(range, [{ ...ALL_KEYS, endKey: from }]));
}
