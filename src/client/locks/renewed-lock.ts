import { allowManyListeners } from '../abort-listeners.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { LockLostError } from '../errors.ts';
import type { HeldLock } from '../results.ts';
import { renewalSeconds, type Grant, type LockCalls, type LockRequest } from './lock-calls.ts';
import type { LockKeys } from './lock-keys.ts';

/**
 * The share of the ttl after which a lock that can't be renewed counts as lost. Others may take it
 * after the whole ttl. What is left is for stopping the work, and for clocks of different speed.
 */
const SAFE_SHARE = 0.8;
const RENEWALS_PER_TTL = 3;
const ATTEMPTS_PER_TTL = 20;
/** After the loss, a release only helps others not to wait for the ttl. */
const LAST_REQUEST_MS = 1000;

/** A lock that this client holds. Renews it until the release, or until it is lost. */
export class RenewedLock implements HeldLock {
  readonly key: string;
  readonly token: number;
  readonly signal: AbortSignal;
  readonly #keys: LockKeys;
  readonly #request: LockRequest;
  readonly #calls: LockCalls;
  readonly #clock: Clock;
  readonly #end = new AbortController();
  readonly #clusterLeft: AbortSignal;
  #safeUntilMs: number;
  #problem = '';
  #isLost = false;
  /** It was lost or released. */
  #hasEnded = false;
  #renewal: Timer;
  #limit: Timer;

  constructor(keys: LockKeys, request: LockRequest, { token, sentMs }: Grant, calls: LockCalls, clock: Clock) {
    this.key = keys.lock;
    this.token = token;
    this.signal = this.#end.signal;
    this.#keys = keys;
    this.#request = request;
    this.#calls = calls;
    this.#clock = clock;
    this.#safeUntilMs = sentMs + request.ttlMs * SAFE_SHARE;
    this.#renewal = this.#renewIn(sentMs + request.ttlMs / RENEWALS_PER_TTL - clock.monotonicMs());
    this.#limit = this.#checkLater();
    this.#clusterLeft = calls.clusterLeft();
    // Node warns of a leak when a signal has more than 10 listeners. Each lock has one.
    allowManyListeners(this.#clusterLeft);
    this.#clusterLeft.addEventListener('abort', this.#onClusterLeft);
    request.signal?.addEventListener('abort', this.#onAbort);
    if (request.signal?.aborted) this.#onAbort();
  }

  /** Releases the lock. If no node is reachable, the promise still resolves, and the lock is free after its ttl. */
  async release(): Promise<void> {
    this.stop();
    const { lock, renewal } = this.#keys;
    const released = this.#calls.txn(
      { compare: [{ key: lock, revision: this.token }], success: [{ delete: lock }, { delete: renewal }] },
      { deadlineMs: this.#isLost ? LAST_REQUEST_MS : this.#request.ttlMs },
    );
    const settled = released.catch(() => undefined);
    if (!this.#isLost) await settled;
  }

  #renewIn(delayMs: number): Timer {
    return this.#clock.setTimer(Math.max(0, delayMs), () => void this.#renew());
  }

  #checkLater(): Timer {
    return this.#clock.setTimer(Math.max(0, this.#safeUntilMs - this.#clock.monotonicMs()), () => this.#check());
  }

  #check(): void {
    if (this.#clock.monotonicMs() < this.#safeUntilMs) this.#limit = this.#checkLater();
    else this.#lose(`it could not be renewed in time${this.#problem}`);
  }

  async #renew(): Promise<void> {
    const { ttlMs } = this.#request;
    const sentMs = this.#clock.monotonicMs();
    // The process was paused, and the renewal timer has fired before the timer that detects the loss.
    if (sentMs >= this.#safeUntilMs) {
      this.#check();
      return;
    }
    let nextMs = sentMs + ttlMs / RENEWALS_PER_TTL;
    try {
      const { succeeded } = await this.#calls.txn(
        {
          compare: [{ key: this.key, revision: this.token }],
          success: [{ put: this.#keys.renewal, value: '', ttlSeconds: renewalSeconds(ttlMs) }],
        },
        { deadlineMs: Math.ceil(this.#safeUntilMs - sentMs) },
      );
      if (succeeded) this.#safeUntilMs = sentMs + ttlMs * SAFE_SHARE;
      else this.#lose('somebody else has taken it');
    } catch (error) {
      this.#problem = `: ${(error as Error).message}`;
      nextMs = this.#clock.monotonicMs() + ttlMs / ATTEMPTS_PER_TTL;
    }
    if (!this.#hasEnded) this.#renewal = this.#renewIn(nextMs - this.#clock.monotonicMs());
  }

  #lose(reason: string): void {
    if (this.#hasEnded) return;
    this.#isLost = true;
    this.stop();
    const problem = `the lock ${JSON.stringify(this.#keys.name)} was lost: ${reason}`;
    this.#end.abort(new LockLostError('lock_lost', problem, 'refused'));
  }

  /** Ends the renewals. */
  stop(): void {
    this.#hasEnded = true;
    this.#renewal.cancel();
    this.#limit.cancel();
    this.#request.signal?.removeEventListener('abort', this.#onAbort);
    this.#clusterLeft.removeEventListener('abort', this.#onClusterLeft);
  }

  readonly #onClusterLeft = (): void => this.#lose('the client has switched to another cluster');

  /** The caller wants the work to stop. The lock is still renewed until the work has stopped. */
  readonly #onAbort = (): void => this.#end.abort(this.#request.signal!.reason);
}
