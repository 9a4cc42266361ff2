import { Semaphore } from '../../base/semaphore.ts';
import { sleep, succeedsWithin } from '../../ports/backoff.ts';
import type { Timer } from '../../ports/clock.ts';
import { randomHex } from '../../ports/random.ts';
import type { ClientPorts } from '../client-ports.ts';
import { DeadlineError, LockHeldError, UnavailableError } from '../errors.ts';
import type { TxnAnswer, TxnResult } from '../results.ts';
import { renewalSeconds, type Grant, type LockCalls, type LockRequest, type StoredHolder } from './lock-calls.ts';
import type { LockKeys } from './lock-keys.ts';

/** Who has the lock, as far as this contender knows. */
interface Seen extends StoredHolder {
  readonly lockRevision: number;
  /** 0: the key has expired. */
  readonly renewalRevision: number;
  /** When this contender last observed a renewal, or first saw the holder. */
  readonly atMs: number;
}

const RENEWALS_PER_TTL = 3;
const PAUSE_MS = 500;
/** The time limit of the request that takes an abandoned lock, or leaves the queue. */
const LAST_REQUEST_MS = 2000;

/**
 * A caller that wants a lock. If the lock is not free, the contender joins the queue and waits until it is first. Each
 * contender watches only its predecessor, so a contender that leaves wakes only one other contender.
 *
 * A contender takes over the lock if it has seen no renewal for a whole ttl, measured by its own monotonic clock. It
 * never trusts the clock of a node for this.
 */
export class Contender {
  readonly #keys: LockKeys;
  readonly #request: LockRequest;
  readonly #calls: LockCalls;
  readonly #ports: ClientPorts;
  /** All contenders of this client, also for other locks. */
  readonly #neighbours: Set<Contender>;
  readonly #id: string;
  readonly #over = new AbortController();
  readonly #left: Promise<void>;
  #leave!: () => void;
  #hasLeft = false;
  /** The key of its entry in the queue. */
  #queueKey: string | null = null;
  #seen: Seen | null = null;
  /** Nobody is ahead in the queue. */
  #isNext = false;
  /** A request may have taken the lock. */
  #mayHaveIt = false;
  #queueTimer: Timer | null = null;
  #limitTimer: Timer | null = null;
  /** Steps run one at a time. Otherwise a queue entry could be renewed after its removal. */
  readonly #steps = new Semaphore(1);

  constructor(keys: LockKeys, request: LockRequest, calls: LockCalls, ports: ClientPorts, neighbours: Set<Contender>) {
    this.#keys = keys;
    this.#request = request;
    this.#calls = calls;
    this.#ports = ports;
    this.#neighbours = neighbours;
    this.#id = randomHex(ports.random, 8);
    this.#left = new Promise((resolve) => (this.#leave = resolve));
  }

