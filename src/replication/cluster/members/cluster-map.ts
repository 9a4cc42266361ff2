import { CairnError } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import { HIGHEST_VERSION, UNNAMED_VERSION } from '../../../base/versions.ts';
import { defineSetting, type SettingDefinition } from '../settings.ts';
import type { Member } from './members.ts';
import { isSplitState, type SplitPlan, type SplitState } from './split-state.ts';
import { isZone, nodesWithoutZone, zonesApply, zonesOf } from './zones.ts';

/**
 * The state of a node in the cluster.
 *
 * - `active`: holds replicas, as many as its weight asks for.
 * - `draining`: stays a node, but its replicas move to others.
 * - `leaving`: like `draining`, and it leaves the cluster when the last replica has moved.
 * - `lost`: silent for too long, so others take its replicas. Active again when it is back.
 */
export type NodeState = 'active' | 'draining' | 'leaving' | 'lost';

export interface MapNode extends Member {
  /**
   * The random id of its data directory. Another directory under the same name is not this node
   * (rule new-directory-new-member).
   */
  readonly incarnation: string;
  /** The port of the binary client protocol on the same host, or 0 if unknown. */
  readonly clientPort: number;
  /** See zones.ts. Absent if it has none. */
  readonly zone?: string;
  readonly weight: number;
  readonly state: NodeState;
}

/** A data directory that must never take part again. */
export interface RemovedNode {
  readonly nodeId: string;
  readonly incarnation: string;
}

/** The properties that a node announces about itself. */
export type NodeDescriptor = Omit<MapNode, 'weight' | 'state'>;

/**
 * The nodes of the cluster. Each change is an entry of the meta group, which has a replica on every node. Changes
 * preserve unknown JSON fields of the map and of its nodes.
 */
export interface ClusterMap {
  /** Rises by one with each change. */
  readonly epoch: number;
  /** The nodes are sorted by id. */
  readonly nodes: readonly MapNode[];
  /** The nodes that were removed last, the newest at the end. */
  readonly removed: readonly RemovedNode[];
  /**
   * All revisions of this store are above this one (rule history-has-a-begin). It never changes.
   * Absent if the cluster began at version 5.
   */
  readonly beganAt?: Revision;
  /** The cluster version (base/versions.ts). It only rises. Read it with `versionOf`. */
  readonly version?: number;
  /** The zone whose nodes lead. Set only while zones are in effect and this zone has a node. */
  readonly leaderZone?: string;
  /** The latest split of the partitions. */
  readonly split?: SplitState;
  /** Whether the cluster splits its partitions by itself as it grows. */
  readonly autoSplit?: boolean;
  readonly plannedSplit?: SplitPlan | undefined;
  /** The highest number of nodes for which the partition count has sufficed. Only more nodes count as growth. */
  readonly balancedNodes?: number | undefined;
  /** Read it with `acceptedCopiesOf`. */
  readonly acceptedCopies?: number;
}

const NODE_STATES: readonly NodeState[] = ['active', 'draining', 'leaving', 'lost'];
export const MAX_NODES = 100;
export const MAX_WEIGHT = 100;
/** Older removals are forgotten. Such a node is then rejected with `not_admitted` instead of `removed`. */
const REMEMBERED_REMOVALS = 100;

export function firstMap(
  nodes: readonly NodeDescriptor[],
  beganAt?: Revision,
  version: number = HIGHEST_VERSION,
): ClusterMap {
  const active = sorted(nodes.map((node) => ({ ...node, weight: 1, state: 'active' })));
  return {
    epoch: 1,
    nodes: active,
    removed: [],
    ...(beganAt !== undefined && { beganAt }),
    version,
  };
}

export function versionOf(map: ClusterMap): number {
  return map.version ?? UNNAMED_VERSION;
}

export function nodeOf(map: ClusterMap, nodeId: string): MapNode | undefined {
  return map.nodes.find((node) => node.nodeId === nodeId);
}

/** The number of copies that an operator has accepted. It ends as soon as more nodes than that hold data. */
export function acceptedCopiesOf(map: ClusterMap): number | undefined {
  return holderCount(map) <= (map.acceptedCopies ?? 0) ? map.acceptedCopies : undefined;
}

function holderCount({ nodes }: ClusterMap): number {
  return nodes.filter(({ state }) => state === 'active' || state === 'lost').length;
}

/** A removed data directory can never rejoin. Its node can rejoin with an empty directory. */
export function wasRemoved(map: ClusterMap, { nodeId, incarnation }: RemovedNode): boolean {
  return map.removed.some((removed) => removed.nodeId === nodeId && removed.incarnation === incarnation);
}

/** Why this data directory does not belong to the cluster under this name; null when it does. */
export function nonMemberReason(map: ClusterMap, { nodeId, incarnation }: RemovedNode): string | null {
  const known = nodeOf(map, nodeId);
  if (known?.incarnation === incarnation) return null;
  if (wasRemoved(map, { nodeId, incarnation })) {
    return `node "${nodeId}" was removed from this cluster; with an empty data directory and --join it can join again`;
  }
  return known === undefined
    ? `node "${nodeId}" is not a member of this cluster; a new node needs an empty data directory and --join, ` +
        'in place of any --cluster'
    : `node "${nodeId}" had another data directory (expected directory id ${known.incarnation}, ` +
        `found ${incarnation}): a node that lost its disk cannot continue as the old member; ` +
        `remove it ("cairn node remove ${nodeId}"), then let it join again`;
}

