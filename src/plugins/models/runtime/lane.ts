// Nothing can interrupt a model from inside its thread. So a lane runs its jobs in a worker thread,
// watches a counter in shared memory, and ends the thread when one job takes too long. The other
// jobs go to a new thread: a run changes nothing, so it is safe to repeat.

import { Worker } from 'node:worker_threads';
import { packageFile } from '../../../base/package-file.ts';
import { Refusal } from '../refusal.ts';
import type {
  Answer,
  Batch,
  FromThread,
  NamedTensors,
  Signature,
  Task,
  ThreadData,
  InferenceRequest,
} from './messages.ts';

export const MAX_LOADED_MODELS = 8;
/** The lane looks at the counter this often within one time limit. */
const CHECKS_PER_LIMIT = 10;
/**
 * A lane is behind when a job has waited this long. It then drops the jobs of callers who have gone,
 * and sends only a few at a time, because it can't take a sent job back. Without that, more calls
 * than it can run would make its queue grow without end.
 */
const BEHIND_MS = 1000;
const MAX_JOBS_WHILE_BEHIND = 8;

export interface ModelFile {
  /** No two files have the same id. */
  readonly id: string;
  readonly bytes: Uint8Array;
}

export interface Job {
  readonly file: ModelFile;
  /** Null asks for the signature of the file. */
  readonly run: InferenceRequest | null;
  readonly caller: { readonly signal: AbortSignal };
  /** By `performance.now`. */
  readonly madeAtMs: number;
  readonly resolve: (result: Signature | NamedTensors) => void;
  readonly reject: (error: unknown) => void;
}

export interface LaneOptions {
  readonly limitMs: number;
  /** Receives the job that exceeded the time limit. The lane has already removed that job. */
  readonly onOverrun: (job: Job) => void;
  /** A lane with this option sends one job at a time, and ends its thread after this time without a job. */
  readonly idleMs?: number;
}

interface Thread extends ThreadData {
  readonly worker: Worker;
  /** The ids of the thread's loaded models, least recently used first. */
  readonly loaded: Set<string>;
  readonly ready: Promise<void>;
  isReady: boolean;
  /** It counts answers, and wraps around as `begun` does. */
  answered: number;
}

export class Lane {
  readonly #options: LaneOptions;
  #waiting: Job[] = [];
  #sent: Job[] = [];
  #thread: Thread | null = null;
  #isSendPlanned = false;
  #watch: NodeJS.Timeout | undefined;
  #idle: NodeJS.Timeout | undefined;

  constructor(options: LaneOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#waiting.length + this.#sent.length;
  }

