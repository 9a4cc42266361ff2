import type { BlockReaderThread } from '../../src/ports/block-reader-thread.ts';
import type { Clock } from '../../src/ports/clock.ts';
import type { SyncDisk } from '../../src/ports/disk.ts';
import { ReadLoop, type ReadLoopJob } from '../../src/storage/engine/block-reader/read-loop.ts';
import { SharedSlots, WORD_ASLEEP } from '../../src/storage/engine/block-reader/shared-slots.ts';

const READ_MS = 0.02;

/** The block reader's thread, simulated by timers. It runs the real read loop, one request for each timer. */
export class SimBlockReader implements BlockReaderThread {
  onProgress: () => void = () => undefined;
  onEnd: () => void = () => undefined;
  readonly #disk: SyncDisk;
  readonly #clock: Clock;
  readonly #delayMs: () => number;
  #loop: ReadLoop | null = null;
  #isBusy = false;

  constructor(disk: SyncDisk, clock: Clock, delayMs: () => number = () => 0) {
    this.#delayMs = delayMs;
    this.#disk = disk;
    this.#clock = clock;
  }

  start(job: ReadLoopJob): void {
    // The thread always counts as asleep, so that each request wakes it.
    Atomics.store(new SharedSlots(job.slots).words, WORD_ASLEEP, 1);
    const notify = (): void => this.#clock.defer(() => this.onProgress());
    this.#loop = new ReadLoop(job, this.#disk, () => 0, notify);
  }

  wake(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#clock.setTimer(READ_MS + this.#delayMs(), () => {
      this.#isBusy = false;
      if (this.#loop?.step() === true) this.wake();
    });
  }

  hold(): void {}

  stop(): Promise<void> {
    this.#loop?.close();
    this.#loop = null;
    this.onEnd();
    return Promise.resolve();
  }
}
