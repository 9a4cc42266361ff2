import { needsConversion, type ClockSteps } from '../../base/clock-steps.ts';
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Revision } from '../../base/times.ts';
import { sleep } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import { LIST_BYTES, memoryOf, type Change, type ChangeList, type IsAbandoned, type PackedChanges } from './change.ts';
import type { StateScan } from './state-scan.ts';
import type { Topic, Waiting } from './topic.ts';
import type { WatchFilter } from './watch-filters.ts';
import { isLargeList, ReaderMemory, type WatchMemory } from './watch-memory.ts';

/** What a watch delivers to its client. */
export type WatchEvent =
  /** Changes in the order of their revisions. */
  | {
      readonly kind: 'changes';
      readonly changes: readonly Change[];
      /** False if more changes of the last change's revision may follow. */
      readonly isWhole: boolean;
    }
  /**
   * All changes up to this revision have been delivered. This event occurs once a second, and carries packed changes.
   */
  | { readonly kind: 'progress'; readonly revision: Revision; readonly packed?: PackedChanges }
  /** Nothing can be delivered, because these partitions have no leader. */
  | { readonly kind: 'stalled'; readonly partitions: readonly number[] };

/** What a watch needs of `Watches`. */
export interface WatchHost {
  readonly clock: Clock;
  readonly memory: WatchMemory;
  readonly clockSteps: ClockSteps;
  /** Everything up to this revision can be delivered. */
  resolvedRevision(topic: Topic): Revision;
  /** Waits until this revision is resolved, or until a short timeout. The caller must check the revision again. */
  whenResolved(topic: Topic, revision: Revision): Promise<void>;
  read(
    topic: Topic,
    after: Revision,
    within: Uint8Array | null,
    upTo: Revision,
    isAbandoned: IsAbandoned,
  ): Promise<ChangeList>;
  /** Returns the change at `from`, and perhaps later ones, with their previous values. */
  previous(changes: readonly Change[], from: number): Promise<readonly Change[]>;
  stalled(topic: Topic): readonly number[];
  /** Counts changes that were delivered to a client. */
  delivered(changes: number): void;
  ended(topic: Topic): void;
}

/** Each tick of the topic causes a progress event. A tick does not interrupt a read, so this limit applies too. */
const PROGRESS_MS = 950;
/** Clients abandon a watch that is silent for 5 seconds. */
const MAX_SILENCE_MS = 3000;
const PAUSE_MS = 100;
/** The maximum number of changes in one event. A longer list is delivered in parts. */
const MAX_AT_ONCE = 1000;
/** The memory that is reserved for a part of unknown size, and for its encoded copy. */
export const RESERVED_PART_BYTES: number = 3 * LIST_BYTES;

/** The parts of each long list, by their first index. Watches share a part, and so its encoded bytes. */
const partsOfLists = new WeakMap<readonly Change[], Map<number, readonly Change[]>>();
/** The copies of parts that have the clock steps. Watches share these too. */
const convertedParts = new WeakMap<readonly Change[], Map<ClockSteps, readonly Change[]>>();

/**
 * One client's watch. The client pulls the next event when it is ready. So a slow client needs no queue: it
 * reads what it has missed from the history.
 */
