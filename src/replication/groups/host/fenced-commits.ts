import type { Revision } from '../../../base/times.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Group } from '../group.ts';
import { settling, Waiters } from '../waiters.ts';
import type { TurnSchedule } from './turn-schedule.ts';

interface Fence {
  above: Revision;
  /** Callers of `whenNotFenced`. */
  readonly waiters: Waiters;
}

/**
 * Sets commit fences in the groups that this node leads, while a snapshot read chooses its read timestamp
 * (rule scans-hold-later-commits).
 */
export class FencedCommits {
  readonly #clock: Clock;
  readonly #turns: TurnSchedule;
  /** Contains only the groups with a commit fence. */
  readonly #fences = new Map<Group, Fence>();

  constructor(clock: Clock, turns: TurnSchedule) {
    this.#clock = clock;
    this.#turns = turns;
  }

  /** Blocks commits above `above`. Infinity removes the commit fence. Has no effect unless this replica leads. */
  fence(group: Group, above: Revision): void {
    const fence = this.#fences.get(group);
    if (fence === undefined) {
      if (above < Infinity) this.#fences.set(group, { above, waiters: new Waiters() });
    } else if (above < Infinity) fence.above = above;
    else this.#fences.delete(group);
    group.raft.setCommitFence(above);
    if (group.raft.hasReady) this.#turns.schedule(group);
    fence?.waiters.settleUpTo(above, null);
  }

  /** Resolves when no commit fence is below `timestamp`; null if none is. Commit fences expire, so this is soon. */
  whenNotFenced(group: Group, timestamp: Revision): Promise<void> | null {
    const fence = this.#fences.get(group);
    if (fence === undefined || fence.above >= timestamp) return null;
    return new Promise((resolve, reject) => {
      fence.waiters.add(timestamp, this.#clock.monotonicMs(), settling(resolve, reject));
    });
  }
}
