// The delivery loop of the backup and of each feed.
//
// A destination must get every change in order, although both the watch and the destination can fail at any time.
// So the loop delivers one batch at a time, and retries that batch until it succeeds. If reading fails, the loop
// opens a new source at the checkpoint. Each consumer supplies its own batch format and retry policy.

import type { Clock } from '../../ports/clock.ts';

export interface BatchSource<Batch> {
  /** Waits for the next batch. Resolves with null after `close`. */
  next(): Promise<Batch | null>;
  close(): void;
}

export interface DeliverySteps<Batch> {
  /** Starts to read the changes above the consumer's current checkpoint. */
  open(): BatchSource<Batch>;
  /** Makes one attempt to deliver the batch, and advances the checkpoint if the attempt succeeds. */
  deliver(batch: Batch): Promise<void>;
  /**
   * Returns the delay before the next attempt, in milliseconds. `batch` is null if reading has failed.
   * To give up, call `stop`, or throw an error for `run` to reject with.
   */
  onFailure(error: unknown, batch: Batch | null): number;
}

export class ConsumerRun<Batch> {
  readonly #clock: Clock;
  readonly #steps: DeliverySteps<Batch>;
  #source: BatchSource<Batch> | null = null;
  #pending: Batch | null = null;
  #isStopped = false;
  #endDelay: (() => void) | null = null;

  constructor(clock: Clock, steps: DeliverySteps<Batch>) {
    this.#clock = clock;
    this.#steps = steps;
  }

  /** The batch that is being delivered or waits for a retry. */
  get pending(): Batch | null {
    return this.#pending;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Resolves after `stop`, when the current attempt has ended. */
  async run(): Promise<void> {
    while (!this.#isStopped) {
      const batch = this.#pending;
      try {
        if (batch === null) {
          this.#source ??= this.#steps.open();
          this.#pending = await this.#source.next();
          if (this.#pending === null) this.closeSource();
        } else {
          await this.#steps.deliver(batch);
          this.#pending = null;
        }
      } catch (error) {
        if (batch === null) this.closeSource();
        const delayMs = this.#steps.onFailure(error, batch);
        if (!this.#isStopped && this.#pending === batch) await this.#delay(delayMs);
      }
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.closeSource();
    this.#endDelay?.();
  }

  /** Stops retrying the pending batch. The caller must advance the checkpoint past that batch. */
  skip(): void {
    this.#pending = null;
    this.#endDelay?.();
  }

  /** Releases the watch. The loop opens a new source when it needs the next batch. */
  closeSource(): void {
    this.#source?.close();
    this.#source = null;
  }

  #delay(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(delayMs, resolve);
      this.#endDelay = () => {
        timer.cancel();
        resolve();
      };
    });
  }
}
