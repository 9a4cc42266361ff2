import { allowManyListeners } from './abort-listeners.ts';
import type { Clock } from '../ports/clock.ts';
import { UnavailableError, type CairnClient, type CallOptions } from './index.ts';

const CHECK_MS = 250;

/** The calls that began between two checks. They share a signal, so that a call needs no timer. */
interface Calls {
  readonly end: AbortController;
  underWay: number;
}

/**
 * Ends calls early when no node can be reached: a cache must miss soon, while the client would try
 * until its deadline. A short deadline would not do, as calls should outlast the election of a
 * leader.
 */
export class OutageGuard {
  readonly #client: CairnClient;
  readonly #clock: Clock;
  #newest = newCalls();
  #earlier: readonly Calls[] = [];
  /** Calls in flight for a whole period. Only these are aborted: another connection may still serve newer calls. */
  #overdue: readonly Calls[] = [];
  #isWatching = false;
  #isConnecting = false;
  /** Why the last attempt to connect has failed. */
  #outage: UnavailableError | null = null;

  constructor(client: CairnClient, clock: Clock) {
    this.#clock = clock;
    this.#client = client;
  }

  async run<T>(call: (options: CallOptions) => Promise<T>): Promise<T> {
    const calls = this.#newest;
    calls.underWay++;
    if (!this.#isWatching) this.#checkLater();
    try {
      return await call({ signal: calls.end.signal });
    } finally {
      calls.underWay--;
    }
  }

  #checkLater(): void {
    this.#isWatching = true;
    this.#clock.setTimer(CHECK_MS, () => {
      this.#isWatching = false;
      this.#overdue = this.#earlier.filter(isUnderWay);
      this.#earlier = [...this.#overdue, this.#newest].filter(isUnderWay);
      this.#newest = newCalls();
      if (this.#earlier.length > 0) this.#checkLater();
      if (this.#overdue.length === 0) return;
      if (!this.#isConnecting) void this.#connect();
      // If a host drops packets, each attempt to connect takes seconds. Assume that it fails like the previous one.
      else if (this.#outage !== null) this.#endCalls(this.#outage);
    });
  }

  async #connect(): Promise<void> {
    this.#isConnecting = true;
    try {
      await this.#client.connect();
      this.#outage = null;
    } catch (error) {
      // Calls get other errors, such as a wrong token, by themselves.
      if (!(error instanceof UnavailableError)) return;
      // A write may have been sent before the connection was lost.
      this.#outage = new UnavailableError(error.code, error.message, 'unknown', { cause: error });
      this.#endCalls(this.#outage);
    } finally {
      this.#isConnecting = false;
    }
  }

  #endCalls(reason: UnavailableError): void {
    for (const { end } of this.#overdue) end.abort(reason);
  }
}

function newCalls(): Calls {
  const end = new AbortController();
  // Each call under way is a listener.
  allowManyListeners(end.signal);
  return { end, underWay: 0 };
}

function isUnderWay({ underWay }: Calls): boolean {
  return underWay > 0;
}