export class Watch implements Waiting {
  /** With `initial`, the keys and values at the start of the watch. Read them before the first event. */
  readonly state: StateScan | null;
  /** The revision of the initial state. The watch delivers the changes after it. */
  readonly from: Revision;
  /** Returns the token that the client presents when it resumes (replication/cluster/timelines.ts). */
  timeline: (() => string) | null = null;
  /** On a single node, no write up to `from` has a higher revision. */
  lastChangeBefore: Revision = 0;
  /** The longest time that the client accepts between progress events, or 0 if it wants all of them. */
  reportIntervalMs = 0;
  #reportedMs = -Infinity;
  /** After a stall or a part of a revision, the client gets all progress events until one exceeds this revision. */
  #heldAt: Revision = 0;
  readonly #host: WatchHost;
  readonly #topic: Topic;
  readonly #filter: WatchFilter | null;
  /** The value of `topic.published` up to which this watch has read; -1 until the watch has first caught up. */
  #seen = -1;
  /** Where the last list ended. */
  #after: Revision;
  #within: Uint8Array | null = null;
  /** The list that is being delivered, and the index of its next change. */
  #list: ChangeList | null = null;
  #next = 0;
  /** The next changes of the list, after their missing previous versions were looked up. */
  #completed: readonly Change[] | null = null;
  /** The next changes of the list, after filtering. Null until the filter has run. */
  #filtered: readonly Change[] | null = null;
  /** The revision of which the client has only a part of the changes; 0 for none. */
  #partialRevision: Revision = 0;
  /** Everything up to this revision was delivered. */
  #delivered: Revision;
  readonly #beganMs: number;
  #progressMs = -Infinity;
  /** The value of `topic.ticks` at the last progress event. It reveals a tick that came while the watch was busy. */
  #progressTicks = 0;
  /** The revision for which `hurry` has requested a progress event, or 0. */
  #awaited: Revision = 0;
  #isHurrying = false;
  /** Non-null during a read of the history, which may take long. Ends the latest wait for that read. */
  #onRead: ((read: Promise<void>) => void) | null = null;
  /** Ends the wait for the next list. */
  #wake: (() => void) | null = null;
  /**
   * Delivers a progress event while `next` waits, and returns whether it succeeded. This saves each idle watch one
   * promise per second.
   */
  onProgress: ((revision: Revision) => boolean) | null = null;
  /** Called when `end` ends the watch. A caller of `next` does not need this. */
  onRefused: ((refusal: CairnError) => void) | null = null;
  /** Called when the watch has ended because its client keeps memory that other work waits for. */
  onEvicted: (() => void) | null = null;
  #memory: ReaderMemory | null = null;
  #hasUnsentPart = false;
  #isAwaitingClient = false;
  #isStalled = false;
  #isClosed = false;
  #refusal: CairnError | null = null;

  constructor(
    host: WatchHost,
    topic: Topic,
    from: Revision,
    state: StateScan | null,
    filter: WatchFilter | null = null,
  ) {
    this.#host = host;
    this.#filter = filter;
    this.#topic = topic;
    this.from = this.#after = this.#delivered = from;
    this.#beganMs = host.clock.monotonicMs();
    this.state = state;
  }

  /** A new watch that starts after this revision gets everything that this watch has not delivered. */
  get deliveredRevision(): Revision {
    return this.#delivered;
  }

  /**
   * Waits for the next event, or resolves with null if the watch is closed. Watches that deliver the same changes may
   * share one array. Rejects with `history_gone` if no node has the next changes any more, or with the error that was
   * passed to `end`.
   */
  async next(): Promise<WatchEvent | null> {
    this.sent();
    this.awaitClient(false);
    try {
      return await this.#nextEvent();
    } finally {
      this.awaitClient(true);
    }
  }