// --- Changes. Each returns the next map, or null when there is nothing to change. It throws a
// CairnError when the change is not possible.

/** Adds a node, or changes the address and the zone of a known one. */
export function withNode(map: ClusterMap, node: NodeDescriptor): ClusterMap | null {
  const known = nodeOf(map, node.nodeId);
  const zone = zoneAfter(map, node);
  const inZone = zone === undefined ? {} : { zone };
  if (known === undefined) {
    const wasRemoved = map.removed.some(({ incarnation }) => incarnation === node.incarnation);
    if (wasRemoved) throw refusal(nonMemberReason(map, node)!);
    if (map.nodes.length >= MAX_NODES)
      throw refusal(`the cluster has reached its limit of ${MAX_NODES} nodes; remove a node first`);
    refuseTakenAddress(map, node);
    refuseUnreachable(map, node);
    if (zone === undefined) refuseWithoutZone(map, node);
    const { nodeId, incarnation, host, port, clientPort } = node;
    const added = { nodeId, incarnation, host, port, clientPort, ...inZone, weight: 1, state: 'active' } as const;
    return changed(map, [...map.nodes, added]);
  }
  const reason = nonMemberReason(map, node);
  if (reason !== null) throw refusal(reason);
  if (!changesMap(map, node)) return null;
  const { host, port, clientPort } = node;
  const { zone: _, ...kept } = known;
  // The map may still list another node at this address, because machines can swap addresses. That node will announce
  // its new address too.
  const moved = { ...kept, host, port, clientPort, ...inZone };
  return changed(map, [...map.nodes.filter((other) => other !== known), moved]);
}

/** Whether a member's announcement differs from its entry in the map. */
export function changesMap(map: ClusterMap, node: NodeDescriptor): boolean {
  const { host, port, clientPort, zone } = mustKnow(map, node.nodeId);
  return host !== node.host || port !== node.port || clientPort !== node.clientPort || zone !== zoneAfter(map, node);
}

/**
 * The node's zone after this announcement. Once zones are in effect, a member that announces no zone keeps its old
 * zone. Otherwise one forgotten flag would disable zones and move most of the data.
 */
function zoneAfter(map: ClusterMap, { nodeId, zone }: NodeDescriptor): string | undefined {
  return zone ?? (zonesApply(map) ? nodeOf(map, nodeId)?.zone : undefined);
}

/** Sets the leader zone, or unsets it with null. */
export function withLeaderZone(map: ClusterMap, zone: string | null): ClusterMap | null {
  const { leaderZone = null, ...rest } = map;
  if (zone === leaderZone) return null;
  if (zone === null) return { ...rest, epoch: map.epoch + 1 };
  if (!zonesApply(map)) {
    const found = `but none is set for ${nodesWithoutZone(map).join(', ')}`;
    throw refusal(`a leader zone needs a zone for every node, ${found}: restart these nodes with --zone`);
  }
  const zones = zonesOf(map);
  if (!zones.includes(zone)) {
    throw refusal(`the cluster has no zone "${zone.slice(0, 100)}" (its zones: ${zones.join(', ')})`);
  }
  return { ...map, epoch: map.epoch + 1, leaderZone: zone };
}

/** Accepts fewer copies than the replication factor. The replication factor itself withdraws the acceptance. */
export function withAcceptedCopies(map: ClusterMap, copies: number, replicationFactor: number): ClusterMap | null {
  if (!Number.isInteger(copies) || copies < 1 || copies > replicationFactor) {
    throw new CairnError('invalid_request', `expected from 1 to ${replicationFactor} copies, found ${copies}`);
  }
  const { acceptedCopies = replicationFactor, ...rest } = map;
  const isFewer = copies < replicationFactor;
  if (isFewer && holderCount(map) > copies) {
    throw refusal(`${holderCount(map)} nodes are meant to hold data, not ${copies}; remove or drain the others first`);
  }
  if (copies === acceptedCopies) return null;
  return { ...rest, epoch: map.epoch + 1, ...(isFewer && { acceptedCopies: copies }) };
}

export function withWeight(map: ClusterMap, nodeId: string, weight: number): ClusterMap | null {
  if (!Number.isInteger(weight) || weight < 1 || weight > MAX_WEIGHT) {
    throw new CairnError('invalid_request', `expected a weight from 1 to ${MAX_WEIGHT}, found ${weight}`);
  }
  return mustKnow(map, nodeId).weight === weight ? null : changedNode(map, nodeId, { weight });
}

