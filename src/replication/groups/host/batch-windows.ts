import { bugPlanted } from '../../../base/mutations.js';
import type { Clock } from '../../../ports/clock.js';
import type { Pacing } from '../../raft/pacing.js';
import type { Group } from '../group.js';
import type { TurnSchedule } from './turn-schedule.js';

/** The longest that a message is deferred, and so the most that a stalled follower adds to a write. */
export const BATCH_WINDOW_MS = 10;
/** No window opens for this long after a read on another node. Watches read every 200 ms. */
export const READERS_STAY_MS = 5000;

export interface BatchWindowsOptions {
  /** The `Pacing` that the cores of all partitions share. */
  readonly pacing: Pacing;
  readonly groups: readonly Group[];
  readonly clock: Clock;
  /** Default: READERS_STAY_MS. */
  readonly readersStayMs?: number | undefined;
}

/**
 * Decides when leaders defer the messages that no commit depends on (raft/pacing.ts). A turn that sends entries opens a
 * window. Deferred messages are sent when the window ends, which opens the next window. The first write after an idle
 * period is therefore sent to all followers immediately.
 */
export class BatchWindows {
  readonly #pacing: Pacing;
  readonly #groups: readonly Group[];
  readonly #clock: Clock;
  readonly #turns: TurnSchedule;
  readonly #readersStayMs: number;
  #hasTimer = false;
  #readElsewhereMs = -Infinity;

  constructor({ pacing, groups, clock, readersStayMs = READERS_STAY_MS }: BatchWindowsOptions, turns: TurnSchedule) {
    this.#pacing = pacing;
    this.#groups = groups;
    this.#clock = clock;
    this.#turns = turns;
    this.#readersStayMs = readersStayMs;
  }

  /** Called after the messages of a turn have been sent. */
  turnEnded(): void {
    const pacing = this.#pacing;
    if (!pacing.hasSentEntries) return;
    pacing.hasSentEntries = false;
    if (this.#hasTimer || this.#clock.monotonicMs() - this.#readElsewhereMs < this.#readersStayMs) return;
    pacing.defers = true;
    this.#hasTimer = true;
    this.#clock.setTimer(BATCH_WINDOW_MS, this.#onTimer);
  }

  /** Suspends deferring, because a read on another node waits for that node's replicas to catch up. */
  readElsewhere(): void {
    if (bugPlanted('cluster-readers-wait-for-batches')) return;
    this.#readElsewhereMs = this.#clock.monotonicMs();
    if (this.#pacing.defers) this.#end();
  }

  readonly #onTimer = (): void => {
    this.#hasTimer = false;
    if (!bugPlanted('cluster-window-never-ends')) this.#end();
  };

  #end(): void {
    this.#pacing.defers = false;
    for (const group of this.#groups) if (group.raft.hasDeferred) this.#turns.schedule(group);
  }
}