  /**
   * Resolves when the lock is this contender's. When it rejects, the contender leaves the queue.
   */
  async acquire(): Promise<Grant> {
    const { signal } = this.#request;
    signal?.throwIfAborted();
    const onAbort = (): void => this.#over.abort(signal!.reason);
    signal?.addEventListener('abort', onAbort);
    const isOver = new Promise<never>((_, reject) => {
      this.#over.signal.addEventListener('abort', () => reject(this.#over.signal.reason as Error));
    });
    this.#neighbours.add(this);
    try {
      return await Promise.race([this.#contend(), isOver]);
    } catch (error) {
      this.#over.abort(error);
      this.#end();
      await this.#withdraw();
      throw error;
    } finally {
      signal?.removeEventListener('abort', onAbort);
      this.#limitTimer?.cancel();
      this.#end();
    }
  }

  async #contend(): Promise<Grant> {
    for (;;) {
      try {
        const grant = await this.#round();
        if (grant !== null) return grant;
      } catch (error) {
        const isOutage = error instanceof UnavailableError || error instanceof DeadlineError;
        // A contender that is already queued keeps waiting through an outage.
        if (this.#queueKey === null || !isOutage || this.#calls.isClosed() || this.#over.signal.aborted) throw error;
        await sleep(this.#ports.clock, PAUSE_MS);
      }
    }
  }

  /** Tries to get the lock. If others have it or are ahead, waits until that may have changed. */
  async #round(): Promise<Grant | null> {
    await this.#passNeighbours();
    this.#over.signal.throwIfAborted();
    const { queueStart, queueEnd } = this.#keys;
    const { key: ahead, revision } = await this.#calls.lastKey(queueStart, this.#queueKey ?? queueEnd);
    this.#isNext = ahead === null;
    const grant = ahead === null ? await this.#steps.run(() => this.#take()) : null;
    if (grant !== null) return grant;
    if (this.#queueKey === null) await this.#queueUp(revision);
    else await this.#waitForChange(ahead, revision);
    return null;
  }

  /**
   * Waits until the contenders of this client that are ahead have left the queue. So a client needs
   * one watch for each lock, however many wait for it.
   */
  async #passNeighbours(): Promise<void> {
    for (;;) {
      const ahead = this.#nearestNeighbour();
      if (ahead === null) return;
      await ahead.#left;
    }
  }

  /** The last contender of this client that is ahead in the queue. */
  #nearestNeighbour(): Contender | null {
    if (this.#queueKey === null) return null;
    let nearest: Contender | null = null;
    for (const other of this.#neighbours) {
      const otherKey = other.#queueKey;
      if (other.#keys.lock !== this.#keys.lock || otherKey === null || otherKey >= this.#queueKey) continue;
      if (nearest === null || otherKey > nearest.#queueKey!) nearest = other;
    }
    return nearest;
  }

  /** Takes the lock if it is free, or if its holder is certainly gone. */
  async #take(): Promise<Grant | null> {
    this.#over.signal.throwIfAborted();
    const { lock, renewal } = this.#keys;
    const { ttlMs, holder, value } = this.#request;
    const seen = this.#seen;
    const sentMs = this.#ports.clock.monotonicMs();
    const isGone = seen !== null && sentMs - seen.atMs >= seen.ttlSeconds * 1000;
    const stored: StoredHolder = { id: this.#id, holder, ttlSeconds: ttlMs / 1000, value };
    this.#mayHaveIt = true;
    const answer = await this.#calls.txn(
      {
        compare: isGone
          ? [
              { key: lock, revision: seen.lockRevision },
              { key: renewal, revision: seen.renewalRevision },
            ]
          : [{ key: lock, exists: false }],
        success: [{ put: lock, value: stored }, ...this.#renewed()],
        failure: [{ get: lock }, { get: renewal }],
      },
      {},
    );
    if (answer.succeeded) return this.#granted(answer.revision, sentMs);
    this.#observe(answer);
    // An earlier request has taken the lock, and its answer was lost.
    if (this.#seen?.id === this.#id) return this.#granted(this.#seen.lockRevision, -Infinity);
    this.#mayHaveIt = false;
    return null;
  }

  /** Renews the lock first if the answer came so late that little of the ttl is left. */
  async #granted(token: number, sentMs: number): Promise<Grant | null> {
    const { clock } = this.#ports;
    const compare = [{ key: this.#keys.lock, revision: token }];
    for (let lastMs = sentMs; ;) {
      if (clock.monotonicMs() - lastMs <= this.#request.ttlMs / 2) {
        this.#end();
        return { token, sentMs: lastMs };
      }
      lastMs = clock.monotonicMs();
      const { succeeded } = await this.#calls.txn({ compare, success: this.#renewed() }, {});
      if (!succeeded) return null;
    }
  }

  #renewed(): ({ put: string; value: string; ttlSeconds: number } | { delete: string })[] {
    const put = { put: this.#keys.renewal, value: this.#id, ttlSeconds: renewalSeconds(this.#request.ttlMs) };
    return this.#queueKey === null ? [put] : [put, { delete: this.#queueKey }];
  }

  #observe({ results }: TxnAnswer<TxnResult>): void {
    const [lock, renewal] = results;
    const before = this.#seen;
    if (!lock) {
      this.#seen = null;
      return;
    }
    const [lockRevision, renewalRevision] = [lock.revision, renewal?.revision ?? 0];
    const isSame = before?.lockRevision === lockRevision && before.renewalRevision === renewalRevision;
    const atMs = isSame ? before.atMs : this.#ports.clock.monotonicMs();
    this.#seen = { ...holderOf(lock.value, this.#request.ttlMs), lockRevision, renewalRevision, atMs };
  }

  /** Joins the queue behind all contenders that were queued at `revision`. */
  async #queueUp(revision: number): Promise<void> {
    const { onWait, waitMs } = this.#request;
    if (!this.#isNext) {
      const { lock, renewal } = this.#keys;
      this.#observe(await this.#calls.txn({ success: [{ get: lock }, { get: renewal }] }, {}));
    }
    // Otherwise the timer would keep the process alive after the end.
    this.#over.signal.throwIfAborted();
    if (waitMs === 0 && !this.#isAbandoned) throw this.#held();
    onWait?.(this.#seen?.holder ?? null);
    if (waitMs !== Infinity) this.#limitTimer = this.#ports.clock.setTimer(waitMs, () => this.#limitPassed());
    this.#queueKey = this.#keys.queueKey(revision, this.#id);
    await this.#renewQueueKey();
  }

  /**
   * Also puts the key again if it has expired, after an outage or because a clock was wrong. So the contender keeps its
   * position.
   */
  async #renewQueueKey(): Promise<void> {
    const { ttlMs, holder } = this.#request;
    try {
      await this.#steps.run(async () => {
        if (this.#hasLeft) return;
        await this.#calls.txn({ success: [{ put: this.#queueKey!, value: holder, ttlSeconds: ttlMs / 1000 }] }, {});
      });
    } finally {
      if (!this.#hasLeft) {
        this.#queueTimer = this.#ports.clock.setTimer(ttlMs / RENEWALS_PER_TTL, () => {
          // The next renewal follows in any case.
          this.#renewQueueKey().catch(() => undefined);
        });
      }
    }
  }

  /**
   * Waits until the predecessor has left the queue. The first contender waits until the holder has released the lock,
   * or has not renewed it for its ttl. A timer ends the wait too, because the watch may fail.
   */
  async #waitForChange(ahead: string | null, since: number): Promise<void> {
    const { clock } = this.#ports;
    const seen = this.#seen;
    if (ahead === null && seen === null) return;
    const enough = new AbortController();
    const wait = (delayMs: number): Timer => clock.setTimer(Math.max(0, delayMs), () => enough.abort());
    const leftMs = ahead === null ? seen!.atMs + seen!.ttlSeconds * 1000 - clock.monotonicMs() : this.#request.ttlMs;
    let timer = wait(leftMs);
    const signal = AbortSignal.any([enough.signal, this.#over.signal]);
    try {
      const prefix = ahead ?? this.#keys.lock;
      for await (const { type, key, revision } of this.#calls.watch({ prefix, since, keysOnly: true, signal })) {
        const known = ahead === null ? Math.max(this.#seen!.lockRevision, this.#seen!.renewalRevision) : 0;
        if (revision <= known) continue;
        if (type !== 'put' || key === this.#keys.lock) return;
        if (ahead !== null) continue;
        this.#seen = { ...this.#seen!, renewalRevision: revision, atMs: clock.monotonicMs() };
        timer.cancel();
        timer = wait(this.#seen.ttlSeconds * 1000);
      }
    } catch {
      // The wait is over, or the watch has failed. After a failure, the timer ends the wait.
      if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve));
    } finally {
      timer.cancel();
    }
  }

  /** Nobody seems to have the lock. But only a ttl without renewals proves it. */
  get #isAbandoned(): boolean {
    return this.#isNext && this.#seen?.renewalRevision === 0;
  }

  #limitPassed(): void {
    const { clock } = this.#ports;
    if (!this.#isAbandoned) {
      this.#over.abort(this.#held());
      return;
    }
    // Otherwise those who wait for less than a ttl would never get the lock of a dead process.
    const { atMs, ttlSeconds } = this.#seen!;
    const leftMs = Math.max(0, atMs + ttlSeconds * 1000 - clock.monotonicMs()) + LAST_REQUEST_MS;
    this.#limitTimer = clock.setTimer(leftMs, () => this.#over.abort(this.#held()));
  }

  #held(): LockHeldError {
    const { name } = this.#keys;
    const holder = this.#seen?.holder ?? null;
    const problem = `the lock ${JSON.stringify(name)} is held by ${holder ?? 'others'}`;
    return new LockHeldError('lock_held', problem, 'refused', holder === null ? {} : { extra: { holder } });
  }

  #end(): void {
    this.#hasLeft = true;
    this.#queueTimer?.cancel();
    this.#neighbours.delete(this);
    this.#leave();
  }

