import { AssertionFailure } from '../../../base/assert.ts';
import { binarySearch } from '../../../base/binary-search.ts';
import { xxHash32 } from '../../../base/hash.ts';
import { levelReplicas, type LevelledNode } from './levelling.ts';
import { chooseLeaders, type LeadingNode } from './preferred-leaders.ts';
import { chooseVoters, oddCount } from './voters.ts';
import { zoneQuotas, type ZoneQuota } from './zone-quotas.ts';
import { byZone } from './zones.ts';

/** A node as the ring sees it. */
export interface RingMember {
  readonly nodeId: string;
  /** A positive integer. A node with twice the weight gets twice the partitions. */
  readonly weight: number;
  /** Members without a zone are in one zone together. */
  readonly zone?: string;
}

export interface RingPlacement {
  /** Distinct nodes, in the order in which they were chosen. */
  readonly replicas: readonly string[];
  /** The replica that leads when all replicas are healthy. */
  readonly preferredLeader: string;
  /** The replicas that `chooseVoters` names. Absent if all members are in one zone. */
  readonly voters?: readonly string[];
}

/** The number of ring positions of a node with weight 1. */
const VIRTUAL_NODES = 150;
/** The walk gives no node more than this times its share of the replicas, rounded up. */
const LOAD_BOUND = 1.15;
const RING_LENGTH = 2 ** 53;

interface Node extends RingMember, LevelledNode, LeadingNode {
  readonly maxReplicas: number;
  /** The node's positions on the ring, sorted. */
  readonly points: Float64Array;
}

export interface RingOptions {
  /** This zone must have a member. It gets a replica of each partition, and leads. */
  readonly leaderZone?: string | undefined;
  /** The count before the first split. */
  readonly foundingPartitions?: number;
  /** See levelling.ts. */
  readonly isLevelled?: boolean;
}

/**
 * Where each partition's replicas belong: consistent hashing with bounded loads (Mirrokni, Thorup,
 * Zadimoghaddam 2016). The result depends only on the set of members, so all nodes compute the
 * same. A partition goes to the first `replicationFactor` distinct nodes clockwise from its token
 * that have room. With fewer members than that, it goes to all of them.
 *
 * The walk skips a node whose zone has its quota of the partition.
 */
export function placePartitions(
  members: readonly RingMember[],
  partitionCount: number,
  replicationFactor: number,
  { leaderZone, foundingPartitions = partitionCount, isLevelled = false }: RingOptions = {},
): RingPlacement[] {
  const replicaCount = Math.min(replicationFactor, members.length);
  const nodes = nodesOf(members, partitionCount, replicaCount, leaderZone);
  const quotas = [...new Set(nodes.map(({ quota }) => quota))];
  const spare = quotas.reduce((left, { least }) => left - least, replicaCount);
  const tokens = Array.from({ length: partitionCount }, (_, i) =>
    partitionToken(i, partitionCount, foundingPartitions),
  );
  const chosen = tokens.map((token) => chooseReplicas(nodes, token, replicaCount, spare));
  if (isLevelled) levelReplicas(nodes, chosen, ({ points }, partition) => distanceTo(points, tokens[partition]!));
  const voters = quotas.length > 1 ? chosen.map((all) => chooseVoters(all, replicaCount, leaderZone)) : null;
  const inLeaderZone = (all: readonly Node[]): Node[] =>
    all.slice(0, oddCount(all.length)).filter(({ zone }) => zone === leaderZone);
  const leaders = chooseLeaders((leaderZone === undefined ? voters : voters?.map(inLeaderZone)) ?? chosen, isLevelled);
  return chosen.map((replicas, partition) => ({
    replicas: replicas.map(({ nodeId }) => nodeId),
    preferredLeader: leaders[partition]!.nodeId,
    ...(voters && { voters: voters[partition]!.map(({ nodeId }) => nodeId) }),
  }));
}

/**
 * A node's bound follows from the share of its zone, not from that of the whole cluster: a small
 * zone holds as much as a large one.
 */
