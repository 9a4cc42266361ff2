import type { Worker } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import { WORD_REQUESTS, WORD_READER_STOP } from '../../storage/engine/block-reader/shared-slots.ts';
import type { BlockReaderJob, BlockReaderThread } from '../../ports/block-reader-thread.ts';
import { descriptorLimit } from '../disk/descriptor-reserve.ts';
import { ThreadStarter } from './thread-starter.ts';

export const BLOCK_READER_THREADS: ThreadStarter = new ThreadStarter('block-reader');
/** Under a low limit, the thread's open files would otherwise cause a shortage of descriptors that never ends. */
const DESCRIPTOR_SHARE = 1 / 64;

/** The block reader as a worker thread; see workers/block-reader.ts. */
export class NodeBlockReaderThread implements BlockReaderThread {
  onProgress: () => void = () => undefined;
  onEnd: () => void = () => undefined;
  readonly #onFailure: (error: unknown) => void;
  /** The limit is read here, because the thread may start while the node serves requests. */
  readonly #maxOpenFiles = Math.ceil(DESCRIPTOR_SHARE * descriptorLimit());
  #words = new Int32Array(new SharedArrayBuffer(0));
  #worker: Worker | null = null;
  #exited: Promise<void> = Promise.resolve();

  /** `onFailure` is called if the thread dies or cannot start. The main thread then reads blocks through `Disk`. */
  constructor(onFailure: (error: unknown) => void = () => undefined) {
    this.#onFailure = onFailure;
  }

  start(job: BlockReaderJob): void {
    assert(this.#worker === null, 'a block reader is started once');
    this.#words = new Int32Array(job.slots);
    try {
      this.#adopt(BLOCK_READER_THREADS.start({ ...job, maxOpenFiles: this.#maxOpenFiles }));
    } catch (error) {
      this.#onFailure(error);
      this.onEnd();
    }
  }

  #adopt(worker: Worker): void {
    this.#worker = worker;
    worker.on('message', () => this.onProgress());
    // The `exit` event follows.
    worker.on('error', this.#onFailure);
    this.#exited = new Promise((resolve) => {
      worker.on('exit', () => {
        this.onEnd();
        resolve();
      });
    });
    // If the node's start fails later, nobody stops this thread, and it must not keep the process
    // alive. `unref` comes last, because adding a listener would undo it.
    worker.unref();
  }

  wake(): void {
    Atomics.notify(this.#words, WORD_REQUESTS);
  }

  hold(needed: boolean): void {
    if (needed) this.#worker?.ref();
    else this.#worker?.unref();
  }

  async stop(): Promise<void> {
    if (this.#worker === null) return;
    Atomics.store(this.#words, WORD_READER_STOP, 1);
    // `terminate` also ends a thread that sleeps. The thread has no state to lose.
    this.#worker.ref();
    await this.#worker.terminate();
    await this.#exited;
  }
}
