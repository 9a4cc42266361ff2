import { CairnError } from '../../base/errors.js';
import { ALL_KEYS } from '../../base/key-ranges.js';
import type { Revision } from '../../base/times.js';
import { sleep } from '../../ports/backoff.js';
import type { Clock } from '../../ports/clock.js';
import type { Change } from './change.js';
import type { Watch } from './watch.js';
import type { Watches } from './watches.js';

/** The destination of a consumer. It collects changes into a batch, and stores the batch. */
export interface ChangeSink {
  /** A batch is committed when it reaches this size or age. */
  readonly maxBatchBytes: number;
  readonly maxBatchMs: number;
  /** While nothing changes, an empty batch advances the checkpoint at this interval. */
  readonly idleBatchMs: number;
  readonly retryMs: number;
  /** The size of the batch. It is 0 only for an empty one. */
  bytes(): number;
  add(change: Change): void;
  clear(): void;
  /**
   * Stores the batch durably. It has all changes above `from` up to `to`, and no others. After a
   * rejection the call is repeated with the same batch.
   */
  commit(from: Revision, to: Revision): Promise<void>;
  /** Reports a failure of the watch or of `commit`, which is retried. */
  onError(error: Error): void;
}

export interface ConsumerRunOptions {
  readonly name: string;
  readonly watches: Pick<Watches, 'open'>;
  readonly clock: Clock;
  readonly sink: ChangeSink;
}

/**
 * The first batch of a watch starts with this share of its age, as its changes have waited already.
 */
const WAITED_SHARE = 0.8;

/** Delivers all changes above a checkpoint to a sink, in batches of whole revisions. */
export class ConsumerRun {
  /** The sink has stored all changes up to this revision. */
  checkpoint: Revision;
  /** Nothing has changed between `checkpoint` and this revision. */
  seenUpTo: Revision;
  /** When the watch last advanced. */
  advancedMs: number;
  readonly #options: ConsumerRunOptions;
  #watch: Watch | null = null;
  #isStopped = false;

  constructor(options: ConsumerRunOptions, checkpoint: Revision) {
    this.#options = options;
    this.checkpoint = this.seenUpTo = checkpoint;
    this.advancedMs = options.clock.monotonicMs();
  }

  /** Runs until `stop`. Rejects with `history_gone` if no node has the next changes any more. */
  async run(): Promise<void> {
    const { name, watches, clock, sink } = this.#options;
    const options = { ranges: [ALL_KEYS], withState: false, withPrevious: false, consumer: name };
    while (!this.#isStopped) {
      try {
        this.#watch = await watches.open({ ...options, since: this.checkpoint });
        await this.#follow(this.#watch);
      } catch (error) {
        if (!(error instanceof CairnError) || error.code === 'history_gone') throw error;
        sink.onError(error);
        await sleep(clock, sink.retryMs);
      } finally {
        this.#watch?.close();
      }
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#watch?.close();
  }

  async #follow(watch: Watch): Promise<void> {
    const { clock, sink } = this.#options;
    sink.clear();
    let batchMs = clock.monotonicMs() - WAITED_SHARE * sink.maxBatchMs;
    let last = 0;
    let delivered = this.seenUpTo;
    while (!this.#isStopped) {
      const event = await watch.next();
      if (event === null) return;
      if (watch.deliveredRevision > delivered)
        [delivered, this.advancedMs] = [watch.deliveredRevision, clock.monotonicMs()];
      if (event.kind === 'changes') {
        for (const change of event.changes) sink.add(change);
        last = event.changes.at(-1)!.revision;
      }
      const bytes = sink.bytes();
      if (bytes === 0) this.seenUpTo = Math.max(this.seenUpTo, watch.deliveredRevision);
      const maxAgeMs = bytes === 0 ? sink.idleBatchMs : sink.maxBatchMs;
      const isDue = bytes >= sink.maxBatchBytes || clock.monotonicMs() - batchMs >= maxAgeMs;
      // More changes of the last revision may follow.
      const isWhole = watch.deliveredRevision >= last;
      if (!isDue || !isWhole) continue;
      await this.#commit(watch.deliveredRevision);
      batchMs = clock.monotonicMs();
    }
  }

  async #commit(to: Revision): Promise<void> {
    const { clock, sink } = this.#options;
    while (to > this.checkpoint && !this.#isStopped) {
      try {
        await sink.commit(this.checkpoint, to);
      } catch (error) {
        sink.onError(error as Error);
        await sleep(clock, sink.retryMs);
        continue;
      }
      sink.clear();
      this.checkpoint = to;
      this.seenUpTo = Math.max(this.seenUpTo, to);
    }
  }
}