  /** Removes this contender's keys, even while the client closes. After a failure, others wait for the ttl. */
  async #withdraw(): Promise<void> {
    const queueKey = this.#queueKey === null ? [] : [{ delete: this.#queueKey }];
    if (queueKey.length === 0 && !this.#mayHaveIt) return;
    const { lock, renewal } = this.#keys;
    const withdrawn = this.#steps.run(() =>
      this.#calls.txn(
        {
          compare: [{ key: lock, path: '/id', value: this.#id }],
          success: [{ delete: lock }, { delete: renewal }, ...queueKey],
          failure: queueKey,
        },
        {},
      ),
    );
    await succeedsWithin(this.#ports.clock, withdrawn, LAST_REQUEST_MS);
  }
}

/** Somebody may have put another value there by hand. */
function holderOf(value: unknown, ttlMs: number): StoredHolder {
  const { id, holder, ttlSeconds } = (
    typeof value === 'object' && value !== null ? value : {}
  ) as Partial<StoredHolder>;
  return {
    id: typeof id === 'string' ? id : '',
    holder: typeof holder === 'string' ? holder : 'somebody unknown',
    ttlSeconds: typeof ttlSeconds === 'number' && ttlSeconds > 0 ? ttlSeconds : ttlMs / 1000,
  };
}
