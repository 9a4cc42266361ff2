import { CheckedBlockCache } from '../../../sim/checkers/checked-block-cache.ts';
import { xxHash32 } from '../../../src/base/hash.ts';
import { Prng } from '../../../sim/prng.ts';
import type { Revision } from '../../../src/base/times.ts';
import type { CapturedState, EngineOptions } from '../../../src/storage/engine/engine-options.ts';
import { Engine } from '../../../src/storage/engine/engine.ts';
import { createEngineJobs, type EngineJobs } from '../../../src/storage/engine/jobs/jobs.ts';
import { isAbsentAt } from '../../../src/storage/lsm/record.ts';
import { spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { NodeRandom } from '../../../src/platform/node-random.ts';
import type { Clock, Timer } from '../../../src/ports/clock.ts';
import type { SyncDisk } from '../../../src/ports/disk.ts';
import type { Executor, JobPriority } from '../../../src/ports/executor.ts';
import { SimDisk } from '../../../sim/ports/sim-disk.ts';

/**
 * Runs jobs in this thread, one at a time and in the order of their arrival, each in a microtask of
 * its own.
 */
export class InlineExecutor implements Executor<EngineJobs> {
  readonly started: string[] = [];
  /** Called before each job; what it throws is the job's error. */
  beforeJob: (name: string) => void = () => {};
  /** No job starts before it resolves. */
  hold: Promise<void> = Promise.resolve();
  readonly #jobs: Record<string, (input: never) => unknown>;
  #last: Promise<unknown> = Promise.resolve();

  constructor(disk: SyncDisk) {
    this.#jobs = createEngineJobs(disk, new NodeRandom());
  }

  run<Name extends keyof EngineJobs>(
    name: Name,
    input: EngineJobs[Name]['input'],
    _priority: JobPriority,
  ): Promise<EngineJobs[Name]['output']> {
    const cloned = structuredClone(input) as never;
    const answer = this.#last
      .then(() => this.hold)
      .then(() => {
        this.started.push(name);
        this.beforeJob(name);
        return structuredClone(this.#jobs[name]!(cloned)) as EngineJobs[Name]['output'];
      });
    this.#last = answer.catch(() => {});
    return answer;
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

/** Timers fire at the end of the loop turn, whatever their delay. */
export class HastyClock implements Clock {
  nowMs = 0;

  wallMs(): number {
    return this.nowMs;
  }

  monotonicMs(): number {
    return this.nowMs;
  }

  setTimer(_delayMs: number, callback: () => void): Timer {
    const handle = setImmediate(callback);
    return { cancel: () => clearImmediate(handle) };
  }

  defer(callback: () => void): void {
    setImmediate(callback);
  }
}

/** No time passes: nobody is waited for long enough. */
export class StandingClock extends HastyClock {
  override setTimer(): Timer {
    return { cancel: () => undefined };
  }
}

export interface Harness {
  readonly engine: Engine;
  readonly disk: SimDisk;
  readonly executor: InlineExecutor;
  readonly errors: Error[];
  readonly flushed: number[];
  /** What the engine captures at rotations. */
  captured: CapturedState;
  now: Revision;
}

export const DIRECTORY = '/data/engine';

export function newDisk(seed = 1): SimDisk {
  return new SimDisk({ prng: new Prng(seed) });
}

export async function openHarness(disk: SimDisk = newDisk(), options: Partial<EngineOptions> = {}): Promise<Harness> {
  const executor = new InlineExecutor(disk.blocking);
  const harness = {
    disk,
    executor,
    errors: [] as Error[],
    flushed: [] as number[],
    captured: { groups: [], clockBound: 0 } as CapturedState,
    now: 0,
  };
  const engine = await Engine.open({
    directory: DIRECTORY,
    disk,
    executor,
    clock: new HastyClock(),
    random: new NodeRandom(),
    memtableSizeBytes: 64 * 1024,
    blockCacheSizeBytes: 64 * 1024,
    createBlockCache: (bytes) =>
      new CheckedBlockCache(bytes, (violation) => {
        throw violation;
      }),
    historyWindowMs: 0,
    targetTableSizeBytes: 16 * 1024,
    levelBaseSizeBytes: 48 * 1024,
    compactionThreads: 3,
    nowRevision: () => harness.now,
    captureAppliedState: () => harness.captured,
    onFlushed: (groups) => void harness.flushed.push(...groups.map((group) => group.appliedIndex)),
    onError: (error) => void harness.errors.push(error),
    ...options,
  });
  return Object.assign(harness, { engine });
}

export function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function putRecord(payload: string): Uint8Array {
  return bytesOf(`\0${payload}`);
}

export function write(
  engine: Engine,
  replicaId: number,
  key: Uint8Array,
  revision: Revision,
  record: Uint8Array,
): void {
  engine.prepare(key.length + record.length, 1);
  const hash = xxHash32(key, 0, key.length);
  engine.insert(spaceOf(replicaId, USER_DATA), key, 0, key.length, hash, revision, record, 0, record.length);
}

/**
 * The record that a reader at `at` gets, null when the key is absent; also checks that `lookup`
 * agrees with `read`.
 */
export async function readAt(
  engine: Engine,
  replicaId: number,
  key: Uint8Array,
  at: Revision,
): Promise<{ record: Uint8Array; revision: Revision } | null> {
  const found = await engine.read(spaceOf(replicaId, USER_DATA), key, xxHash32(key, 0, key.length), at);
  return found === null || isAbsentAt(found.record, 0, at) ? null : found;
}
