import { Worker } from 'node:worker_threads';
import { SMALL_HEAP } from './worker-heap.js';

/**
 * Starts threads that get their job as their first message. On a busy machine a thread loads for hundreds of
 * milliseconds, so a node that is about to reopen preloads the threads of its successor.
 */
export class ThreadStarter {
  readonly #create: () => Worker;
  #preloaded: Worker | null = null;

  constructor(entry: URL, name: string) {
    this.#create = () => new Worker(entry, { name, resourceLimits: SMALL_HEAP });
  }

  /** The thread does not keep the process alive. If it fails, `start` creates another thread. */
  preload(): void {
    try {
      this.#preloaded ??= this.#create().on('error', () => (this.#preloaded = null));
      this.#preloaded.unref();
    } catch {
      // The process is at its limit of threads.
    }
  }

  start(job: object): Worker {
    const worker = this.#preloaded?.removeAllListeners('error') ?? this.#create();
    this.#preloaded = null;
    worker.ref();
    worker.postMessage(job);
    return worker;
  }
}
