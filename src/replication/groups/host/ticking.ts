import { failpoint } from '../../../base/failpoints.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';
import type { Raft } from '../../raft/raft.ts';
import type { Group } from '../group.ts';
import type { TableRepairs } from '../recovery/table-repairs.ts';
import { HEALTHY, type ClusterHealth } from '../health/cluster-health.ts';
import type { LatencySampler } from '../health/latency-sampler.ts';
import type { CatchUp } from './catch-up.ts';
import type { Leadership } from './leadership.ts';
import type { LogMonitor } from './log-monitor.ts';
import type { Proposing } from './proposing.ts';
import type { TurnLoop } from './turn-loop.ts';

/** How often leadership is balanced. 64 groups settle within some seconds. */
const TICKS_PER_BALANCE = 5;
/** Commit indexes are written to the log once a second. */
const TICKS_PER_RECORD = 20;

export interface TickingOptions {
  readonly groups: readonly Group[];
  readonly clock: Clock;
  readonly loop: TurnLoop;
  readonly proposing: Proposing;
  readonly catchUp: CatchUp;
  readonly logWatch: LogMonitor;
  readonly leadership: Leadership;
  readonly tableRepairs: TableRepairs;
  readonly health: ClusterHealth;
  readonly sampler: LatencySampler;
  readonly hasPeers: () => boolean;
  readonly checkClock: () => void;
  readonly tickMs: number;
  readonly takesPart: () => boolean;
}

/**
 * Gives ticks to all cores. Now and then it also balances leadership and records commit indexes.
 */
export class Ticking {
  readonly #options: TickingOptions;
  #ticks = 0;
  #lastMs: number;
  #timer: Timer;

  constructor(options: TickingOptions) {
    this.#options = options;
    this.#lastMs = options.clock.monotonicMs();
    this.#timer = this.#next();
  }

  close(): void {
    this.#timer.cancel();
  }

  #next(): Timer {
    const { clock, tickMs } = this.#options;
    failpoint('cluster-tick-set');
    return clock.setTimer(tickMs, () => {
      const now = clock.monotonicMs();
      const late = now - this.#lastMs > 2 * tickMs;
      this.#lastMs = now;
      // After a pause, the node reads what peers have sent before the cores see that time has
      // passed (rule sockets-before-timers).
      if (late) clock.defer(() => this.#tick());
      else this.#tick();
      this.#timer = this.#next();
    });
  }

  #checkHealth(): void {
    const { groups, health, sampler, proposing, hasPeers } = this.#options;
    // A node whose last peer has left must still be able to recover. A single node reports a full disk too.
    if (!hasPeers() && health.ownLeaderRank === HEALTHY && !health.hasFullPeers && !proposing.isDiskFull) return;
    const measurement = sampler.tick();
    if (measurement === null) return;
    health.measured(measurement);
    for (const group of groups) group.isOnBadDisk = health.hasBadDisk;
  }

  #moveLeaders(): void {
    const { proposing, logWatch, leadership } = this.#options;
    leadership.evacuate(this.#ticks);
    // A node that can't write hands its groups over (rule unable-leader-steps-down).
    // A node that shuts down may still win an election.
    if (proposing.isUnable || leadership.isLeaving) leadership.offerAll();
    else if (logWatch.isHanging) leadership.offerStuck();
    else leadership.balance(this.#ticks);
  }

  #tick(): void {
    const { groups, loop, proposing, takesPart } = this.#options;
    if (!takesPart()) return;
    this.#checkHealth();
    this.#options.checkClock();
    // Once the node accepts no more writes, leadership stays where it is.
    if (++this.#ticks % TICKS_PER_BALANCE === 0 && !proposing.isClosed) this.#moveLeaders();
    if (this.#ticks % TICKS_PER_RECORD === 0) loop.persisting.recordCommits(groups);
    this.#options.tableRepairs.tick();
    for (const group of groups) {
      const { raft } = group;
      this.#options.catchUp.tick(group);
      if (!group.isPresent || (group.isServing && isAlone(raft))) continue;
      group.tick();
      if (raft.hasReady) loop.turns.schedule(group);
    }
  }
}

/**
 * Whether the group has no other members, and therefore needs no heartbeats. Counting members is not enough, because a
 * leader that is being replaced by a single other member is not a member itself.
 */
function isAlone({ id, configuration: { members } }: Raft): boolean {
  return members.length === 1 && members[0]!.id === id;
}
