import { prefixRange } from '../../base/key-ranges.ts';
import { errorOrThrow, type CairnError } from '../../base/errors.ts';
import { Slice } from '../../ports/slice.ts';
import type { Change } from '../../database/watch/change.ts';
import type { Watch } from '../../database/watch/watch.ts';
import type { WatchOptions } from '../../database/watch/watches.ts';
import { Batches, type Batch } from './batches.ts';
import type { Position } from './checkpoints.ts';
import type { Feed } from './definition.ts';
import type { FeedsContext } from './context.ts';

/** The initial state is read in steps of this size. */
const STATE_ITEMS = 1000;
const STATE_BYTES = 128 << 10;
/** Limits the full batches that are built ahead to keep the sink busy. One batch is always allowed. */
const MAX_WAITING = 4;
const MAX_WAITING_BYTES = 256 << 10;

/**
 * Reads the batches of a feed from a position on. The reader builds the next batches while one is being sent, and stops
 * when a few batches are waiting. So the backlog of a slow sink stays in the MVCC history instead of in memory.
 */
export class BatchReader {
  readonly #context: FeedsContext;
  readonly #feed: Feed;
  readonly #batches: Batches;
  readonly #slice: Slice;
  readonly #maxWaiting: number;
  readonly #onFull: (body: Uint8Array) => void;
  #watch: Watch | null = null;
  /** The error that ended the watch. The caller gets the complete batches first. */
  #error: CairnError | null = null;
  #isClosed = false;
  /** Before this time, only a full batch is handed out. */
  #partialFromMs = -Infinity;
  #wakeCaller: (() => void) | null = null;
  #wakeReader: (() => void) | null = null;

  /** `onFull` receives the body of each full batch as soon as it is built, so that the sink can prepare the request. */
  constructor(context: FeedsContext, feed: Feed, position: Position, onFull: (body: Uint8Array) => void) {
    this.#onFull = onFull;
    this.#maxWaiting = Math.min(MAX_WAITING, Math.ceil(MAX_WAITING_BYTES / feed.maxBytes));
    this.#context = context;
    this.#feed = feed;
    this.#batches = new Batches(feed, position, context.tuning.maxRevisionBytes);
    this.#slice = new Slice(context.clock);
    void this.#read(position);
  }

  /** Resolves with null after `close`. Rejects with the error of the watch. */
  async next(): Promise<Batch | null> {
    const { clock, tuning } = this.#context;
    while (!this.#isClosed) {
      const batch = this.#batches.take(this.#error !== null || clock.monotonicMs() >= this.#partialFromMs);
      if (batch !== null) {
        if (batch.body !== null && this.#feed.sink.type === 'files')
          this.#partialFromMs = clock.monotonicMs() + tuning.fileMs;
        this.#wakeReader?.();
        return batch;
      }
      if (this.#error !== null) throw this.#error;
      // A watch reports its progress once a second, so a short batch needs no timer.
      await new Promise<void>((resolve) => (this.#wakeCaller = resolve));
    }
    return null;
  }

  close(): void {
    this.#isClosed = true;
    this.#watch?.close();
    this.#wakeCaller?.();
    this.#wakeReader?.();
  }

  async #read(position: Position): Promise<void> {
    try {
      const watch = (this.#watch = await openWatch(this.#context, this.#feed, position));
      if (position.stateFrom !== null) await this.#readState(watch);
      await this.#readChanges(watch);
    } catch (error) {
      this.#error = errorOrThrow(error);
      this.#wakeCaller?.();
    } finally {
      this.#watch?.close();
    }
  }

  async #readState({ state }: Watch): Promise<void> {
    while (state?.done === false && !this.#isClosed) {
      await state.read(STATE_ITEMS, STATE_BYTES, (item) => this.#batches.addItem(item));
      await this.#handOver(true);
    }
    this.#batches.endState();
    await this.#handOver(true);
  }

  async #readChanges(watch: Watch): Promise<void> {
    while (!this.#isClosed) {
      const event = await watch.next();
      if (event === null) return;
      const changes = event.kind === 'changes' ? event.changes : [];
      for (let next = 0; next < changes.length && !this.#isClosed;) {
        next = this.#fill(changes, next);
        if (next < changes.length) await this.#handOver(true);
      }
      this.#batches.reach(watch.deliveredRevision);
      // Changes from memory arrive without I/O. Without yielding, a large batch would block the event loop.
      await this.#handOver(this.#batches.waiting > 0 || this.#slice.isOver);
    }
  }

  /** Adds changes until one more batch is full, and returns the index of the next change. */
  #fill(changes: readonly Change[], from: number): number {
    const batches = this.#batches;
    const { waiting } = batches;
    let next = from;
    while (next < changes.length && batches.waiting === waiting) batches.add(changes[next++]!);
    if (batches.waiting > waiting) this.#onFull(batches.lastFull!.body!);
    return next;
  }

  /** With `yields`, the event loop can send a batch and receive the sink's response before more batches are built. */
  async #handOver(yields: boolean): Promise<void> {
    this.#wakeCaller?.();
    while (this.#batches.waiting >= this.#maxWaiting && !this.#isClosed) {
      await new Promise<void>((resolve) => (this.#wakeReader = resolve));
    }
    if (yields) await this.#slice.turn();
  }
}

/** Opens a watch with the rights of the feed's user. */
function openWatch({ access, service, watches }: FeedsContext, feed: Feed, position: Position): Promise<Watch> {
  const { revision, stateFrom } = position;
  const isResumed = stateFrom !== null && stateFrom !== '';
  const options: WatchOptions = {
    ranges: [prefixRange(feed.prefix)],
    since: revision,
    withState: stateFrom !== null,
    withPrevious: feed.prev,
    consumer: `feed ${feed.name}`,
    isPrompt: true,
    ...(isResumed && { stateFrom: Buffer.from(stateFrom, 'hex') }),
    ...(feed.filter !== null && { filter: feed.filter }),
  };
  if (feed.user === null) return watches.open(options);
  return access.known.ofUser(feed.user).over(service).openWatch(options);
}
