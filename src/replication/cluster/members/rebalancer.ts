import type { Group } from '../../groups/group.js';
import type { ClusterContext } from '../context.js';
import type { ClusterMap } from './cluster-map.js';
import { desiredPlacementsOf, type DesiredPlacement, type DesiredPlacements } from './desired-placement.js';
import type { Setting } from '../settings.js';
import { nextChange } from './next-change.js';
import { holdsMoves } from './split-state.js';
import { inOtherZones } from './zones.js';

/**
 * Partitions that a node copies to new members at a time. Their snapshots share its disk and its
 * bandwidth with everything else.
 */
const MAX_MOVING = 2;

/** 2 s. A move to a member that has not responded for longer no longer counts against MAX_MOVING. */
const GONE_TICKS = 40;

export interface RebalancerOptions extends Pick<ClusterContext, 'host' | 'logger'> {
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
  #goalsFor: ClusterMap | null = null;
  #goals: DesiredPlacements | null = null;
  #isBusy = false;

  constructor(options: RebalancerOptions) {
    this.#options = options;
  }

  /** Takes the next steps. Returns whether there is more to do soon. */
  reconcile(): boolean {
    const { host, map, logger } = this.#options;
    const { goals } = this;
    if (goals === null) return false;
    let steps = this.#step(host.meta, goals.meta, true) === 'none' ? 0 : 1;
    if (holdsMoves(map.current!.split, host.groups.length)) return steps > 0;
    let moving = 0;
    for (const [partition, group] of host.groups.entries())
      if (this.#isMoving(group, goals.partitions[partition]!)) moving++;
    for (const [partition, group] of host.groups.entries()) {
      const step = this.#step(group, goals.partitions[partition]!, moving < MAX_MOVING);
      if (step !== 'none') steps++;
      if (step === 'added') moving++;
    }
    const isBusy = steps + moving > 0;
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

  #step(group: Group, goal: DesiredPlacement, mayAdd: boolean): 'added' | 'changed' | 'none' {
    const { host, map, isUp, logger } = this.#options;
    const { raft } = group;
    if (!group.isServing || raft.configurationIndex > raft.commitIndex) return 'none';
    const caughtUp = new Set(raft.progress.filter((member) => member.caughtUp).map(({ id }) => id));
    const change = nextChange(raft.configuration, goal, map.current!, (id) => caughtUp.has(id) || id === raft.id);
    if (change === null) return 'none';
    // This node is to be removed from the group, so it hands over first. If it led until its
    // removal is committed, the others might notice late that it is gone.
    if (change.remove?.includes(raft.id) === true && host.leadership.transferBeforeRemoval(group)) return 'changed';
    const added = change.addLearners ?? [];
    const areUp = added.every(({ nodeId }) => isUp(nodeId) || nodeId === host.nodeId);
    // The meta group adds a node even if it is down. Only members can be detected as lost, and no learner is promoted
    // while a node is missing from the group.
    if (added.length > 0 && group !== host.meta && !(mayAdd && areUp)) return 'none';
    const outcome = host.changeMembers(group, change);
    if (typeof outcome === 'string') return 'none';
    logger.debug({ partition: group.partition, ...change }, 'changing which nodes hold the replicas of the partition');
    return added.length > 0 ? 'added' : 'changed';
  }

  /**
   * Whether a new member is receiving its copy. A lagging voter does not count as a move: its disk may be full, and its
   * replicas must then be able to move to other nodes.
   */
  #isMoving(group: Group, goal: DesiredPlacement): boolean {
    const { raft } = group;
    if (!group.isServing) return false;
    return raft.progress.some(
      ({ id, nodeId, caughtUp, silentTicks }) =>
        !caughtUp &&
        raft.configuration.member(id)?.incoming === 'learner' &&
        goal.nodes.includes(nodeId) &&
        silentTicks < GONE_TICKS &&
        this.#options.isUp(nodeId),
    );
  }
}
