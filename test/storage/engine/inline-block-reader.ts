import { ReadLoop, type ReadLoopJob } from '../../../src/storage/engine/block-reader/read-loop.ts';
import { SharedSlots, WORD_ASLEEP } from '../../../src/storage/engine/block-reader/shared-slots.ts';
import type { BlockReaderThread } from '../../../src/ports/block-reader-thread.ts';
import type { SyncDisk } from '../../../src/ports/disk.ts';

/** The reader's loop in this thread: it runs in a microtask after each wake-up. */
export class InlineBlockReader implements BlockReaderThread {
  onProgress: () => void = () => {};
  onEnd: () => void = () => {};
  /** False: requests wait. */
  answers = true;
  answered = 0;
  /** How long each read seems to take. */
  readMs = 0;
  #nowMs = 0;
  readonly #disk: SyncDisk;
  #loop: ReadLoop | null = null;

  constructor(disk: SyncDisk) {
    this.#disk = disk;
  }

  start(job: ReadLoopJob): void {
    // Asleep for ever, so that each request wakes it.
    Atomics.store(new SharedSlots(job.slots).words, WORD_ASLEEP, 1);
    this.#loop = new ReadLoop(
      job,
      this.#disk,
      () => (this.#nowMs += this.readMs),
      () => queueMicrotask(() => this.onProgress()),
    );
  }

  wake(): void {
    queueMicrotask(() => {
      while (this.answers && this.#loop?.step() === true) this.answered++;
    });
  }

  hold(_needed: boolean): void {}

  die(): void {
    this.#loop?.close();
    this.#loop = null;
    this.onEnd();
  }

  stop(): Promise<void> {
    if (this.#loop !== null) this.die();
    return Promise.resolve();
  }
}