export function withState(map: ClusterMap, nodeId: string, state: NodeState): ClusterMap | null {
  const node = mustKnow(map, nodeId);
  if (node.state === state) return null;
  if (node.state === 'leaving' && state !== 'active') return null;
  if (state !== 'active' && !map.nodes.some((other) => other !== node && other.state === 'active')) {
    throw refusal(`node "${nodeId}" is the last active node; let another node join first`);
  }
  return changedNode(map, nodeId, { state });
}

export function withVersion(map: ClusterMap, version: number): ClusterMap | null {
  return version <= versionOf(map) ? null : { ...map, epoch: map.epoch + 1, version };
}

/** Removes a node that has no replica left. */
export function withoutNode(map: ClusterMap, nodeId: string): ClusterMap | null {
  const node = nodeOf(map, nodeId);
  if (node === undefined) return null;
  const removed = [...map.removed, { nodeId, incarnation: node.incarnation }].slice(-REMEMBERED_REMOVALS);
  const others = map.nodes.filter((other) => other !== node);
  return { ...changed(map, others), removed };
}

/** Throws `node_not_found`. */
export function mustKnow(map: ClusterMap, nodeId: string): MapNode {
  const node = nodeOf(map, nodeId);
  if (node !== undefined) return node;
  const known = map.nodes.map((other) => other.nodeId).join(', ');
  throw new CairnError('node_not_found', `there is no node "${nodeId}" in this cluster; its nodes are ${known}`);
}

function refuseTakenAddress(map: ClusterMap, { nodeId, host, port }: Pick<MapNode, 'nodeId' | 'host' | 'port'>): void {
  const other = map.nodes.find((node) => node.nodeId !== nodeId && node.host === host && node.port === port);
  if (other !== undefined)
    throw refusal(
      `node "${other.nodeId}" already has the address ${host}:${port}; give "${nodeId}" a different address`,
    );
}

function refuseWithoutZone(map: ClusterMap, { nodeId }: NodeDescriptor): void {
  if (!zonesApply(map)) return;
  const zones = zonesOf(map).join(', ');
  throw refusal(`every node of this cluster has a zone (${zones}), but "${nodeId}" has none: start it with --zone`);
}

/** Whether the host name refers to the local machine, like `localhost`. */
export function isOfThisMachine(host: string): boolean {
  return /^(localhost|127\..*|::1|0\.0\.0\.0|::)$/.test(host);
}

/**
 * Refuses a mix of local and other host names, as nodes on other machines can't reach the local
 * ones.
 */
function refuseUnreachable(map: ClusterMap, { nodeId, host }: Pick<MapNode, 'nodeId' | 'host'>): void {
  const isLocal = isOfThisMachine(host);
  const other = map.nodes.find((node) => isOfThisMachine(node.host) !== isLocal);
  if (other === undefined) return;
  const [local, remote] = isLocal ? [{ nodeId, host }, other] : [other, { nodeId, host }];
  throw refusal(
    `node "${local.nodeId}" has the address ${local.host}, ` +
      `which cannot be reached from node "${remote.nodeId}" (${remote.host}): ` +
      'start it with --advertise-host and a name that all nodes can resolve',
  );
}

function changedNode(map: ClusterMap, nodeId: string, fields: Partial<MapNode>): ClusterMap {
  return changed(
    map,
    map.nodes.map((node) => (node.nodeId === nodeId ? { ...node, ...fields } : node)),
  );
}

/** Unsets the leader zone if it has no node left. Drops an acceptance that has ended, so that it never applies again. */
function changed(before: ClusterMap, nodes: readonly MapNode[]): ClusterMap {
  const { leaderZone, acceptedCopies: _, ...map } = before;
  const acceptedCopies = acceptedCopiesOf(before);
  const stays = leaderZone !== undefined && nodes.some(({ zone }) => zone === leaderZone);
  return {
    ...map,
    epoch: map.epoch + 1,
    nodes: sorted(nodes),
    ...(stays && { leaderZone }),
    ...(acceptedCopies && { acceptedCopies }),
  };
}

function sorted(nodes: readonly MapNode[]): MapNode[] {
  return [...nodes].sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
}

function refusal(message: string): CairnError {
  return new CairnError('membership_refused', message);
}

export const CLUSTER_MAP: SettingDefinition<ClusterMap> = defineSetting({
  name: 'cluster-map',
  expected: 'epoch, nodes and removed nodes',
  isValid: (map) =>
    Number.isSafeInteger(map.beganAt ?? 0) &&
    Number.isSafeInteger(versionOf(map)) &&
    (map.split === undefined || isSplitState(map.split)) &&
    [map.leaderZone, ...map.nodes.map(({ zone }) => zone)].every((zone) => zone === undefined || isZone(zone)) &&
    map.removed.every(({ nodeId, incarnation }) => typeof nodeId === 'string' && typeof incarnation === 'string') &&
    map.nodes.every(
      ({ nodeId, incarnation, host, port, clientPort, weight, state }) =>
        [nodeId, incarnation, host].every((field) => typeof field === 'string') &&
        [port, clientPort, weight].every((field) => Number.isInteger(field)) &&
        NODE_STATES.includes(state),
    ),
  // The map is not backed up, because a backup is restored into a cluster with different nodes.
  backup: false,
});
