import type { CairnError } from '../../../base/errors.ts';
import { Fifo } from '../../../base/fifo.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { failpoint } from '../../../base/failpoints.ts';
import type { Revision } from '../../../base/times.ts';
import type { Log } from '../../../storage/log/log.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { RevisionClock } from '../revision-clock.ts';
import { settling, Waiters } from '../waiters.ts';
import type { TurnSchedule } from './turn-schedule.ts';

/** Persists an upper bound for the revision clock in the log, and lets callers wait until it covers a timestamp. */
export class ClockBounds {
  readonly #revisionClock: RevisionClock;
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #turns: TurnSchedule;
  /** The highest timestamp that an entry has or that somebody relies on. */
  #highest: Revision = 0;
  /** Bounds in log records that are not durable yet. */
  readonly #written = new Fifo<{ readonly sequence: number; readonly bound: Revision }>();
  readonly #waiters = new Waiters();

  constructor(revisionClock: RevisionClock, log: Log, clock: Clock, turns: TurnSchedule) {
    this.#revisionClock = revisionClock;
    this.#log = log;
    this.#clock = clock;
    this.#turns = turns;
  }

  /** An entry got this revision. */
  gave(revision: Revision): void {
    this.mustReach(revision);
    this.#revisionClock.give(revision);
  }

  /** The bound in the next log record must reach `timestamp`. */
  mustReach(timestamp: Revision): void {
    if (timestamp > this.#highest) this.#highest = timestamp;
  }

  /**
   * The current timestamp, for reads. On a full disk the log cannot store a higher bound, so the timestamp stops at the
   * durable bound and reads continue.
   */
  now(): Revision {
    const now = this.#revisionClock.now();
    const bound = this.#revisionClock.durableBound;
    return now > bound && this.#log.admission === 'disk_full' ? bound : now;
  }

  /**
   * Forces all later revisions above `timestamp`. This takes effect immediately in this process. Resolves when it would
   * also survive a restart, or returns null if it already would. Rejects after the request timeout.
   */
  raiseClockDurably(timestamp: Revision): Promise<void> | null {
    if (this.tryRaiseClockDurably(timestamp)) return null;
    this.mustReach(timestamp);
    return new Promise((resolve, reject) => {
      this.#waiters.add(timestamp, this.#clock.monotonicMs(), settling(resolve, reject));
      this.#turns.requestSeal();
    });
  }

  tryRaiseClockDurably(timestamp: Revision): boolean {
    this.#revisionClock.raise(timestamp);
    return timestamp <= this.#revisionClock.durableBound;
  }

  /** The bound that the next log record must carry, or 0 if it needs none. */
  toAppend(): Revision {
    return this.#revisionClock.boundToAppend(this.#highest);
  }

  append(bound: Revision): void {
    if (!bugPlanted('cluster-clock-bound-unwritten')) this.#log.appendClockBound(bound);
    failpoint('cluster-clock-bound-appended');
  }

  /** The log record with this sequence has the bound. */
  appended(sequence: number, bound: Revision): void {
    this.#written.push({ sequence, bound });
  }

  /** The log is durable up to `sequence`. */
  durable(sequence: number): void {
    let head = this.#written.peek();
    while (head !== undefined && head.sequence <= sequence) {
      this.#revisionClock.boundIsDurable(head.bound);
      this.#written.shift();
      head = this.#written.peek();
    }
    this.#waiters.settleUpTo(this.#revisionClock.durableBound, null);
  }

  failBefore(latestMs: number, why: () => CairnError): void {
    this.#waiters.failBefore(latestMs, why);
  }
}
