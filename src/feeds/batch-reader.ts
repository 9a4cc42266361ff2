import { errorOrThrow, type CairnError } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import type { Clock } from '../ports/clock.js';
import { Slice } from '../ports/slice.js';
import type { Watch } from '../watch/watch.js';
import type { WatchOptions } from '../watch/watches.js';
import { Batches, type Batch } from './batches.js';
import type { Position } from './checkpoints.js';
import { rangeOf, type Feed } from './definition.js';
import type { FeedTuning } from './tuning.js';

export interface BatchReaderOptions {
  /** Opens a watch as the feed's user. */
  readonly openWatch: (feed: Feed, options: WatchOptions) => Promise<Watch>;
  readonly clock: Clock;
  readonly tuning: FeedTuning;
}

/** The first state is read in steps of this size. */
const STATE_ITEMS = 1000;
const STATE_BYTES = 128 << 10;

/**
 * Reads the batches of a feed from a position on. It runs ahead of its caller, so the next batch is
 * built while one is under way. When a full batch waits, it reads no further: the history is the
 * queue of a slow sink.
 */
export class BatchReader {
  readonly #options: BatchReaderOptions;
  readonly #feed: Feed;
  readonly #batches: Batches;
  readonly #slice: Slice;
  #watch: Watch | null = null;
  /** What has ended the watch. The caller gets it after the batches that are complete. */
  #error: CairnError | null = null;
  #isClosed = false;
  /** Before this time, only a full batch is handed out. */
  #shortMs = -Infinity;
  #wakeCaller: (() => void) | null = null;
  #wakeReader: (() => void) | null = null;

  constructor(options: BatchReaderOptions, feed: Feed, position: Position) {
    this.#options = options;
    this.#feed = feed;
    this.#batches = new Batches(feed, position, options.tuning.maxRevisionBytes);
    this.#slice = new Slice(options.clock);
    void this.#read(position);
  }

  /** Resolves with null after `close`. Rejects with the error of the watch. */
  async next(): Promise<Batch | null> {
    const { clock, tuning } = this.#options;
    while (!this.#isClosed) {
      const batch = this.#batches.take(this.#error !== null || clock.monotonicMs() >= this.#shortMs);
      if (batch !== null) {
        if (batch.body !== null && this.#feed.sink.type === 'files')
          this.#shortMs = clock.monotonicMs() + tuning.fileMs;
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
      const watch = (this.#watch = await this.#options.openWatch(this.#feed, watchOptions(this.#feed, position)));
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
      await this.#handOver();
    }
    this.#batches.endState();
    await this.#handOver();
  }

  async #readChanges(watch: Watch): Promise<void> {
    while (!this.#isClosed) {
      const event = await watch.next();
      if (event === null) return;
      if (event.kind === 'changes') for (const change of event.changes) this.#batches.add(change);
      this.#batches.reach(watch.deliveredRevision);
      await this.#handOver();
    }
  }

  async #handOver(): Promise<void> {
    this.#wakeCaller?.();
    while (this.#batches.waiting > 0 && !this.#isClosed) {
      await new Promise<void>((resolve) => (this.#wakeReader = resolve));
    }
    // Changes in memory come without a wait, and a large batch takes many lists of them.
    if (this.#slice.isOver) await this.#slice.turn();
  }
}

function watchOptions(feed: Feed, { revision, stateFrom }: Position): WatchOptions {
  const isResumed = stateFrom !== null && stateFrom !== '';
  return {
    ranges: [rangeOf(feed)],
    since: revision,
    withState: stateFrom !== null && !(isResumed && bugPlanted('feed-state-not-resumed')),
    withPrevious: feed.prev,
    consumer: `feed ${feed.name}`,
    isPrompt: true,
    ...(isResumed && { stateFrom: Buffer.from(stateFrom, 'hex') }),
    ...(feed.filter !== null && { filter: feed.filter }),
  };
}
