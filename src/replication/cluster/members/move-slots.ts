// A node moves only a few partitions at a time, because the copies share its disk and its bandwidth with everything
// else. But a move may never end: its source may be damaged, or its target full. Such a move must not keep its slot (rule
// stalled-work-yields). It still goes on, and its snapshot is retried.

import type { Clock } from '../../../ports/clock.ts';
import type { Group } from '../../groups/group.ts';
import type { MemberProgress } from '../../raft/raft.ts';

/** The limit on the moves that advance, and on the moves to one node, including its stalled moves. */
const MAX_MOVING = 2;
/** A learner has stalled if it has acknowledged nothing new for this long, and no snapshot is queued or on its way. */
const STALL_MS = 5000;
/** After this long, a stalled move no longer delays other moves to its node, because the cause may be its partition. */
const MAX_STALL_MS = 5 * 60_000;

/** What a learner has acknowledged, and since when. */
interface Position {
  readonly match: number;
  readonly sinceMs: number;
}

/** Decides whether another move may begin. Each round of the rebalancer counts the moves anew. */
export class MoveSlots {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** By group and member. */
  #positions = new Map<string, Position>();
  #advancing = 0;
  /** The node of each learner that counts. */
  #targets: string[] = [];

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** `moves` has the learners that each group is copied to. */
  recount(moves: ReadonlyMap<Group, readonly MemberProgress[]>): void {
    const nowMs = this.#clock.monotonicMs();
    const earlier = this.#positions;
    this.#positions = new Map();
    this.#advancing = 0;
    this.#targets = [];
    for (const [{ groupId, raft }, learners] of moves) {
      // A damaged member leads only while no voter is intact, and its snapshots fail at the damage.
      if (raft.isDamaged) continue;
      let isAdvancing = false;
      for (const { id, nodeId, match, isReceivingSnapshot, isSnapshotQueued } of learners) {
        const name = `${groupId}:${id}`;
        const position = earlier.get(name);
        const sinceMs = position?.match === match && !isSnapshotQueued ? position.sinceMs : nowMs;
        this.#positions.set(name, { match, sinceMs });
        const stalledMs = isReceivingSnapshot ? 0 : nowMs - sinceMs;
        if (stalledMs < STALL_MS) isAdvancing = true;
        if (stalledMs < MAX_STALL_MS) this.#targets.push(nodeId);
      }
      if (isAdvancing) this.#advancing++;
    }
  }

  hasRoomFor(nodeIds: readonly string[]): boolean {
    const movesTo = (nodeId: string): number => this.#targets.filter((target) => target === nodeId).length;
    return this.#advancing < MAX_MOVING && nodeIds.every((nodeId) => movesTo(nodeId) < MAX_MOVING);
  }

  /** A move to these nodes has begun. */
  take(nodeIds: readonly string[]): void {
    this.#advancing++;
    this.#targets.push(...nodeIds);
  }
}
