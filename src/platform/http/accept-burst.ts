// libuv accepts one connection in each turn of the event loop, and each busy connection makes a turn longer. The last of
// 1,000 busy clients would thus wait for many seconds. So while every turn brings a new connection, requests are held
// for a few milliseconds. The turns in between are short, and empty the system's queue of connections.

const MAX_HOLD_MS = 5;

export class AcceptBurst {
  /** The number of consecutive turns that have accepted a connection. */
  #turns = 0;
  #hasAccepted = false;
  #releasedAtMs = 0;
  readonly #held: (() => void)[] = [];

  /** A single new connection holds no request. */
  get isHolding(): boolean {
    return this.#turns > 1;
  }

  accepted(): void {
    if (this.#turns === 0 && !this.#hasAccepted) setImmediate(this.#endTurn);
    this.#hasAccepted = true;
  }

  /** Must be called only while `isHolding`. */
  hold(proceed: () => void): void {
    this.#held.push(proceed);
  }

  readonly #endTurn = (): void => {
    this.#turns = this.#hasAccepted ? this.#turns + 1 : 0;
    this.#hasAccepted = false;
    if (this.#turns > 0) setImmediate(this.#endTurn);
    if (this.isHolding && performance.now() - this.#releasedAtMs < MAX_HOLD_MS) return;
    for (const proceed of this.#held.splice(0)) proceed();
    this.#releasedAtMs = performance.now();
  };
}
