import type { Revision } from '../../../base/times.ts';
import { LOWEST_VERSION } from '../../../base/versions.ts';
import type { LeaderCache } from './leader-cache.ts';
import type { ClusterContext } from '../context.ts';
import { storeBegin } from './bootstrap.ts';
import {
  firstMap,
  versionOf,
  withState,
  withVersion,
  withoutNode,
  type ClusterMap,
  type NodeDescriptor,
} from './cluster-map.ts';
import type { ClusterVersion } from './cluster-version.ts';
import type { Setting } from '../settings.ts';
import { zonesApply } from './zones.ts';

export interface MembershipControllerOptions extends Pick<ClusterContext, 'host' | 'clock' | 'logger'> {
  readonly map: Setting<ClusterMap>;
  readonly replicationFactor: number;
  /** A node that is silent for this long is marked as lost, and others take its replicas. */
  readonly deadAfterMs: number;
  /** The initial members with their data directories, or null until this node has met all of them. */
  readonly initialMembers: () => readonly NodeDescriptor[] | null;
  /** The revision at which the data directory was made. */
  readonly createdAt: Revision | undefined;
  /** This node has founded the cluster without `--partitions`. */
  readonly hasAutomaticCount?: boolean | undefined;
  readonly version: ClusterVersion;
  /** Knows the partitions that have no replica here. */
  readonly directory: Pick<LeaderCache, 'refresh' | 'report'>;
}

/** The message to log about a node after a change of the map. */
type NodeEvent = readonly [nodeId: string, what: string];
/** Tells a leaving node to drain its clients, and resolves with whether it has finished. */
type DrainCheck = (nodeId: string, epoch: number) => Promise<boolean>;

/**
 * The leader of the meta group runs this control loop over the cluster map: it makes the first map,
 * marks nodes as lost or back, and drops those that have left.
 */
export class MembershipController {
  readonly #options: MembershipControllerOptions;
  readonly #isDrained: DrainCheck | undefined;

  constructor(options: MembershipControllerOptions, isDrained?: DrainCheck) {
    this.#options = options;
    this.#isDrained = isDrained;
  }

  async reconcile(): Promise<void> {
    const { host, map, createdAt, hasAutomaticCount, version } = this.#options;
    if (!host.meta.isServing) return;
    if (map.current === null) {
      const initialMembers = this.#options.initialMembers();
      if (initialMembers === null) return;
      await map.change((current) => {
        if (current !== null) return null;
        const first = firstMap(initialMembers, storeBegin(host, createdAt), version.current);
        return { ...first, ...(hasAutomaticCount && { autoSplit: true }) };
      });
      return;
    }
    const seen = map.current;
    // Every node that can talk to this leader was started with --upgrade-data (rule raise-needs-the-flag).
    if (versionOf(seen) < LOWEST_VERSION) return this.#change(seen, withVersion(seen, LOWEST_VERSION)!, []);
    const { next, events } = this.#lostAndBack(seen);
    if (events.length > 0) return this.#change(seen, next, events);
    // This comes last, as it can fail while a partition has no quorum.
    const leaving = seen.nodes.filter(({ state }) => state === 'leaving');
    const holders = leaving.length === 0 ? null : await this.#holders();
    for (const { nodeId } of leaving) {
      if (holders?.has(nodeId) !== false) continue;
      if (this.#isDrained !== undefined && !(await this.#isDrained(nodeId, seen.epoch))) continue;
      await this.#change(seen, withoutNode(seen, nodeId)!, [[nodeId, 'has left the cluster']]);
      return;
    }
  }

  /**
   * The nodes of a zone fail and return together, so with zones one map change covers them all. Otherwise the first
   * node to return would start copying all replicas of its zone.
   */
  #lostAndBack(seen: ClusterMap): { readonly next: ClusterMap; readonly events: readonly NodeEvent[] } {
    let next = seen;
    const events: NodeEvent[] = [];
    for (const { nodeId, state } of seen.nodes) {
      if (events.length > 0 && !zonesApply(seen)) break;
      if (state === 'lost' && this.#isBack(nodeId)) {
        next = withState(next, nodeId, 'active')!;
        events.push([nodeId, 'is back']);
      }
      // Mark the node even if others are leaving or lost, because their replicas may be waiting to move to it.
      if (state === 'active' && this.#isSilent(nodeId) && this.#hasRoomWithout(next, nodeId)) {
        next = withState(next, nodeId, 'lost')!;
        events.push([nodeId, 'has been silent for too long: its replicas move to other nodes']);
      }
    }
    return { next, events };
  }

  /** Whether the node has not responded for `deadAfterMs` during this leader's term. */
  #isSilent(nodeId: string): boolean {
    const { host, deadAfterMs } = this.#options;
    const member = host.meta.raft.progress.find((each) => each.nodeId === nodeId);
    return member !== undefined && member.silentTicks * host.tickMs >= deadAfterMs;
  }

  /** Whether the node has responded to this leader. A low silence counter is not enough, as it resets on election. */
  #isBack(nodeId: string): boolean {
    const { host } = this.#options;
    const member = host.meta.raft.progress.find((each) => each.nodeId === nodeId);
    return nodeId === host.nodeId || (member !== undefined && member.clock > 0 && !this.#isSilent(nodeId));
  }

  /** The other active nodes are enough to hold all replicas. */
  #hasRoomWithout({ nodes }: ClusterMap, nodeId: string): boolean {
    const others = nodes.filter((node) => node.state === 'active' && node.nodeId !== nodeId);
    return others.length >= this.#options.replicationFactor;
  }

  /**
   * The nodes that have a replica of a partition or a vote in the meta group, according to the
   * current leaders. Null while a configuration is changing or a leader is missing.
   */
  async #holders(): Promise<ReadonlySet<string> | null> {
    const { host, directory, clock } = this.#options;
    const here = host.allGroups.filter(({ isCurrent }) => isCurrent);
    // A request to a leaderless partition would block other work until the request timeout.
    if (here.some((group) => host.leaderOf(group) === null)) return null;
    const elsewhere = host.groups.filter((group) => !here.includes(group));
    const askedMs = clock.monotonicMs();
    const reports = elsewhere.length === 0 ? [] : [directory.refresh()];
    await Promise.all([...reports, ...here.map((group) => host.linearize(group))]);
    const holders = new Set<string>();
    for (const group of here) {
      const { configuration, configurationIndex, commitIndex } = group.raft;
      // This replica may have left meanwhile. Then it knows no members.
      if (!group.isPresent || configurationIndex > commitIndex || configuration.joint) return null;
      for (const { id, nodeId } of configuration.members) {
        if (group !== host.meta || configuration.isVoter(id)) holders.add(nodeId);
      }
    }
    for (const { partition } of elsewhere) {
      const report = directory.report(partition);
      if (report === null || report.heardMs < askedMs || report.isChanging) return null;
      for (const { nodeId } of report.members) holders.add(nodeId);
    }
    return holders;
  }

  /** Changes nothing if the map has changed since `seen`, so that an operator's change is never overwritten. */
  async #change(seen: ClusterMap, next: ClusterMap, events: readonly NodeEvent[]): Promise<void> {
    const { map, logger } = this.#options;
    let isChanged = false;
    await map.change((current) => {
      isChanged = current === seen;
      return isChanged ? next : null;
    });
    if (isChanged) for (const [nodeId, what] of events) logger.warn({ node: nodeId }, `node ${nodeId} ${what}`);
  }
}
