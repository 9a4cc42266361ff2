import type { Worker } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import { WORD_CALLS, WORD_STOP } from '../../storage/log/shared-area.ts';
import { DiskError } from '../../ports/disk.ts';
import type { LogThreadMessage, LogWriter, LogWriterJob } from '../../ports/log-writer.ts';
import { ThreadStarter } from './thread-starter.ts';

export const LOG_THREADS: ThreadStarter = new ThreadStarter('log-thread');

/**
 * The log's writer on a thread of its own. The thread sleeps in `Atomics.wait`. It reports progress
 * by a message, and sends no second one until the main thread has looked. With a synced write in between,
 * neither `Atomics.waitAsync` nor spinning before the sleep was faster than a message.
 */
export class LogThreadWriter implements LogWriter {
  onProgress: () => void = () => undefined;
  onFailure: (error: Error) => void = () => undefined;
  #worker: Worker | null = null;
  #words = new Int32Array(new SharedArrayBuffer(0));
  #isOver = false;
  #exited: Promise<void> = Promise.resolve();

  start(job: LogWriterJob): void {
    assert(this.#worker === null, 'a log writer is started once');
    this.#words = new Int32Array(job.control);
    const worker = LOG_THREADS.start(job);
    this.#worker = worker;
    worker.on('message', (message: LogThreadMessage) => this.#receive(message));
    worker.on('error', (error: Error) => this.#fail(error));
    this.#exited = new Promise((resolve) => {
      worker.on('exit', (code) => {
        this.#fail(new Error(`the thread that writes the write-ahead log ended unexpectedly, exit code ${code}`));
        resolve();
      });
    });
  }

  wake(): void {
    Atomics.add(this.#words, WORD_CALLS, 1);
    Atomics.notify(this.#words, WORD_CALLS);
  }

  async stop(): Promise<void> {
    if (this.#worker === null) return;
    this.#isOver = true;
    Atomics.store(this.#words, WORD_STOP, 1);
    this.wake();
    await this.#exited;
  }

  #receive(message: LogThreadMessage): void {
    if (message === null) this.onProgress();
    else if (message.type === 'stopped') this.#isOver = true;
    else {
      const cause = new Error(message.text);
      this.#fail(message.code === '' ? cause : new DiskError(message.code, 'write log', message.path, cause));
    }
  }

  #fail(error: Error): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.onFailure(error);
  }
}
