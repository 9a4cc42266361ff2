import type { Group } from '../../groups/group.ts';
import type { MemberProgress } from '../../raft/raft.ts';
import type { ClusterContext } from '../context.ts';
import type { ClusterMap } from './cluster-map.ts';
import { desiredPlacementsOf, type DesiredPlacement, type DesiredPlacements } from './desired-placement.ts';
import type { Setting } from '../settings.ts';
import { MoveSlots } from './move-slots.ts';
import { nextChange } from './next-change.ts';
import { holdsMoves } from './split-state.ts';
import { inOtherZones } from './zones.ts';

/** 2 s. A move to a member that has not responded for longer takes no slot. */
const GONE_TICKS = 40;

export interface RebalancerOptions extends Pick<ClusterContext, 'host' | 'clock' | 'logger'> {
  readonly map: Setting<ClusterMap>;
  readonly partitions: number;
  readonly foundingPartitions: number;
  readonly replicationFactor: number;
  readonly isUp: (nodeId: string) => boolean;
}

/**
 * Moves the replicas of the groups that this node leads towards their desired placement. There is no coordinator whose
 * commands could be delayed, lost or contradictory (rule moves-carry-map-epoch). Each step depends only on the group's
 * configuration and the map, so a move continues after any crash.
 */
export class Rebalancer {
  readonly #options: RebalancerOptions;
  readonly #slots: MoveSlots;
  #goalsFor: ClusterMap | null = null;
  #goals: DesiredPlacements | null = null;
  #isBusy = false;

  constructor(options: RebalancerOptions) {
    this.#options = options;
    this.#slots = new MoveSlots(options.clock);
  }

  /** Takes the next steps. Returns whether there is more to do soon. */
  reconcile(): boolean {
    const { host, map, logger } = this.#options;
    const { goals } = this;
    if (goals === null) return false;
    let steps = this.#step(host.meta, goals.meta) ? 1 : 0;
    if (holdsMoves(map.current!.split, host.groups.length)) return steps > 0;
    const moves = new Map<Group, readonly MemberProgress[]>();
    for (const [partition, group] of host.groups.entries()) {
      const learners = this.#copyingLearners(group, goals.partitions[partition]!);
      if (learners.length > 0) moves.set(group, learners);
    }
    this.#slots.recount(moves);
    for (const [partition, group] of host.groups.entries())
      if (this.#step(group, goals.partitions[partition]!)) steps++;
    const isBusy = steps + moves.size > 0;
    if (isBusy && !this.#isBusy) logger.info({ epoch: map.current!.epoch }, 'moving replicas to other nodes');
    if (!isBusy && this.#isBusy)
      logger.info({ epoch: map.current!.epoch }, 'finished moving replicas for the partitions that this node leads');
    this.#isBusy = isBusy;
    return isBusy;
  }

  /** The goals of the current cluster map, or null if there is none yet. */
  get goals(): DesiredPlacements | null {
    const { host, map, partitions, foundingPartitions, replicationFactor } = this.#options;
    const { current } = map;
    if (current !== this.#goalsFor && current !== null) {
      this.#goals = desiredPlacementsOf(current, partitions, replicationFactor, foundingPartitions);
      this.#goalsFor = current;
      const { partitions: placements, leaders } = this.#goals;
      host.leadership.want(placements, { leaders, distant: inOtherZones(current, host.nodeId) });
    }
    return this.#goals;
  }

  /** Returns whether the group has taken a step. */
  #step(group: Group, goal: DesiredPlacement): boolean {
    const { host, map, isUp, logger } = this.#options;
    const { raft } = group;
    if (!group.isServing || raft.configurationIndex > raft.commitIndex) return false;
    const caughtUp = new Set(raft.progress.filter((member) => member.caughtUp).map(({ id }) => id));
    const change = nextChange(raft.configuration, goal, map.current!, (id) => caughtUp.has(id) || id === raft.id);
    if (change === null) return false;
    // This node is to be removed from the group, so it hands over first. If it led until its
    // removal is committed, the others might notice late that it is gone.
    if (change.remove?.includes(raft.id) === true && host.leadership.transferBeforeRemoval(group)) return true;
    const added = (change.addLearners ?? []).map(({ nodeId }) => nodeId);
    const areUp = added.every((nodeId) => isUp(nodeId) || nodeId === host.nodeId);
    // The meta group adds a node even if it is down. Only members can be detected as lost, and no learner is promoted
    // while a node is missing from the group.
    const needsSlot = added.length > 0 && group !== host.meta;
    if (needsSlot && !(areUp && this.#slots.hasRoomFor(added))) return false;
    const outcome = host.changeMembers(group, change);
    if (typeof outcome === 'string') return false;
    if (needsSlot) this.#slots.take(added);
    logger.debug({ partition: group.partition, ...change }, 'changing which nodes hold the replicas of the partition');
    return true;
  }

  /**
   * The new members that are receiving their copy. A lagging voter does not count as a move: its disk may be full, and its
   * replicas must then be able to move to other nodes.
   */
  #copyingLearners(group: Group, goal: DesiredPlacement): readonly MemberProgress[] {
    const { raft } = group;
    if (!group.isServing) return [];
    return raft.progress.filter(
      ({ id, nodeId, caughtUp, silentTicks }) =>
        !caughtUp &&
        raft.configuration.member(id)?.incoming === 'learner' &&
        goal.nodes.includes(nodeId) &&
        silentTicks < GONE_TICKS &&
        this.#options.isUp(nodeId),
    );
  }
}
