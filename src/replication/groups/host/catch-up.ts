// A rolling restart must not stop the next node while this node lacks data. A returning replica cannot tell by itself
// how far behind it is: heartbeats name only the commit index that it has, and a few entries may be very large. So
// the replica asks its leader with a ReadIndex round, until it has applied a round's index in a short time.

import type { Clock } from '../../../ports/clock.ts';
import { NO_MEMBER } from '../../raft/entry.ts';
import type { Group } from '../group.ts';

/** A round includes a round trip to the leader, the leader's round trip to a quorum, and the lag under steady writes. */
const MAX_ROUND_MS = 1000;

export interface CatchUpOptions {
  readonly groups: readonly Group[];
  readonly clock: Clock;
  readonly linearize: (group: Group) => Promise<unknown>;
  /** The round trip to the farthest node, or 0 on fast links. */
  readonly roundTripMs: () => number;
}

export class CatchUp {
  readonly #options: CatchUpOptions;
  /** A group that is missing here needs a round. */
  readonly #states = new Map<Group, 'asking' | 'caught-up'>();

  constructor(options: CatchUpOptions) {
    this.#options = options;
  }

  /** Whether the local replica hears no leader, or is catching up. */
  isLagging(group: Group): boolean {
    return group.isPresent && !(isFollowing(group) && (group.isServing || this.#states.get(group) === 'caught-up'));
  }

  get laggingCount(): number {
    return this.#options.groups.filter((group) => this.isLagging(group)).length;
  }

  tick(group: Group): void {
    if (!isFollowing(group)) this.reset(group);
    else if (group.isServing) this.#states.set(group, 'caught-up');
    else if (!this.#states.has(group)) void this.#ask(group);
  }

  /** The replica may have missed entries. */
  reset(group: Group): void {
    if (this.#states.get(group) === 'caught-up') this.#states.delete(group);
  }

  async #ask(group: Group): Promise<void> {
    const { clock, linearize, roundTripMs } = this.#options;
    const dueMs = clock.monotonicMs() + MAX_ROUND_MS + 2 * roundTripMs();
    this.#states.set(group, 'asking');
    const isInTime = await linearize(group).then(
      () => clock.monotonicMs() <= dueMs,
      () => false,
    );
    if (isInTime) this.#states.set(group, 'caught-up');
    else this.#states.delete(group);
  }
}

function isFollowing({ isCurrent, raft }: Group): boolean {
  return isCurrent && raft.leader !== NO_MEMBER;
}
