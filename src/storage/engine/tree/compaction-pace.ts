// A node that gets more writes than it can compact must slow them down. The backlog alone is a bad guide for that,
// because one compaction of level 0 removes half of it, and the rate would swing with every such compaction. So writes
// are paced at the rate at which compactions have reduced the backlog, and the backlog only corrects that rate a little.

import type { Clock } from '../../../ports/clock.ts';
import type { Level0Limits } from '../engine-options.ts';

/** The rate is a mean over about this many tables, which covers several compactions of level 0. */
const MEAN_TABLES = 48;
/** Each table by which the backlog misses its target changes the rate by this share. */
const CORRECTION_PER_TABLE = 0.025;
const MIN_CORRECTION = 1 / 2;

export class CompactionPace {
  readonly #clock: Clock;
  readonly #limits: Level0Limits;
  /** The tables by which recent compactions have reduced the backlog, and the time that they took. */
  #drainedTables = 0;
  #drainMs = 0;
  /** The start of the work that `#drainMs` does not include yet. Null while compactions pause. */
  #busySinceMs: number | null = null;
  #isPacing = false;

  constructor(clock: Clock, limits: Level0Limits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  /** The levels need a compaction. */
  began(): void {
    this.#busySinceMs ??= this.#clock.monotonicMs();
  }

  /** That compaction has reduced the backlog by this many tables, which is 0 for a compaction of a deep level. */
  drained(tables: number): void {
    const nowMs = this.#clock.monotonicMs();
    const weight = Math.exp(-Math.max(0, tables) / MEAN_TABLES);
    this.#drainedTables = weight * this.#drainedTables + tables;
    this.#drainMs = weight * this.#drainMs + nowMs - (this.#busySinceMs ?? nowMs);
    this.#busySinceMs = nowMs;
  }

  /** No compaction is due, or none can run, as on a full disk. That time says nothing about the speed of compactions. */
  paused(backlogTables: number): void {
    this.#busySinceMs = null;
    if (backlogTables < this.#limits.slowTables) this.#isPacing = false;
  }

  /** Pacing lasts until compactions have caught up. Otherwise a burst would follow each compaction of level 0. */
  isPacing(backlogTables: number): boolean {
    return (this.#isPacing ||= backlogTables >= this.#limits.slowTables);
  }

  /** How many memtables writes may fill in a millisecond. */
  memtablesPerMs(backlogTables: number, level0Tables: number): number {
    const { slowTables, stopTables } = this.#limits;
    const nowMs = this.#clock.monotonicMs();
    const busyMs = this.#drainMs + nowMs - (this.#busySinceMs ?? nowMs);
    const room = stopTables - slowTables;
    const correction = Math.max(MIN_CORRECTION, 1 + CORRECTION_PER_TABLE * (slowTables + room / 4 - backlogTables));
    // Near the limit of level 0, at which all writes are rejected, each table halves the rate.
    const brake = 2 ** Math.min(0, slowTables + room / 2 - level0Tables);
    return (correction * brake * Math.max(1, this.#drainedTables)) / Math.max(1, busyMs);
  }
}
