import { bugPlanted } from '../../../base/mutations.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Pacing } from '../../raft/pacing.ts';
import type { Group } from '../group.ts';
import type { TurnSchedule } from './turn-schedule.ts';

/** The shortest window, and the most that a stalled follower adds to a write. */
export const BATCH_WINDOW_MS = 10;
/** The longest window, and so the longest that a message is deferred. */
export const MAX_BATCH_WINDOW_MS = 40;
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
 *
 * A batch costs an append and an acknowledgement for each partition, however few entries the partition has. A window is
 * therefore extended while writes keep arriving and commit without the deferred messages.
 */
export class BatchWindows {
  readonly #pacing: Pacing;
  readonly #groups: readonly Group[];
  readonly #clock: Clock;
  readonly #turns: TurnSchedule;
  readonly #readersStayMs: number;
  #hasTimer = false;
  #openedMs = 0;
  /** Whether entries were sent since the window was opened or extended. */
  #hasNewEntries = false;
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
    this.#hasNewEntries = true;
    if (this.#hasTimer) return;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#readElsewhereMs < this.#readersStayMs) return;
    pacing.defers = true;
    this.#openedMs = nowMs;
    this.#keepOpen(BATCH_WINDOW_MS);
  }

  #keepOpen(durationMs: number): void {
    this.#hasNewEntries = false;
    this.#hasTimer = true;
    this.#clock.setTimer(durationMs, this.#onTimer);
  }

  /** Suspends deferring, because a read on another node waits for that node's replicas to catch up. */
  readElsewhere(): void {
    if (bugPlanted('cluster-readers-wait-for-batches')) return;
    this.#readElsewhereMs = this.#clock.monotonicMs();
    if (this.#pacing.defers) this.#end();
  }

  readonly #onTimer = (): void => {
    this.#hasTimer = false;
    const extensionMs = this.#pacing.defers && this.#hasNewEntries ? this.#extensionMs() : 0;
    if (extensionMs >= 1) this.#keepOpen(extensionMs);
    else if (!bugPlanted('cluster-window-never-ends')) this.#end();
  };

  /** The time until the oldest pending write has waited for BATCH_WINDOW_MS, or the window has its maximum length. */
  #extensionMs(): number {
    const nowMs = this.#clock.monotonicMs();
    let oldestMs = nowMs;
    for (const group of this.#groups) {
      if (group.pendingCount > 0) oldestMs = Math.min(oldestMs, group.pendingAt(0).appendedAtMs);
    }
    return Math.min(oldestMs + BATCH_WINDOW_MS, this.#openedMs + MAX_BATCH_WINDOW_MS) - nowMs;
  }

  #end(): void {
    this.#pacing.defers = false;
    for (const group of this.#groups) if (group.raft.hasDeferred) this.#turns.schedule(group);
  }
}
