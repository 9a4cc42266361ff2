import type { Revision } from '../../../base/times.js';
import type { Clock } from '../../../ports/clock.js';
import type { Group } from '../group.js';
import { settling, Waiters } from '../waiters.js';
import type { TurnSchedule } from './turn-schedule.js';

interface Fence {
  above: Revision;
  /** Callers of `whenNotFenced`. */
  readonly waiters: Waiters;
}

/**
 * Fences commits above a revision in groups that this node leads, so that a scan finds a read
 * timestamp (rule scans-hold-later-commits).
 */
export class FencedCommits {
  readonly #clock: Clock;
  readonly #turns: TurnSchedule;
  /** Only groups with a fence are listed. */
  readonly #fences = new Map<Group, Fence>();

  constructor(clock: Clock, turns: TurnSchedule) {
    this.#clock = clock;
    this.#turns = turns;
  }

  /**
   * Nothing above `above` commits; Infinity ends the fence. Has no effect on a replica that does
   * not lead.
   */
  fence(group: Group, above: Revision): void {
    const fence = this.#fences.get(group);
    if (fence === undefined) {
      if (above < Infinity) this.#fences.set(group, { above, waiters: new Waiters() });
    } else if (above < Infinity) fence.above = above;
    else this.#fences.delete(group);
    group.raft.holdCommit(above);
    if (group.raft.hasReady) this.#turns.schedule(group);
    fence?.waiters.settleUpTo(above, null);
  }

  /**
   * Resolves when no commit at or below `timestamp` is fenced; null if none is. That is soon, as
   * fences end by themselves.
   */
  whenNotFenced(group: Group, timestamp: Revision): Promise<void> | null {
    const fence = this.#fences.get(group);
    if (fence === undefined || fence.above >= timestamp) return null;
    return new Promise((resolve, reject) => {
      fence.waiters.add(timestamp, this.#clock.monotonicMs(), settling(resolve, reject));
    });
  }
}
