import type { Worker } from 'node:worker_threads';
import { readThreadCode, type ThreadFactory } from './thread-code.ts';

/**
 * Starts threads that get their job as their first message. On a busy machine a thread loads for hundreds of
 * milliseconds, so a node that is about to reopen preloads the threads of its successor.
 */
export class ThreadStarter {
  readonly #create: ThreadFactory;
  #preloaded: Worker | null = null;

  constructor(name: string) {
    this.#create = readThreadCode(name);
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
