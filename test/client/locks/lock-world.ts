import assert from 'node:assert/strict';
import { Prng } from '../../../sim/prng.ts';
import { UnavailableError } from '../../../src/client/errors.ts';
import type { LockCalls } from '../../../src/client/locks/lock-calls.ts';
import { Locks } from '../../../src/client/locks/locks.ts';
import type { TxnCompare, TxnOperation, TxnRequest, WatchOptions } from '../../../src/client/options.ts';
import type { TxnAnswer, TxnResult, WatchEvent } from '../../../src/client/results.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimRandom } from '../../../sim/ports/sim-random.ts';

interface Stored {
  readonly value: unknown;
  readonly revision: number;
  /** By the clock of the store. */
  readonly expiresAtMs: number;
}

/** What goes wrong between a program and the store. */
interface Faults {
  /** The share of requests that fail. Some of them are executed all the same. */
  readonly lostShare: number;
  /** A watch ends with an error before this share of its events. */
  readonly brokenWatches: number;
  /** Of a request, of its answer and of an event. */
  readonly longestDelayMs: number;
}

const REVISIONS_PER_MS = 4096;
export const NO_FAULTS: Faults = { lostShare: 0, brokenWatches: 0, longestDelayMs: 5 };

/**
 * A store with the few operations that locks need, and programs that use it, in simulated time. Its
 * clock may jump forward, which makes keys expire early.
 */
export class LockWorld {
  readonly prng: Prng;
  readonly scheduler: Scheduler;
  readonly keys = new Map<string, Stored>();
  requests = 0;
  #aheadMs = 0;
  #revision = 0;
  readonly #events: WatchEvent[] = [];
  #wake: (() => void)[] = [];

  constructor(seed: number) {
    this.prng = new Prng(seed);
    this.scheduler = new Scheduler(this.prng);
  }

  program(): Program {
    return new Program(this);
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.run(promise, 10_000_000);
  }

  jumpClock(byMs: number): void {
    this.#aheadMs += byMs;
    this.#expire();
  }

