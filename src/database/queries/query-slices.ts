// All queries of a node together get SLICE_MS of each loop turn, so that other requests wait no
// longer beside 64 queries than beside one. Half of that time is for short queries, which therefore
// never queue behind long ones. A query counts as short until its work was interrupted twice. Long
// queries take their half in turn (round robin).

import type { Clock } from '../../ports/clock.js';
import { SLICE_MS, type TimeSlice } from '../../ports/slice.js';

const LANE_MS = SLICE_MS / 2;
/** The first interruption may come at once, if other queries have used most of the time. */
const SHORT_INTERRUPTIONS = 2;

type TurnClock = Pick<Clock, 'monotonicMs' | 'defer'>;

export class QueryTurns {
  readonly #short: Lane;
  readonly #long: Lane;

  constructor(clock: TurnClock) {
    this.#short = new Lane(clock, Infinity);
    this.#long = new Lane(clock, 1);
  }

  /** The time of one query. `isLong`: it goes on with work that was too much for one step. */
  slice(isLong = false): TimeSlice {
    return new QuerySlice(isLong ? this.#long : this.#short, this.#long);
  }
}

/** The queries that share LANE_MS of each loop turn, from the moment when the first one asks. */
class Lane {
  startedMs = 0;
  readonly #clock: TurnClock;
  readonly #resumedAtOnce: number;
  readonly #waiting: (() => void)[] = [];
  #hasStarted = false;

  constructor(clock: TurnClock, resumedAtOnce: number) {
    this.#clock = clock;
    this.#resumedAtOnce = resumedAtOnce;
  }

  get isOver(): boolean {
    this.#start();
    return this.#clock.monotonicMs() - this.startedMs > LANE_MS;
  }

  wait(): Promise<void> {
    this.#start();
    return new Promise((resume) => this.#waiting.push(resume));
  }

  #start(): void {
    if (this.#hasStarted) return;
    this.#hasStarted = true;
    this.startedMs = this.#clock.monotonicMs();
    this.#clock.defer(() => void this.#nextTurn());
  }

  async #nextTurn(): Promise<void> {
    this.#hasStarted = false;
    for (let resumed = 0; resumed < this.#resumedAtOnce && this.#waiting.length > 0 && !this.isOver; resumed++) {
      this.#waiting.shift()!();
      // The query works before this goes on.
      await Promise.resolve();
    }
  }
}

class QuerySlice implements TimeSlice {
  #lane: Lane;
  readonly #long: Lane;
  #interruptions = 0;

  constructor(lane: Lane, long: Lane) {
    this.#lane = lane;
    this.#long = long;
  }

  get startedMs(): number {
    return this.#lane.startedMs;
  }

  get isOver(): boolean {
    return this.#lane.isOver;
  }

  /** Reads the clock each time: one large value or one `$regex` can take milliseconds. */
  step(): boolean {
    if (!this.#lane.isOver) return false;
    this.#interruptions++;
    return true;
  }

  turn(): Promise<void> {
    if (this.#interruptions >= SHORT_INTERRUPTIONS) this.#lane = this.#long;
    return this.#lane.wait();
  }
}

/** For work that has no other way to learn of its end: `turn` rejects as soon as there is a reason. */
export class EndingSlice implements TimeSlice {
  readonly #slice: TimeSlice;
  readonly #reason: () => Error | null;

  constructor(slice: TimeSlice, reason: () => Error | null) {
    this.#slice = slice;
    this.#reason = reason;
  }

  get startedMs(): number {
    return this.#slice.startedMs;
  }

  get isOver(): boolean {
    return this.#slice.isOver;
  }

  step(): boolean {
    return this.#reason() !== null || this.#slice.step();
  }

  async turn(): Promise<void> {
    await this.#slice.turn();
    const reason = this.#reason();
    if (reason !== null) throw reason;
  }
}
