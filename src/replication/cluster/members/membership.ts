// Nodes join, leave and fail, and replicas must follow without a coordinator whose orders could be
// lost. So the cluster map states only who the members are. Each Raft leader derives the desired
// placement from it and reconciles its own group, by learners and joint consensus. This file
// handles requests that change the map, and runs the reconciliation loops of this node.
import type { Redundancy, ZoneStatus } from '../../../base/cluster-json.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { CairnError } from '../../../base/errors.ts';
import { LOWEST_VERSION } from '../../../base/versions.ts';
import type { Timer } from '../../../ports/clock.ts';
import { MEMBERS_PER_TERM, NO_MEMBER, type MemberId } from '../../raft/entry.ts';
import type { Group } from '../../groups/group.ts';
import type { ClusterContext } from '../context.ts';
import { everyOnMetaLeader } from '../jobs.ts';
import { checkFence, RpcEndpoint, type Fenced } from '../leader-rpc.ts';
import { nodeZones, type NodeZonesOptions } from '../zones/node-zones.ts';
import { placementOf } from './node-report.ts';
import { MembershipController, type MembershipControllerOptions } from './membership-controller.ts';
import {
  changesMap,
  mustKnow,
  nodeOf,
  versionOf,
  withAcceptedCopies,
  withLeaderZone,
  withNode,
  withState,
  withWeight,
  type ClusterMap,
  type NodeDescriptor,
  type RemovedNode,
} from './cluster-map.ts';
import { movesOf, redundancyOf, type Moves, type Placement } from './moves.ts';
import { Rebalancer, type RebalancerOptions } from './rebalancer.ts';
import {
  MEMBERSHIP,
  type ClusterResponse,
  type GoneResponse,
  type LeadResponse,
  type MapRequest,
  type MembershipResponse,
  type MembershipRequest,
} from './requests.ts';
import { committedCount } from './split-state.ts';

/** How often a node checks whether something has to change. */
const POLL_INTERVAL_MS = 500;
const BUSY_POLL_MS = 50;
const RPC_TIMEOUT_MS = 2_000;
/** A busy node may miss a `leave` request. */
const MAX_FAILED_LEAVES = 5;
/** A replica that hears no leader for this many checks asks whether it is still a member. */
const SILENT_TICKS = 4;
/** The data of a replica that has left stay for this long, for reads that began before. */
const KEPT_MS = 30_000;

export interface MembershipOptions
  extends ClusterContext, MembershipControllerOptions, RebalancerOptions, Pick<NodeZonesOptions, 'peers'> {
  /** The value of `--zone`. */
  readonly zone?: string;
  readonly clusterId: string;
  /** What the map should say of this node. */
  readonly descriptor: () => NodeDescriptor;
  /** Begins to drain the clients of this node, and returns whether that has finished. */
  readonly prepareRemoval?: (epoch: number) => boolean;
  /** This node was removed from the cluster, so its process may end. */
  readonly onRemoved: () => void;
}

