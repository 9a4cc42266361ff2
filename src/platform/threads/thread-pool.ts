import { parentPort, type Worker } from 'node:worker_threads';
import { assert } from '../../base/assert.js';
import type { JobAnswer } from './job-errors.js';

interface Task {
  readonly name: string;
  readonly input: unknown;
}

interface Job {
  readonly task: Task;
  readonly resolve: (answer: JobAnswer) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Runs jobs in their order, one at a time on each thread. A thread starts when a job finds no idle one. If the thread
 * dies or cannot start, only that job is rejected, and the next job starts another thread.
 */
export class ThreadPool {
  readonly #createThread: () => Worker;
  readonly #maxThreads: number;
  /** Each thread, with the job that it runs. */
  readonly #threads = new Map<Worker, Job | null>();
  readonly #waiting: Job[] = [];
  #isClosed = false;

  constructor(createThread: () => Worker, maxThreads: number) {
    this.#createThread = createThread;
    this.#maxThreads = maxThreads;
  }

  run(name: string, input: unknown): Promise<JobAnswer> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ task: { name, input }, resolve, reject });
      this.#dispatch();
    });
  }

  /** Running jobs finish; waiting jobs are rejected. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const { reject } of this.#waiting.splice(0)) reject(new Error('the pool is closed'));
    const exits = [...this.#threads.keys()].map((thread) => new Promise((resolve) => thread.once('exit', resolve)));
    for (const [thread, job] of this.#threads) if (job === null) void thread.terminate();
    await Promise.all(exits);
  }

  #dispatch(): void {
    while (this.#waiting.length > 0) {
      const idle = [...this.#threads.keys()].find((thread) => this.#threads.get(thread) === null);
      if (idle === undefined && this.#threads.size === this.#maxThreads) return;
      const job = this.#waiting.shift()!;
      try {
        const thread = idle ?? this.#start();
        thread.postMessage(job.task);
        thread.ref();
        this.#threads.set(thread, job);
      } catch (error) {
        job.reject(error);
      }
    }
  }

  #start(): Worker {
    const thread = this.#createThread();
    thread.on('message', (answer: JobAnswer) => this.#finish(thread, answer));
    thread.on('error', (error) => this.#remove(thread, error));
    thread.on('exit', (code) => this.#remove(thread, new Error(`exit code ${code}`)));
    // Only a thread with a job keeps the process alive.
    thread.unref();
    this.#threads.set(thread, null);
    return thread;
  }

  #finish(thread: Worker, answer: JobAnswer): void {
    // The last answer of a thread may arrive after its error.
    if (!this.#threads.has(thread)) return;
    this.#threads.get(thread)?.resolve(answer);
    this.#threads.set(thread, null);
    thread.unref();
    if (this.#isClosed) void thread.terminate();
    else this.#dispatch();
  }

  #remove(thread: Worker, error: unknown): void {
    this.#threads.get(thread)?.reject(error);
    this.#threads.delete(thread);
    this.#dispatch();
  }
}

type JobHandler = (task: { readonly input: never }) => JobAnswer | Promise<JobAnswer>;

/** The thread's side of a pool. A handler returns its errors in its answer; one that throws ends the thread. */
export function serveJobs(handlers: Readonly<Record<string, JobHandler>>): void {
  const port = parentPort;
  assert(port !== null, 'jobs are served in a worker thread');
  const serve = async ({ name, input }: Task): Promise<void> =>
    port.postMessage(await handlers[name]!({ input: input as never }));
  port.on('message', (task: Task) => void serve(task));
}