function nodesOf(
  members: readonly RingMember[],
  partitionCount: number,
  replicaCount: number,
  leaderZone: string | undefined,
): Node[] {
  for (const { nodeId, weight } of members) {
    if (!(Number.isInteger(weight) && weight > 0))
      throw new AssertionFailure(`the weight of node ${nodeId} is ${weight}`);
  }
  const zones = [...byZone(members)].sort(([a], [b]) => (a < b ? -1 : 1));
  const sizes = zones.map(([name, ofZone]) => ({ name, nodes: ofZone.length, weight: weightOf(ofZone) }));
  const quotas = zoneQuotas(sizes, partitionCount, replicaCount, leaderZone);
  const mayLead = ({ zone }: RingMember): boolean => leaderZone === undefined || zone === leaderZone;
  const leadingWeight = weightOf(members.filter(mayLead));
  return zones.flatMap(([zone, ofZone], i) =>
    ofZone.map((member) => {
      const { nodeId, weight } = member;
      const quota = quotas[i]!;
      const share = (partitionCount * weight) / sizes[i]!.weight;
      return {
        nodeId,
        weight,
        zone,
        quota,
        maxReplicas: Math.ceil(LOAD_BOUND * (quota.share / partitionCount) * share),
        replicaShare: (quota.share * weight) / sizes[i]!.weight,
        leaderShare: mayLead(member) ? (partitionCount * weight) / leadingWeight : 0,
        points: pointsOf(member),
        replicas: 0,
        leaders: 0,
      };
    }),
  );
}

function weightOf(members: readonly RingMember[]): number {
  return members.reduce((sum, { weight }) => sum + weight, 0);
}

/**
 * The ring points of each node. They are cached, as a node of weight 100 has 15,000 points to hash.
 */
const knownPoints = new Map<string, Float64Array>();

function pointsOf({ nodeId, weight }: RingMember): Float64Array {
  const count = VIRTUAL_NODES * weight;
  const known = knownPoints.get(nodeId);
  if (known?.length === count) return known;
  const points = Float64Array.from({ length: count }, (_, i) => tokenOf(`${nodeId}/${i}`)).sort();
  knownPoints.set(nodeId, points);
  return points;
}

/** How far it is clockwise from the token to the first of the sorted points. */
function distanceTo(points: Float64Array, token: number): number {
  const next = binarySearch(points.length, (i) => points[i]! < token);
  return next < points.length ? points[next]! - token : points[0]! - token + RING_LENGTH;
}

/** `spare` is how many of the `count` replicas remain after each zone has received its minimum. */
function chooseReplicas(nodes: readonly Node[], token: number, count: number, spare: number): Node[] {
  const clockwise = nodes
    .map((node) => ({ node, distance: distanceTo(node.points, token) }))
    .sort((a, b) => a.distance - b.distance || (a.node.nodeId < b.node.nodeId ? -1 : 1));
  const chosen = new Set<Node>();
  const inZone = new Map<ZoneQuota, number>();
  let spareLeft = spare;
  const take = (hasRoom: (node: Node) => boolean): void => {
    for (const { node } of clockwise) {
      if (chosen.size === count) return;
      if (chosen.has(node) || !hasRoom(node)) continue;
      const { quota } = node;
      const held = inZone.get(quota) ?? 0;
      const isSpare = held >= quota.least;
      if (held === quota.most || (isSpare && spareLeft === 0)) continue;
      if (isSpare) spareLeft--;
      inZone.set(quota, held + 1);
      chosen.add(node);
      node.replicas++;
    }
  };
  take((node) => node.replicas < node.maxReplicas);
  // Ignore the load bounds. They leave too little room if a heavy node's share exceeds one replica per partition.
  take(() => true);
  return [...chosen];
}

/** The first child of a partition inherits its token, so that this child usually need not move after a split. */
function partitionToken(partition: number, count: number, foundingCount: number): number {
  if (count === foundingCount) return tokenOf(`partition/${partition}`);
  if (partition % 2 === 1) return tokenOf(`partition/${partition}/${count}`);
  return partitionToken(partition / 2, count / 2, foundingCount);
}

/** A position on the ring, from 0 to 2^53 - 1. */
function tokenOf(name: string): number {
  const bytes = Buffer.from(`${name}#`);
  const high = xxHash32(bytes, 0, bytes.length - 1);
  const low = xxHash32(bytes, 0, bytes.length);
  return high * 2 ** 21 + (low >>> 11);
}