  /** An idle watch does not need this object. */
  get memory(): ReaderMemory {
    if (this.#memory !== null) return this.#memory;
    this.#memory = new ReaderMemory(this.#host.memory);
    if (this.#isClosed) this.#memory.close();
    this.awaitClient(this.#isAwaitingClient);
    return this.#memory;
  }

  /** Tells whether the watch waits for its client, as it does between two calls of `next`. */
  awaitClient(isAwaiting: boolean): void {
    this.#isAwaitingClient = isAwaiting;
    this.#memory?.awaitClient(isAwaiting ? (reason) => this.#evict(reason) : null);
  }

  #evict(reason: CairnError): void {
    this.end(reason);
    this.onEvicted?.();
  }

  /** Releases the memory of the last event. `next` does this too. */
  sent(): void {
    if (!this.#hasUnsentPart) return;
    this.#hasUnsentPart = false;
    this.#memory?.releasePart();
    if (this.#list === null) this.#memory?.releaseList();
    else this.awaitClient(this.#isAwaitingClient);
  }

  async #nextEvent(): Promise<WatchEvent | null> {
    const topic = this.#topic;
    const { clock, memory } = this.#host;
    while (!this.#isClosed) {
      if (this.#list?.packed !== undefined) return this.#deliverPacked(this.#list.packed, this.#list.to);
      const part = this.#nextPart();
      if (part !== null && (this.#filter === null || this.#filtered !== null)) {
        if (this.#memory?.holdsLargeList === true) await memory.pace();
        if (this.#isClosed) break;
        const event = this.#deliver(part, this.#filtered ?? part);
        if (event !== null) return event;
        this.sent();
        continue;
      }
      const nowMs = clock.monotonicMs();
      // Until the first event is sent, a failure can still be reported as an ordinary error response.
      const hasBegun = this.#seen >= 0 || this.#isStalled || nowMs - this.#beganMs >= MAX_SILENCE_MS;
      const isDue = this.#progressTicks !== topic.ticks || nowMs - this.#progressMs >= PROGRESS_MS;
      if (hasBegun && (isDue || this.#hasReachedAwaited())) {
        return { kind: 'progress', revision: this.#progress() };
      }
      const stalled = this.#isStalled ? [] : this.#host.stalled(topic);
      if (stalled.length > 0) {
        this.#isStalled = true;
        this.#heldAt = this.#delivered;
        return { kind: 'stalled', partitions: stalled };
      }
      const next = this.#seen === topic.published - 1 ? topic.last : null;
      const isBusy = this.#onRead !== null || this.#list !== null;
      if (!isBusy && this.#seen === topic.published) await this.#nextList();
      else if (isBusy || next === null) await this.#readOn(part);
      else if (this.#take(next)) this.#seen++;
      else await this.#readOn(null);
    }
    if (this.#refusal !== null) throw this.#refusal;
    return null;
  }

  /**
   * Returns whether the latest progress event must be sent, and if so starts the next interval. A stream still gets
   * every event, so that it notices a shutdown. Only the write to its socket is expensive.
   */
  takeReport(): boolean {
    const nowMs = this.#host.clock.monotonicMs();
    if (this.#heldAt === 0 && nowMs + PROGRESS_MS < this.#reportedMs + this.reportIntervalMs) return false;
    if (this.#delivered > this.#heldAt) this.#heldAt = 0;
    this.#reportedMs = nowMs;
    return true;
  }

  /** Asks for a progress event as soon as everything up to this revision is delivered. */
  hurry(revision: Revision): void {
    if (revision <= this.#awaited) return;
    this.#awaited = revision;
    if (!this.#isHurrying) void this.#wakeWhenResolved();
  }

  async #wakeWhenResolved(): Promise<void> {
    this.#isHurrying = true;
    while (!this.#isClosed && this.#host.resolvedRevision(this.#topic) < this.#awaited) {
      await this.#host.whenResolved(this.#topic, this.#awaited);
      // Progress is reported after each wait, because later calls of `hurry` may keep raising `#awaited`.
      this.#progressMs = -Infinity;
      this.wake();
    }
    this.#isHurrying = false;
    this.wake();
  }

  /** Returns true once, when all changes up to `#awaited` have been delivered. */
  #hasReachedAwaited(): boolean {
    if (this.#awaited === 0 || this.#list !== null || this.#seen !== this.#topic.published) return false;
    if (this.#host.resolvedRevision(this.#topic) < this.#awaited) return false;
    this.#awaited = 0;
    return true;
  }

  #nextList(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
      this.#topic.wait(this);
    });
  }

  wake(): void {
    const wake = this.#wake;
    this.#wake = null;
    wake?.();
  }

  tick(): boolean {
    if (this.#isClosed || this.#seen !== this.#topic.published) {
      this.wake();
      return false;
    }
    const isDelivered = this.onProgress !== null && this.#host.stalled(this.#topic).length === 0;
    if (isDelivered && this.onProgress!(this.#progress())) return true;
    // The watch wakes up, so that `next` returns the progress event instead.
    this.#progressMs = -Infinity;
    this.wake();
    return false;
  }

  get topic(): Topic {
    return this.#topic;
  }

  get refusal(): CairnError | null {
    return this.#refusal;
  }

  /** True from a `stalled` event until the watch advances. */
  get isStalled(): boolean {
    return this.#isStalled;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Ends the watch with an error, for example because the client has lost its permission. */
  end(refusal: CairnError): void {
    this.#refusal ??= refusal;
    this.state?.end(refusal);
    this.close();
    this.onRefused?.(refusal);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.state?.close();
    this.#filter?.leave();
    this.#memory?.close();
    this.#list = this.#completed = this.#filtered = null;
    this.#host.ended(this.#topic);
    this.wake();
  }

  #progress(): Revision {
    const isUpToDate = this.#seen === this.#topic.published && this.#list === null;
    const upTo =
      isUpToDate || bugPlanted('watch-progress-ahead') ? this.#host.resolvedRevision(this.#topic) : this.#delivered;
    if (upTo > this.#delivered) {
      this.#isStalled = false;
      this.#delivered = upTo;
      if (isUpToDate) this.#after = upTo;
    }
    this.#progressMs = this.#host.clock.monotonicMs();
    this.#progressTicks = this.#topic.ticks;
    return this.#delivered;
  }

  /**
   * Does the reading or filtering that the next event needs. Returns early if the client is due a
   * heartbeat. `unfiltered` are changes that only need filtering.
   */
  #readOn(unfiltered: readonly Change[] | null): Promise<void> {
    if (this.#onRead === null) {
      const read = this.#beginRead(unfiltered);
      const ended = (): void => this.#onRead!(read);
      // A promise keeps all its handlers, so a handler for each wait would leak memory during a long read.
      read.then(ended, ended);
    }
    const { clock } = this.#host;
    const dueMs = this.#progressMs === -Infinity ? this.#beganMs + MAX_SILENCE_MS : this.#progressMs + PROGRESS_MS;
    const waitMs = Math.min(PROGRESS_MS, Math.max(1, dueMs - clock.monotonicMs()));
    return new Promise((resolve) => {
      const timer = clock.setTimer(waitMs, resolve);
      this.#onRead = (read) => {
        timer.cancel();
        this.#onRead = null;
        resolve(read);
      };
    });
  }

  #beginRead(unfiltered: readonly Change[] | null): Promise<void> {
    if (unfiltered !== null) return this.#applyFilter(unfiltered);
    return this.#list === null ? this.#catchUp() : this.#readPrevious(this.#list);
  }

  /** Reads the changes that this watch has missed: those of earlier lists, or from before the watch was opened. */
  async #catchUp(): Promise<void> {
    const topic = this.#topic;
    const { published } = topic;
    const upTo = this.#host.resolvedRevision(topic);
    if (upTo < this.#after) {
      await this.#host.whenResolved(topic, this.#after);
      return;
    }
    if (this.#seen >= 0 && bugPlanted('watch-slow-reader-skips')) this.#after = upTo;
    if (upTo > this.#after || this.#within !== null) {
      try {
        const room = this.#memory?.whenRoom();
        if (room) await room;
        if (this.#isClosed) return;
        if (!this.#take(await this.#host.read(topic, this.#after, this.#within, upTo, () => this.#isClosed))) return;
      } catch (error) {
        this.#memory?.releaseList();
        await this.#pauseAfter(error);
        return;
      }
    }
    if (this.#after >= upTo && this.#within === null) this.#seen = published;
    // The state scan has stayed open until now, because it pins the history from which the first changes are read.
    this.state?.close();
  }

  async #readPrevious({ changes }: ChangeList): Promise<void> {
    try {
      if (this.#memory?.holdsLargeList === true) await this.#memory.reservePart(RESERVED_PART_BYTES);
      if (this.#isClosed) return;
      this.#completed = await this.#host.previous(changes, this.#next);
      this.#memory?.resizePart(memoryOf(this.#completed, 2));
    } catch (error) {
      await this.#pauseAfter(error);
    }
  }

  async #applyFilter(changes: readonly Change[]): Promise<void> {
    try {
      if (this.#memory?.holdsLargeList === true) await this.#memory.reservePart(memoryOf(changes));
      if (!this.#isClosed) this.#filtered = await this.#filter!.events(changes);
    } catch (error) {
      this.end(errorOrThrow(error));
    }
  }

  /** Pauses before a retry. Rethrows the error if a retry cannot help. */
  async #pauseAfter(error: unknown): Promise<void> {
    if (!(error instanceof CairnError) || error.code === 'history_gone') throw error;
    await sleep(this.#host.clock, PAUSE_MS);
  }

  /** Returns false if the list must be read again when there is memory. Consumers are few, and have fixed limits. */
  #take(found: ChangeList): boolean {
    const isFree = this.#topic.isConsumer || (this.#memory === null && !isLargeList(found.changes));
    const list = isFree ? found : this.memory.hold(this.#topic, found);
    if (list === null) return false;
    this.#after = list.to;
    this.#within = list.within;
    this.#next = 0;
    if (list.changes.length > 0 || list.packed !== undefined) this.#list = list;
    else this.#delivered = list.within === null ? list.to : list.to - 1;
    return true;
  }

  /**
   * The next changes of the list. Null if there is no list, or if `previous` has to be read first.
   */
  #nextPart(): readonly Change[] | null {
    if (this.#list === null || this.#completed !== null) return this.#completed;
    const { changes } = this.#list;
    const last = Math.min(changes.length, this.#next + MAX_AT_ONCE);
    let end = this.#topic.withPrevious ? this.#next : last;
    while (end < last && changes[end]!.previous !== undefined) end++;
    if (end === this.#next) return null;
    if (end - this.#next === changes.length) return changes;
    const parts = partsOfLists.getOrInsertComputed(changes, () => new Map());
    return parts.getOrInsertComputed(this.#next, () => changes.slice(this.#next, end));
  }

  #deliverPacked(packed: PackedChanges, revision: Revision): WatchEvent {
    this.#list = null;
    this.#delivered = revision;
    this.#host.delivered(packed.count);
    return { kind: 'progress', revision, packed };
  }

  /** Advances past `part` of the list, and returns an event with `changes`, or null if they are empty. */
  #deliver(part: readonly Change[], changes: readonly Change[]): WatchEvent | null {
    const list = this.#list!;
    this.#completed = this.#filtered = null;
    this.#hasUnsentPart = true;
    this.#next += part.length;
    if (this.#next === list.changes.length) this.#list = null;
    this.#host.delivered(changes.length);
    const { revision } = part.at(-1)!;
    const next = list.changes[this.#next]?.revision ?? (list.within === null ? Infinity : list.to);
    // A revision counts as delivered only if none of its changes remains.
    this.#delivered = next === Infinity ? list.to : next > revision ? revision : revision - 1;
    if (changes.length === 0) {
      // The filter has dropped the rest of a partly delivered revision. A progress event tells the client that it is
      // complete.
      if (this.#partialRevision > 0 && this.#delivered >= this.#partialRevision) {
        this.#partialRevision = 0;
        return { kind: 'progress', revision: this.#delivered };
      }
      return null;
    }
    const last = changes.at(-1)!.revision;
    this.#partialRevision = next > last ? 0 : last;
    if (this.#partialRevision > 0) this.#heldAt = this.#delivered;
    return { kind: 'changes', changes: withClockSteps(changes, this.#host.clockSteps), isWhole: next > last };
  }
}

function withClockSteps(changes: readonly Change[], clockSteps: ClockSteps): readonly Change[] {
  if (clockSteps.length === 0) return changes;
  const copies = convertedParts.getOrInsertComputed(changes, () => new Map());
  return copies.getOrInsertComputed(clockSteps, () =>
    changes.some(({ revision }) => needsConversion(clockSteps, revision))
      ? changes.map((change) => ({ ...change, clockSteps }))
      : changes,
  );
}
