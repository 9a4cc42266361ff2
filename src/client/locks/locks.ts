// Programs on several machines need mutual exclusion, and a holder may crash or be paused at any
// time. A distributed lock is a key that a transaction creates and that its holder renews like a
// lease. Its revision is a fencing token, so a write that compares it is refused after the lock was
// lost.

import { hostname } from 'node:os';
import { allowManyListeners } from '../abort-listeners.ts';
import type { ClientPorts } from '../client-ports.ts';
import { interruptible } from '../iteration.ts';
import type { CallOptions, LockOptions } from '../options.ts';
import type { AcquiredLock, HeldLock, Leader } from '../results.ts';
import { Contender } from './contender.ts';
import { RenewedLock } from './renewed-lock.ts';
import type { LockCalls, LockRequest, StoredHolder } from './lock-calls.ts';
import { LockKeys } from './lock-keys.ts';

const TTL_SECONDS = 15;
/** How long `close` waits for the holders' work to end, and for their locks to be released. */
const CLOSE_MS = 2000;

/**
 * Locks and elections. An election is a lock whose holder has a value. README.md says which keys
 * there are, and why two holders never write.
 */
export class Locks {
  readonly #calls: LockCalls;
  readonly #ports: ClientPorts;
  readonly #contenders = new Set<Contender>();
  readonly #held = new Set<RenewedLock>();
  readonly #closing = new AbortController();
  /** The number of locks that are held or being acquired. */
  #open = 0;
  #allEnded = (): void => undefined;

  constructor(calls: LockCalls, ports: ClientPorts) {
    // Node warns of a leak when a signal has more than 10 listeners. Each lock has one.
    allowManyListeners(this.#closing.signal);
    this.#calls = calls;
    this.#ports = ports;
  }

  /**
   * Ends all waits and aborts the signals of held locks, both with `reason`. A lock is released only when its work has
   * ended. Resolves when all locks are released, or after CLOSE_MS. An unreleased lock is free after its ttl.
   */
  async close(reason: Error): Promise<void> {
    this.#closing.abort(reason);
    if (this.#open === 0) return;
    await new Promise<void>((resolve) => {
      const limit = this.#ports.clock.setTimer(CLOSE_MS, resolve);
      this.#allEnded = () => {
        limit.cancel();
        resolve();
      };
    });
  }

  /** Call it when the client has disconnected. The timers of unreleased locks would keep the process alive. */
  stopRenewals(): void {
    for (const held of this.#held) held.stop();
  }

  async run<T>(name: string, options: LockOptions, work: (lock: HeldLock) => Promise<T> | T): Promise<T> {
    const held = await this.#acquire(new LockKeys(name), options);
    try {
      return await work(held);
    } finally {
      await this.#release(held);
    }
  }

  async take(name: string, options: LockOptions): Promise<AcquiredLock> {
    const held = await this.#acquire(new LockKeys(name), options);
    let released: Promise<void> | undefined;
    const release = (): Promise<void> => (released ??= this.#release(held));
    return { key: held.key, token: held.token, signal: held.signal, release, [Symbol.asyncDispose]: release };
  }

  elect(name: string, value: unknown, options: LockOptions): AsyncGenerator<HeldLock, void, undefined> {
    const open = (stop: AbortSignal): AsyncIterable<HeldLock> => {
      // The caller's signal must also reach a leader, which does not wait.
      const signal = options.signal === undefined ? stop : AbortSignal.any([stop, options.signal]);
      return this.#terms(name, value, { ...options, signal });
    };
    return interruptible(undefined, open, (held) => held);
  }

  async *#terms(name: string, value: unknown, options: LockOptions): AsyncGenerator<HeldLock, void, undefined> {
    const keys = new LockKeys(name);
    for (;;) {
      const held = await this.#acquire(keys, options, value);
      try {
        yield held;
      } finally {
        await this.#release(held);
      }
    }
  }

  async #acquire(keys: LockKeys, options: LockOptions, value?: unknown): Promise<RenewedLock> {
    const { ttlSeconds = TTL_SECONDS, waitSeconds = Infinity, holder, onWait } = options;
    const closing = this.#closing.signal;
    const signal = options.signal === undefined ? closing : AbortSignal.any([options.signal, closing]);
    const request: LockRequest = {
      ttlMs: ttlSeconds * 1000,
      waitMs: waitSeconds * 1000,
      signal,
      holder: holder ?? `process ${process.pid} on ${hostname()}`,
      onWait,
      value,
    };
    this.#open++;
    try {
      const grant = await new Contender(keys, request, this.#calls, this.#ports, this.#contenders).acquire();
      const held = new RenewedLock(keys, request, grant, this.#calls, this.#ports.clock);
      this.#held.add(held);
      return held;
    } catch (error) {
      this.#ended();
      throw error;
    }
  }

  async #release(held: RenewedLock): Promise<void> {
    this.#held.delete(held);
    await held.release();
    this.#ended();
  }

  #ended(): void {
    if (--this.#open === 0) this.#allEnded();
  }

  async leader<T>(name: string, options: CallOptions): Promise<Leader<T> | null> {
    const { lock, renewal } = new LockKeys(name);
    const { results } = await this.#calls.txn({ success: [{ get: lock }, { get: renewal }] }, options);
    const [found, renewed] = results;
    return found && renewed ? { value: valueOf<T>(found.value), token: found.revision } : null;
  }

  leaders<T>(name: string, options: CallOptions): AsyncGenerator<Leader<T> | null, void, undefined> {
    return interruptible(
      options.signal,
      (signal) => this.#leaders<T>(name, { ...options, signal }),
      (leader) => leader,
    );
  }

  async *#leaders<T>(name: string, options: CallOptions): AsyncGenerator<Leader<T> | null, void, undefined> {
    const { lock, renewal } = new LockKeys(name);
    let leader: Leader<T> | null = null;
    let isRenewed = false;
    let isLive = false;
    let told: number | undefined;
    for await (const { type, key, value, revision } of this.#calls.watch({ ...options, prefix: lock, initial: true })) {
      const exists = type === 'put' || type === 'state';
      if (type === 'live') isLive = true;
      else if (key === lock) leader = exists ? { value: valueOf<T>(value), token: revision } : null;
      else if (key === renewal) isRenewed = exists;
      // One transaction writes both keys, and their events follow each other.
      const now = isRenewed ? leader : null;
      const token = now?.token ?? 0;
      if (!isLive || token === told) continue;
      told = token;
      yield now;
    }
  }
}

function valueOf<T>(stored: unknown): T {
  return (stored as Partial<StoredHolder> | null)?.value as T;
}