/** This node's part in membership changes: it handles membership requests and runs the periodic reconciliation. */
export class Membership {
  readonly #options: MembershipOptions;
  readonly #endpoint: RpcEndpoint<MembershipRequest, MembershipResponse>;
  readonly #controller: MembershipController;
  readonly #rebalancer: Rebalancer;
  readonly #silentTicks = new Map<Group, number>();
  /** Replicas that have left, and when their data are deleted. */
  readonly #left = new Map<Group, number>();
  /** By node: the `leave` requests that have failed in a row. */
  readonly #failedLeaves = new Map<string, number>();
  #downSinceMs: ReadonlyMap<string, number> = new Map();
  #isBusy = false;
  /** When the full set of checks last ran. The rebalancer alone can run more often. */
  #tickedMs = -Infinity;
  #isChecking = false;
  #isClosed = false;
  /** The peers reject this node, because it was removed. */
  isRemoved = false;
  #timer: Timer | null = null;
  #controllerTimer: Timer | null = null;

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#endpoint = new RpcEndpoint(options, MEMBERSHIP, RPC_TIMEOUT_MS, (request, from) =>
      this.handle(request, from),
    );
    this.#controller = new MembershipController(options, options.prepareRemoval && this.#isDrained.bind(this));
    this.#rebalancer = new Rebalancer(options);
  }

  /**
   * Starts the regular checks, when the node serves. Resolves after the first one: a single node
   * has its map by then.
   */
  async start(): Promise<void> {
    const reconcile = (): Promise<void> => this.#controller.reconcile();
    await this.#attempt(reconcile);
    await this.#tick();
    if (this.#isClosed) return;
    this.#timer = this.#next();
    this.#controllerTimer = everyOnMetaLeader(this.#options, POLL_INTERVAL_MS, reconcile);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#controllerTimer?.cancel();
  }

  get map(): ClusterMap | null {
    return this.#options.map.current;
  }

  /** What still has to move in the whole cluster, as far as this node knows. Null without a map. */
  get moves(): Moves | null {
    return this.#movesOf((group) => this.#placementOf(group));
  }

  /** How many copies the data has, as far as this node knows. Null without a map. */
  get redundancy(): Redundancy | null {
    const { host, replicationFactor, clock, deadAfterMs } = this.#options;
    const dead = [...this.#downSinceMs]
      .filter(([, sinceMs]) => clock.monotonicMs() - sinceMs >= deadAfterMs)
      .map(([nodeId]) => nodeId);
    const { goals } = this.#rebalancer;
    const placements = host.groups.map((group) => this.#placementOf(group));
    return goals === null ? null : redundancyOf(this.map!, replicationFactor, goals.partitions, placements, dead);
  }

  /** Like `moves`, for the partitions that this node leads. The sum over all nodes is the cluster's total. */
  get ledMoves(): Moves | null {
    return this.#movesOf((group) => (group.isServing ? placementOf(group.raft) : null));
  }

  /** The zones, and which of them may fail. Null while no node has one. */
  get zones(): ZoneStatus | null {
    return nodeZones(this.#options, this.map);
  }

  #placementOf(group: Group): Placement | null {
    return group.isPresent ? placementOf(group.raft) : this.#options.directory.report(group.partition);
  }

  #movesOf(placement: (group: Group) => Placement | null): Moves | null {
    const { goals } = this.#rebalancer;
    return goals === null ? null : movesOf(goals.partitions, this.#options.host.groups.map(placement));
  }

  // --- Requests.

  /**
   * Asks the leader of the meta group, again and again until the request timeout. After
   * `deadline_exceeded` the change may have happened. It is safe to ask again.
   */
  async request(request: MapRequest): Promise<ClusterResponse> {
    return (await this.#endpoint.callLeader(request)) as ClusterResponse;
  }

  acceptCopies(copies: number): Promise<void> {
    return this.#options.map.update((map) => {
      if (map === null) throw noMapYet();
      return withAcceptedCopies(map, copies, this.#options.replicationFactor);
    });
  }

  /**
   * Makes the node lead the partition, and resolves when it does. This asks the node first, so that
   * it keeps the leadership that it is given. Then it asks the leader to hand over, and then the
   * node again. Rejects with `leadership_refused` if the node can't lead.
   */
  async lead(partition: number, nodeId: string): Promise<LeadResponse> {
    const { host, isUp, nodeId: self } = this.#options;
    const group = host.groups[partition];
    if (group === undefined) {
      throw new CairnError(
        'invalid_request',
        `expected a partition from 0 to ${host.groups.length - 1}, found ${partition}`,
      );
    }
    const first = nodeId === self || isUp(nodeId) ? nodeId : null;
    return (await this.#endpoint.callLeader({ kind: 'lead', partition, nodeId }, group, first)) as LeadResponse;
  }

  /** Handles a request of another node, or with `from` null of this one. */
  async handle(request: MembershipRequest & Fenced, from: string | null): Promise<MembershipResponse> {
    // Only a node's announcement about itself is forwarded to the leader. See `#announce`.
    if (request.kind === 'join' && request.nodeId === from) return this.request(request);
    if (request.kind === 'gone') return this.#gone(request.members);
    if (request.kind === 'lead') return this.#lead(request);
    if (request.kind === 'leave') return { isDrained: this.#options.prepareRemoval?.(request.epoch) ?? true };
    const map = await this.#options.map.change((current) => {
      if (request.kind === 'join') {
        this.#refuseTooEarly(request.nodeId, current);
        this.#refuseTakenName(request, current);
        this.#refuseOldRelease(request);
      }
      const next = changeOf(request, current);
      // A new node undoes nothing, because a removed data directory cannot join again. So many can join at once.
      if (next?.nodes.length === current!.nodes.length) checkFence(request, current!.epoch, 'the cluster map');
      return next;
    });
    if (map === null) throw noMapYet();
    const { clusterId, foundingPartitions, replicationFactor } = this.#options;
    const partitions = committedCount(map.split, this.#options.partitions);
    const hasSplit = partitions !== foundingPartitions;
    return { clusterId, partitions, ...(hasSplit && { foundingPartitions }), replicationFactor, map };
  }

  #lead(request: MembershipRequest & Fenced & { kind: 'lead' }): LeadResponse {
    const { partition, nodeId } = request;
    const { host, nodeId: self } = this.#options;
    const group = host.groups[partition];
    if (group === undefined) throw new CairnError('protocol_error', `partition ${partition} does not exist`);
    if (nodeId === self) host.leadership.keep(group);
    if (!group.isServing) throw host.notServing(group);
    if (nodeId === self) return { leader: nodeId };
    if (this.map !== null) mustKnow(this.map, nodeId);
    checkFence(request, group.raft.term, `the leader of partition ${partition}`);
    host.leadership.give(group, nodeId);
    throw new CairnError(
      'not_ready',
      `the leadership of partition ${partition} is being handed to node "${nodeId}"; ` +
        'retry to confirm that the handover has finished',
    );
  }

  /**
   * A removed node may join again only when its old member has left the meta group too. Otherwise
   * the new data directory would be taken for the old member. No node joins before `--upgrade-data`
   * has raised the map, because a new node adopts the map's version.
   */
  #refuseTooEarly(nodeId: string, map: ClusterMap | null): void {
    const { members } = this.#options.host.meta.raft.configuration;
    if (map === null || nodeOf(map, nodeId) !== undefined) return;
    if (versionOf(map) < LOWEST_VERSION)
      throw new CairnError('unavailable', 'the cluster is still raising its version; retry');
    if (!members.some((member) => member.nodeId === nodeId)) return;
    throw new CairnError('unavailable', `node "${nodeId}" was removed a moment ago, and cannot join again yet; retry`);
  }

  /** Without this check, `withNode` would mistake a duplicate node id for a lost disk, and advise removing the node. */
  #refuseTakenName({ nodeId, incarnation }: RemovedNode, map: ClusterMap | null): void {
    const { nodeId: self, isUp } = this.#options;
    const known = map === null ? undefined : nodeOf(map, nodeId);
    if (known === undefined || known.incarnation === incarnation) return;
    if (nodeId !== self && !isUp(nodeId)) return;
    throw new CairnError(
      'membership_refused',
      `a node named "${nodeId}" is running in this cluster already; choose another --node-id`,
    );
  }

  /**
   * The node that passed the request on may not have known the version yet. This leader does, as it
   * has just read the map. A member that only tells its address was checked in its hello.
   */
  #refuseOldRelease({ nodeId, highestVersion }: MapRequest & { kind: 'join' }): void {
    if (highestVersion === undefined) return;
    const reason = this.#options.version.tooOldReason(nodeId, highestVersion);
    if (reason !== null && !bugPlanted('version-join-unchecked')) throw new CairnError('membership_refused', reason);
  }

  /**
   * A leader that has committed an entry of its own term has all committed entries. So a member
   * that was added in this term or before, and is not in the committed configuration, is gone for
   * good: ids are never given twice.
   */
  #gone(members: readonly (readonly [group: number, member: MemberId])[]): GoneResponse {
    const { allGroups } = this.#options.host;
    const gone = members.filter(([groupId, member]) => {
      const group = allGroups[groupId];
      if (bugPlanted('membership-gone-unsettled'))
        return group?.isPresent === true && !group.raft.configuration.has(member);
      if (group?.isServing !== true) return false;
      const { configuration, configurationIndex, commitIndex, term } = group.raft;
      const isSettled = configurationIndex <= commitIndex && !configuration.joint;
      return isSettled && Math.floor(member / MEMBERS_PER_TERM) <= term && !configuration.has(member);
    });
    return { gone: gone.map(([groupId]) => groupId) };
  }

  // --- Periodic work.

  #next(): Timer {
    return this.#options.clock.setTimer(this.#isBusy ? BUSY_POLL_MS : POLL_INTERVAL_MS, () => {
      if (this.#isClosed) return;
      void this.#tick();
      this.#timer = this.#next();
    });
  }

  /** The checks may wait for a quorum or for disk space. Replicas move meanwhile (rule stalled-work-yields). */
  async #tick(): Promise<void> {
    this.#isBusy = this.#rebalancer.reconcile();
    const nowMs = this.#options.clock.monotonicMs();
    this.#noteDownNodes(nowMs);
    if (this.#isChecking || nowMs - this.#tickedMs < POLL_INTERVAL_MS) return;
    this.#tickedMs = nowMs;
    this.#isChecking = true;
    await this.#attempt(() => this.#announce());
    await this.#attempt(() => this.#askWhetherGone());
    await this.#attempt(() => this.#forgetLeft());
    this.#isChecking = false;
  }

  #noteDownNodes(nowMs: number): void {
    const { host, isUp } = this.#options;
    const down = this.map?.nodes.filter(({ nodeId }) => nodeId !== host.nodeId && !isUp(nodeId)) ?? [];
    this.#downSinceMs = new Map(down.map(({ nodeId }) => [nodeId, this.#downSinceMs.get(nodeId) ?? nowMs]));
  }

  /** A failed task is retried later. The other tasks still run, because the failed task may depend on them. */
  async #attempt(task: () => Promise<void>): Promise<void> {
    try {
      await task();
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      this.#options.logger.debug({ reason: error.message }, 'a membership task has failed and will be retried');
    }
  }

  /**
   * Announces this node's address and zone. After an address change, the leader cannot reach this node, so this node
   * does not know the leader. Another node then forwards the request.
   */
  async #announce(): Promise<void> {
    const { host, isUp } = this.#options;
    const descriptor = this.#options.descriptor();
    const { map } = this;
    if (map === null || nodeOf(map, descriptor.nodeId)?.incarnation !== descriptor.incarnation) return;
    if (!changesMap(map, descriptor)) return;
    const other = host.leaderOf(host.meta) === null ? map.nodes.find(({ nodeId }) => isUp(nodeId)) : undefined;
    await this.#endpoint.callLeader({ kind: 'join', ...descriptor }, host.meta, other?.nodeId);
  }

  /**
   * Raft does not tell a learner that it was removed, nor a member that was away. So the node asks
   * the others. This is not for the meta group: other nodes refuse a node that is not in their map.
   */
  async #askWhetherGone(): Promise<void> {
    const { host, isUp, nodeId: self, logger } = this.#options;
    const members: [number, MemberId][] = [];
    for (const group of host.groups) {
      const { raft } = group;
      const isHeard = !group.isPresent || (raft.leader !== NO_MEMBER && raft.configuration.has(raft.id));
      const ticks = isHeard ? 0 : (this.#silentTicks.get(group) ?? 0) + 1;
      this.#silentTicks.set(group, ticks);
      if (ticks >= SILENT_TICKS) members.push([group.groupId, raft.id]);
    }
    if (members.length === 0) return;
    // The map may be in a damaged table, whose repair waits for a replica that is gone.
    const nodes = this.map?.nodes ?? host.meta.raft.configuration.members;
    const others = nodes.filter(({ nodeId }) => nodeId !== self && isUp(nodeId));
    const answers = await Promise.all(
      others.map(({ nodeId }) => this.#endpoint.call(nodeId, { kind: 'gone', members }).catch(() => ({ gone: [] }))),
    );
    for (const groupId of new Set(answers.flatMap((answer) => (answer as GoneResponse).gone))) {
      const group = host.allGroups[groupId];
      const asked = members.find(([id]) => id === groupId)?.[1];
      if (group === undefined || group.raft.id !== asked || !host.changes.leave(group)) continue;
      logger.info(
        { partition: group.partition },
        'this node has dropped its replica of a partition, because other nodes now hold the partition',
      );
      this.#left.set(group, this.#options.clock.monotonicMs() + KEPT_MS);
    }
  }

  /** A node that is down, or too busy to respond, must not block its removal. */
  async #isDrained(nodeId: string, epoch: number): Promise<boolean> {
    const response = await this.#endpoint.call(nodeId, { kind: 'leave', epoch }).catch(() => null);
    const failures = (this.#failedLeaves.get(nodeId) ?? 0) + 1;
    this.#failedLeaves.delete(nodeId);
    if (response !== null) return 'isDrained' in response && response.isDrained;
    if (failures === MAX_FAILED_LEAVES || !this.#options.host.health.hears(nodeId)) return true;
    this.#failedLeaves.set(nodeId, failures);
    return false;
  }

  /** Called when peers reject this node as removed. The node no longer has any replica. */
  leaveCluster(): void {
    const { host, onRemoved } = this.#options;
    if (this.isRemoved || this.#isClosed || !host.changes.leave(host.meta)) return;
    this.isRemoved = true;
    // If the removal is not persisted, the peers reject the node again at its next start.
    void this.#attempt(() => host.changes.forget(host.meta)).then(onRemoved);
  }

  async #forgetLeft(): Promise<void> {
    const { host, clock } = this.#options;
    for (const [group, untilMs] of this.#left) {
      if (!group.isPresent && clock.monotonicMs() < untilMs) continue;
      this.#left.delete(group);
      await host.changes.forget(group);
    }
  }
}

function changeOf(request: MapRequest, map: ClusterMap | null): ClusterMap | null {
  if (map === null) throw noMapYet();
  switch (request.kind) {
    case 'join':
      return withNode(map, request);
    case 'state':
      return withState(map, request.nodeId, request.state);
    case 'weight':
      return withWeight(map, request.nodeId, request.weight);
    case 'leader-zone':
      return withLeaderZone(map, request.zone);
  }
}

function noMapYet(): CairnError {
  return new CairnError(
    'unavailable',
    'the initial members of the cluster have not all connected to each other yet; retry',
  );
}