  get #nowMs(): number {
    return this.scheduler.nowMs + this.#aheadMs;
  }

  /** A revision above all earlier ones. */
  #next(): number {
    return (this.#revision = Math.max(this.#revision + 1, Math.floor(this.#nowMs * REVISIONS_PER_MS)));
  }

  #expire(): void {
    for (const [key, { expiresAtMs }] of this.keys) {
      if (expiresAtMs > this.#nowMs) continue;
      this.keys.delete(key);
      this.#tell('expire', key, this.#next());
    }
  }

  #tell(type: WatchEvent['type'], key: string, revision: number, value?: unknown): void {
    this.#events.push({ type, key, keyBytes: Buffer.from(key), revision, value });
    const waiting = this.#wake;
    this.#wake = [];
    for (const wake of waiting) wake();
  }

  txn({ compare = [], success = [], failure = [] }: TxnRequest): TxnAnswer<TxnResult> {
    this.requests++;
    this.#expire();
    const succeeded = compare.every((each) => this.#holds(each as TxnCompare));
    const revision = this.#next();
    const results = (succeeded ? success : failure).map((operation) => this.#apply(operation, revision));
    return { succeeded, revision, results };
  }

  #holds(compare: TxnCompare): boolean {
    const found = this.keys.get(String(compare.key));
    if ('exists' in compare) return (found !== undefined) === compare.exists;
    if ('revision' in compare) return (found?.revision ?? 0) === compare.revision;
    if ('filter' in compare) throw new Error('a lock compares with no filter');
    assert.equal(compare.path, '/id');
    return (found?.value as { id?: string } | undefined)?.id === compare.value;
  }

  #apply(operation: TxnOperation, revision: number): TxnResult | null {
    if ('get' in operation) {
      const found = this.keys.get(String(operation.get));
      return found === undefined ? null : { value: found.value, revision: found.revision };
    }
    if ('delete' in operation) {
      const key = String(operation.delete);
      const deleted = this.keys.delete(key);
      if (deleted) this.#tell('delete', key, revision);
      return { deleted, revision };
    }
    assert.ok('put' in operation && 'value' in operation);
    const { ttlSeconds = Infinity, value } = operation;
    const key = String(operation.put);
    this.keys.set(key, { value, revision, expiresAtMs: this.#nowMs + ttlSeconds * 1000 });
    if (ttlSeconds < Infinity) this.scheduler.schedule(ttlSeconds * 1000, () => this.#expire());
    this.#tell('put', key, revision, value);
    return { revision };
  }

  lastKey(startKey: string, endKey: string): { key: string | null; revision: number } {
    this.requests++;
    this.#expire();
    const keys = [...this.keys.keys()].filter((key) => key >= startKey && key < endKey).sort();
    return { key: keys.at(-1) ?? null, revision: this.#next() };
  }

  async *watch({ prefix, since, initial, signal }: WatchOptions): AsyncGenerator<WatchEvent> {
    this.requests++;
    let at = this.#events.findIndex(({ revision }) => revision > (since ?? this.#revision));
    if (at === -1) at = this.#events.length;
    if (initial) {
      for (const [key, { value, revision }] of this.keys) {
        if (key.startsWith(String(prefix))) yield { type: 'state', key, keyBytes: Buffer.from(key), revision, value };
      }
      yield { type: 'live', key: '', keyBytes: Buffer.alloc(0), revision: this.#revision };
    }
    for (;;) {
      signal?.throwIfAborted();
      const event = this.#events[at];
      if (event === undefined) {
        await new Promise<void>((resolve) => {
          const wake = (): void => {
            signal?.removeEventListener('abort', wake);
            resolve();
          };
          this.#wake.push(wake);
          signal?.addEventListener('abort', wake);
        });
      } else {
        at++;
        if (event.key.startsWith(String(prefix))) yield event;
      }
    }
  }
}

/** One client in a process of its own, which can stop for a while or die. */
export class Program {
  readonly locks: Locks;
  readonly clock: Clock;
  faults = NO_FAULTS;
  readonly #world: LockWorld;
  #isPaused = false;
  #isDead = false;
  #waiting: (() => void)[] = [];

  constructor(world: LockWorld) {
    this.#world = world;
    const { scheduler, prng } = world;
    this.clock = {
      wallMs: () => scheduler.nowMs,
      monotonicMs: () => scheduler.nowMs,
      setTimer: (delayMs, callback) => {
        let isCancelled = false;
        const fire = (): void => (isCancelled ? undefined : callback());
        const event = scheduler.schedule(Math.max(0.001, delayMs), () => this.#happen(fire));
        return {
          cancel: () => {
            isCancelled = true;
            event.cancel();
          },
        };
      },
      defer: (callback) => scheduler.defer(() => this.#happen(callback)),
    };
    const calls: LockCalls = {
      isClosed: () => false,
      clusterLeft: () => new AbortController().signal,
      txn: (request) => this.#ask(() => world.txn(request)),
      lastKey: (startKey, endKey) => this.#ask(() => world.lastKey(startKey, endKey)),
      watch: (options) => this.#watch(options),
    };
    this.locks = new Locks(calls, { clock: this.clock, random: new SimRandom(prng.uint32()), network: undefined! });
  }

  /** The program runs and can act. */
  get isUp(): boolean {
    return !this.#isPaused && !this.#isDead;
  }

  /** Nothing happens in the program, then everything that was due, in order. */
  pause(forMs: number): void {
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#world.scheduler.schedule(forMs, () => {
      const due = this.#waiting;
      this.#waiting = [];
      for (const callback of due) callback();
      this.#isPaused = false;
    });
  }

  die(): void {
    this.#isDead = true;
  }

  sleep(forMs: number): Promise<void> {
    return new Promise((resolve) => void this.clock.setTimer(forMs, resolve));
  }

  #happen(callback: () => void): void {
    if (this.#isDead) return;
    if (this.#isPaused) this.#waiting.push(callback);
    else callback();
  }

  /** A request and its answer take a while. */
  async #ask<T>(execute: () => T): Promise<T> {
    const { prng } = this.#world;
    await this.#delay();
    const isLost = prng.chance(this.faults.lostShare);
    const answer = isLost && prng.chance(0.5) ? null : execute();
    await this.#delay();
    await new Promise<void>((resolve) => this.#happen(resolve));
    if (isLost || answer === null) throw new UnavailableError('unavailable', 'lost', 'unknown');
    return answer;
  }

  #delay(): Promise<void> {
    const { scheduler, prng } = this.#world;
    return scheduler.sleep(prng.unit() * this.faults.longestDelayMs);
  }

  async *#watch(options: WatchOptions): AsyncGenerator<WatchEvent> {
    for await (const event of this.#world.watch(options)) {
      await this.#delay();
      await new Promise<void>((resolve) => this.#happen(resolve));
      if (this.#world.prng.chance(this.faults.brokenWatches)) throw new Error('the watch is broken');
      yield event;
    }
  }
}
