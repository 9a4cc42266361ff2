// A model can run for ever, and the calls of other models must continue. All models begin in the fast lane. One that
// holds it for a second moves to the slow lane, and stays there. Only the slow lane fails a run, at the time limit. So
// an endless model delays the fast models once, however often it is called, and the second thread exists only while
// there is such a model.

import type { PluginLogger } from '../../runtime/types.ts';
import { Refusal } from '../refusal.ts';
import { Lane, type Job, type ModelFile } from './lane.ts';
import type { NamedTensors, Signature, InferenceRequest } from './messages.ts';

const MAX_FAST_RUN_MS = 1000;
/** A plugin may have 256 calls under way, and those that wait for slow models must not take them all. */
const MAX_SLOW_JOBS = 32;
const SLOW_LANE_IDLE_MS = 60_000;

export class Runtime {
  readonly #fast: Lane;
  readonly #slow: Lane;
  readonly #slowFiles = new WeakSet<ModelFile>();
  readonly #log: PluginLogger;

  constructor(timeoutMs: number, log: PluginLogger) {
    this.#log = log;
    this.#fast = new Lane({ limitMs: Math.min(MAX_FAST_RUN_MS, timeoutMs), onOverrun: (job) => this.#demote(job) });
    const message = `the model did not finish within ${timeoutMs} ms (the option timeoutMs)`;
    this.#slow = new Lane({
      limitMs: timeoutMs,
      idleMs: SLOW_LANE_IDLE_MS,
      onOverrun: (job) => job.reject(new Refusal('model_too_slow', message)),
    });
  }

  async start(): Promise<void> {
    try {
      await this.#fast.start();
    } catch (cause) {
      const problem = (cause as Error).message;
      throw new Error(`models need the package onnxruntime-web, which does not load: ${problem}`, { cause });
    }
  }

  /** Loads a file once. Throws `invalid_model`. */
  inspect(file: ModelFile, caller: Job['caller']): Promise<Signature> {
    return this.#submit(file, null, caller) as Promise<Signature>;
  }

  run(file: ModelFile, run: InferenceRequest, caller: Job['caller']): Promise<NamedTensors> {
    return this.#submit(file, run, caller) as Promise<NamedTensors>;
  }

  #submit(file: ModelFile, run: Job['run'], caller: Job['caller']): Promise<Signature | NamedTensors> {
    return new Promise((resolve, reject) => {
      const job = { file, run, caller, madeAtMs: performance.now(), resolve, reject };
      if (this.#slowFiles.has(file)) this.#addSlow(job);
      else this.#fast.add(job);
    });
  }

  #demote(job: Job): void {
    this.#log.warn(
      { model: job.file.id },
      'a model is slow, so it now runs on a separate thread, where it does not delay fast models',
    );
    this.#slowFiles.add(job.file);
    for (const each of [job, ...this.#fast.take(({ file }) => file === job.file)]) this.#addSlow(each);
    // Starting a thread is slow, so the lane restarts now. If the start fails, the next call reports the error.
    this.#fast.start().catch(() => {});
  }

  #addSlow(job: Job): void {
    this.#slow.dropAbandoned();
    if (this.#slow.size < MAX_SLOW_JOBS) return this.#slow.add(job);
    job.reject(new Refusal('model_busy', `${MAX_SLOW_JOBS} runs of slow models are waiting already. Try again later`));
  }
}
