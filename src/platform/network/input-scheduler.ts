// In each turn of the event loop, libuv reads every socket that is ready, but accepts only one connection on each port.
// With 1,000 busy clients, a turn would take seconds. Peers, health checks, new clients and all work that proceeds once
// in each turn would then starve (rule busy-nodes-starve-nobody).
//
// So the requests of clients get a time budget in each turn. Further requests are *held*, and served in order of
// arrival at the end of this turn and of the next turns. Peers and the management port are never held. While every turn
// brings a new connection, all requests are held for several turns. These turns are short, and empty the queue of
// connections.

import { LinkedList } from '../../base/linked-list.ts';

export const MIN_BUDGET_MS = 10;
const MAX_BUDGET_MS = 100;
/** If other work makes the turns long, the budget grows to this share of that work, so that clients do not starve. */
const SHARE_OF_OTHER_WORK = 1 / 8;
/** Timing a turn would slow down a single client. So the budget begins only after this much input. */
const UNTIMED_BYTES = 4 << 10;
const BYTES_PER_READ = 256;
const MAX_ACCEPTING_TURNS = 16;
/** Other work, such as replication, may keep the turns long. */
const MAX_ACCEPTING_MS = 25;
/** A whole budget of requests causes work for several turns, so the turns become short only after a longer hold. */
const MAX_SATURATED_ACCEPTING_MS = 200;
const RESOLVED = Promise.resolve();

export class InputScheduler {
  readonly #nowMs: () => number;
  readonly #held = new LinkedList<() => void>();
  /** When the first request was held, or when held requests were last served. */
  #heldSinceMs = 0;
  #untimedBytes = 0;
  #isTimed = false;
  #budgetEndMs = 0;
  /** The last budget did not suffice for the held requests. */
  #isSaturated = false;
  /** The number of consecutive turns that have accepted a connection. */
  #acceptingTurns = 0;
  #hasAccepted = false;

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  /** Counts input of a client. After true, the caller must pass its work to `hold`. */
  mustHold(bytes: number): boolean {
    // A single new connection holds no request.
    if (this.#held.length > 0 || this.#acceptingTurns > 1) return true;
    if (this.#isTimed) return this.#nowMs() > this.#budgetEndMs;
    this.#untimedBytes += BYTES_PER_READ + bytes;
    if (this.#untimedBytes >= UNTIMED_BYTES) this.#timeTurn();
    return false;
  }

  hold(proceed: () => void): void {
    if (this.#held.length === 0) this.#heldSinceMs = this.#nowMs();
    this.#held.push(proceed);
    this.#timeTurn();
  }

  accepted(): void {
    this.#hasAccepted = true;
    this.#timeTurn();
  }

  #timeTurn(): void {
    if (this.#isTimed) return;
    this.#isTimed = true;
    this.#untimedBytes = 0;
    this.#budgetEndMs = this.#nowMs() + MIN_BUDGET_MS;
    setImmediate(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    this.#acceptingTurns = this.#hasAccepted ? this.#acceptingTurns + 1 : 0;
    this.#hasAccepted = false;
    const nowMs = this.#nowMs();
    const heldMs = nowMs - this.#heldSinceMs;
    if (this.#keepsAccepting(heldMs) || this.#held.length === 0) return this.#yield();
    this.#budgetEndMs = nowMs + Math.min(Math.max(MIN_BUDGET_MS, SHARE_OF_OTHER_WORK * heldMs), MAX_BUDGET_MS);
    this.#serveHeld();
  };

  #keepsAccepting(heldMs: number): boolean {
    if (this.#isSaturated) return this.#acceptingTurns > 0 && heldMs < MAX_SATURATED_ACCEPTING_MS;
    return this.#acceptingTurns % MAX_ACCEPTING_TURNS > 0 && heldMs < MAX_ACCEPTING_MS;
  }

  readonly #serveHeld = (): void => {
    this.#heldSinceMs = this.#nowMs();
    this.#isSaturated = this.#held.length > 0;
    if (!this.#isSaturated || this.#heldSinceMs > this.#budgetEndMs) return this.#yield();
    // A tick that a microtask schedules runs after all microtasks, so the promises of a request count as its time.
    void RESOLVED.then(this.#afterMicrotasks);
    const next = this.#held.first!;
    this.#held.remove(next);
    next.item();
  };

  readonly #afterMicrotasks = (): void => process.nextTick(this.#serveHeld);

  #yield(): void {
    this.#isTimed = false;
    if (this.#held.length > 0 || this.#acceptingTurns > 0) this.#timeTurn();
  }
}

/** All ports share the event loop of their thread. */
export const clientInput: InputScheduler = new InputScheduler();