  /** Rejects if the runtime does not load. */
  start(): Promise<void> {
    return (this.#thread ??= this.#newThread()).ready;
  }

  add(job: Job): void {
    this.#waiting.push(job);
    this.#planSend();
  }

  /** Removes the matching jobs that have not been sent to the thread yet. */
  take(isWanted: (job: Job) => boolean): Job[] {
    const taken = this.#waiting.filter(isWanted);
    this.#waiting = this.#waiting.filter((job) => !isWanted(job));
    return taken;
  }

  /** Ends the thread and rejects all jobs. */
  stop(reason: unknown): void {
    this.#endThread();
    for (const job of this.#waiting.splice(0)) job.reject(reason);
  }

  /** All jobs of one loop turn share a message. */
  #planSend(): void {
    if (this.#isSendPlanned || this.#sent.length > 0) return;
    this.#isSendPlanned = true;
    setImmediate(() => {
      this.#isSendPlanned = false;
      this.#send();
    });
  }

  #send(): void {
    const isSlow = this.#options.idleMs !== undefined;
    // A caller's signal is made on first use, so a lane that keeps up does not look at it.
    const isBehind = performance.now() - (this.#waiting[0]?.madeAtMs ?? Infinity) > BEHIND_MS;
    if (isSlow || isBehind) this.dropAbandoned();
    if (this.#sent.length > 0 || this.#waiting.length === 0) return;
    const thread = (this.#thread ??= this.#newThread());
    if (!thread.isReady) return;
    this.#sent = this.#waiting.splice(0, isSlow ? 1 : isBehind ? MAX_JOBS_WHILE_BEHIND : Infinity);
    thread.worker.postMessage(batchOf(this.#sent, thread.loaded));
    this.#watch ??= this.#newWatch(thread);
  }

  /** Rejects the waiting jobs whose callers have gone. */
  dropAbandoned(): void {
    for (const job of this.take(({ caller }) => caller.signal.aborted)) job.reject(job.caller.signal.reason);
  }

  #newThread(): Thread {
    const workerData: ThreadData = { begun: new Int32Array(new SharedArrayBuffer(4)) };
    const worker = new Worker(packageFile('dist/src/plugins/models/runtime/thread.js'), { workerData });
    const ready = new Promise<void>((resolve, reject) => worker.once('message', () => resolve()).once('error', reject));
    // Only `start` waits for it. Jobs get the same error from `#onCrash`.
    ready.catch(() => {});
    const thread: Thread = { ...workerData, worker, loaded: new Set(), ready, isReady: false, answered: 0 };
    worker.on('message', (message: FromThread) => {
      if (message === 'ready') thread.isReady = true;
      else for (const answer of message) if (this.#thread === thread) this.#onAnswer(thread, answer);
      this.#send();
    });
    worker.on('error', (error: Error) => {
      if (this.#thread === thread) this.#onCrash(thread, error);
    });
    return thread;
  }

  #onAnswer(thread: Thread, answer: Answer): void {
    const job = this.#sent.shift()!;
    thread.answered = (thread.answered + 1) | 0;
    if ('result' in answer) return job.resolve(answer.result);
    const { code, message, isFatal } = answer.failure;
    job.reject(new Refusal(code, message));
    if (isFatal) this.#endThread();
  }

  #onCrash(thread: Thread, error: Error): void {
    if (!thread.isReady) return this.stop(error);
    this.#takeRunning(thread)?.reject(new Refusal('model_failed', `the ONNX runtime has ended: ${error.message}`));
    this.#endThread();
  }

  /** It counts checks instead of reading a clock, so that a pause of the whole process is not held against a model. */
  #newWatch(thread: Thread): NodeJS.Timeout {
    let [seen, checks] = [Atomics.load(thread.begun, 0), 0];
    clearTimeout(this.#idle);
    return setInterval(() => {
      if (this.#sent.length === 0) return this.#onIdle();
      const begun = Atomics.load(thread.begun, 0);
      checks = begun === seen ? checks + 1 : 0;
      seen = begun;
      const job = checks < CHECKS_PER_LIMIT ? undefined : this.#takeRunning(thread);
      if (job === undefined) return;
      this.#endThread();
      this.#options.onOverrun(job);
    }, this.#options.limitMs / CHECKS_PER_LIMIT);
  }

  #onIdle(): void {
    clearInterval(this.#watch);
    this.#watch = undefined;
    const { idleMs } = this.#options;
    if (idleMs !== undefined) this.#idle = setTimeout(() => this.#endThread(), idleMs);
  }

  #takeRunning({ begun, answered }: Thread): Job | undefined {
    const position = ((Atomics.load(begun, 0) - answered) | 0) - 1;
    return position < 0 ? undefined : this.#sent.splice(position, 1)[0];
  }

  #endThread(): void {
    clearInterval(this.#watch);
    clearTimeout(this.#idle);
    this.#watch = undefined;
    void this.#thread?.worker.terminate();
    this.#thread = null;
    this.#waiting = [...this.#sent.splice(0), ...this.#waiting];
    this.#planSend();
  }
}

/** Updates `loaded` to what the thread has after the batch. */
function batchOf(jobs: readonly Job[], loaded: Set<string>): Batch {
  const tasks = jobs.map(({ file, run }): Task => {
    if (run === null) return { type: 'inspect', file: file.bytes };
    const isLoaded = loaded.delete(file.id);
    loaded.add(file.id);
    return { type: 'run', model: file.id, file: isLoaded ? null : file.bytes, ...run };
  });
  const release = loaded.size > MAX_LOADED_MODELS ? [...loaded].slice(0, -MAX_LOADED_MODELS) : [];
  for (const id of release) loaded.delete(id);
  return { tasks, release };
}
