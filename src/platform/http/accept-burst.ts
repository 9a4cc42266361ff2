// libuv accepts one connection in each turn of the event loop, and each busy connection makes a turn longer. The last of
// 1,000 busy clients would thus wait for many seconds. So while every turn brings a new connection, requests are held
// for several turns. These turns are short, and empty the system's queue of connections.

const MAX_HELD_TURNS = 16;
/** Other work, such as replication, may keep the turns long. */
const MAX_HELD_MS = 25;

export class AcceptBurst {
  /** The number of consecutive turns that have accepted a connection. */
  #turns = 0;
  #hasAccepted = false;
  #heldSinceMs = 0;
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
    if (this.#held.push(proceed) === 1) this.#heldSinceMs = performance.now();
  }

  readonly #endTurn = (): void => {
    this.#turns = this.#hasAccepted ? this.#turns + 1 : 0;
    this.#hasAccepted = false;
    if (this.#turns > 0) setImmediate(this.#endTurn);
    const isDue = this.#turns % MAX_HELD_TURNS === 0 || performance.now() - this.#heldSinceMs >= MAX_HELD_MS;
    if (isDue) for (const proceed of this.#held.splice(0)) proceed();
  };
}
