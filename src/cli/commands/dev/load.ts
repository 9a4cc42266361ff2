import { build, type Histogram } from 'hdr-histogram-js';
import { setTimeout as after } from 'node:timers/promises';
import { messageOf } from '../../exit-code.ts';
import type { LoadTarget } from './load-targets.ts';

export interface LoadPlan {
  readonly op: 'get' | 'put' | 'mixed';
  readonly pipeline: number;
  readonly seconds: number;
  /** Requests a second over all connections, or 0 for a closed loop. */
  readonly rate: number;
  readonly keys: number;
  readonly value: Uint8Array;
  keyOf(i: number): string;
}

export interface LoadResult {
  readonly requests: number;
  readonly seconds: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
  readonly errors: number;
  readonly firstError: string;
}

/** How often an open loop sends the requests that are due. */
const TICK_MS = 1;
/** With this many requests under way, an open loop counts further ones as errors. */
const MAX_OUTSTANDING = 100_000;

class Load {
  readonly #plan: LoadPlan;
  readonly #targets: readonly LoadTarget[];
  readonly #micros: Histogram = build({ highestTrackableValue: 600_000_000, numberOfSignificantValueDigits: 3 });
  #started = 0;
  #errors = 0;
  #firstError = '';

  constructor(plan: LoadPlan, targets: readonly LoadTarget[]) {
    this.#plan = plan;
    this.#targets = targets;
  }

  async closedLoop(endMs: number): Promise<void> {
    const worker = async (target: LoadTarget): Promise<void> => {
      do await this.#one(target, performance.now());
      while (performance.now() < endMs);
    };
    await Promise.all(
      this.#targets.flatMap((target) => Array.from({ length: this.#plan.pipeline }, () => worker(target))),
    );
  }

  /** Latency counts from the time at which a request was due, so that it shows each stall. */
  async openLoop(startMs: number, endMs: number): Promise<void> {
    const periodMs = 1000 / this.#plan.rate;
    const running = new Set<Promise<void>>();
    for (let due = startMs; due < endMs;) {
      const nowMs = performance.now();
      for (; due <= nowMs && due < endMs; due += periodMs) {
        if (running.size >= MAX_OUTSTANDING) {
          this.#fail(
            new Error(
              `the node cannot keep up: more than ${MAX_OUTSTANDING} requests are waiting for a response; lower --rate`,
            ),
          );
          continue;
        }
        const request: Promise<void> = this.#one(this.#targets[this.#started % this.#targets.length]!, due).finally(
          () => running.delete(request),
        );
        running.add(request);
      }
      await after(TICK_MS);
    }
    await Promise.all(running);
  }

  result(seconds: number): LoadResult {
    const ms = (percent: number): number => this.#micros.getValueAtPercentile(percent) / 1000;
    const requests = this.#micros.totalCount;
    return {
      requests,
      seconds: Math.round(seconds * 1000) / 1000,
      perSecond: Math.round((requests - this.#errors) / seconds),
      p50Ms: ms(50),
      p99Ms: ms(99),
      p999Ms: ms(99.9),
      maxMs: this.#micros.maxValue / 1000,
      errors: this.#errors,
      firstError: this.#firstError,
    };
  }

  async #one(target: LoadTarget, dueMs: number): Promise<void> {
    const { op, keys, value } = this.#plan;
    const isPut = op === 'put' || (op === 'mixed' && this.#started % 10 === 9);
    // Steps of a large odd number spread the requests over all keys.
    const key = this.#plan.keyOf((this.#started++ * 7_919_993) % keys);
    try {
      await (isPut ? target.put(key, value) : target.get(key));
    } catch (error) {
      this.#fail(error);
    }
    this.#micros.recordValue(Math.max(1, Math.round((performance.now() - dueMs) * 1000)));
  }

  #fail(error: unknown): void {
    this.#errors++;
    if (this.#firstError === '') this.#firstError = messageOf(error);
  }
}

/** Calls `onSecond` once a second with the seconds since the start. */
export async function runLoad(
  plan: LoadPlan,
  targets: readonly LoadTarget[],
  onSecond: (seconds: number) => void,
): Promise<LoadResult> {
  const load = new Load(plan, targets);
  const startMs = performance.now();
  const ticker = setInterval(() => onSecond(Math.floor((performance.now() - startMs) / 1000)), 1000);
  try {
    const endMs = startMs + plan.seconds * 1000;
    await (plan.rate > 0 ? load.openLoop(startMs, endMs) : load.closedLoop(endMs));
  } finally {
    clearInterval(ticker);
  }
  return load.result((performance.now() - startMs) / 1000);
}
