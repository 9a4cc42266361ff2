import type {
  ClusterStatus,
  MembersStatus,
  NodeEntry,
  PartitionEntry,
  Redundancy,
  ZoneStatus,
} from '../../../../base/cluster-json.ts';
import type { SplitStatus } from '../../../../base/split-json.ts';

export interface NodeView extends Omit<NodeEntry, 'storage'> {
  /** Whether the node itself has answered. */
  readonly answered: boolean;
  /** Why it did not answer. */
  readonly reason?: string;
  /** The replicas that still have to move to this node, and away from it. Both are 0 for a non-member. */
  readonly toCome: number;
  readonly toGo: number;
}

export interface GroupView {
  readonly partition: number;
  readonly leader: string | null;
  readonly term: number;
  /** Null when no node with a replica has answered. */
  readonly commitIndex: number | null;
  readonly replicas: readonly string[];
  /** The leader reports its followers, so this is null when it has not answered. */
  readonly followers: PartitionEntry['followers'] | null;
}

/** The state of the cluster, put together from the answers of its nodes. */
export interface Overview {
  readonly clusterId: string;
  readonly revision: number;
  readonly clusterVersion: number;
  readonly nodes: readonly NodeView[];
  readonly groups: readonly GroupView[];
  /** Partitions of which no answer names a leader: the majority is gone, or an election runs. */
  readonly withoutLeader: readonly number[];
  /** Partitions that have to move to other nodes and have not started, and those that move now. */
  readonly waiting: number;
  readonly moving: number;
  /** Given addresses that did not answer, and why. */
  readonly failures: readonly { readonly endpoint: string; readonly reason: string }[];
  /** Absent while no node has a zone. */
  readonly zones?: ZoneStatus;
  readonly splits?: SplitStatus;
  /** Absent if no node with the newest cluster map reports it. */
  readonly redundancy?: Redundancy;
  readonly lacksBackup?: true;
}

/**
 * Needs at least one response. A node's own entry takes precedence over what other nodes report about it, and a later
 * term takes precedence over an earlier term.
 */
export function overviewOf(
  answers: readonly ClusterStatus[],
  /** Why nodes did not answer, by their ids. */
  unreachable: ReadonlyMap<string, string>,
  failures: Overview['failures'],
): Overview {
  const [first] = answers;
  // A node that has not finished a split describes other partitions under the same numbers.
  const count = Math.max(...answers.map(({ partitions }) => partitions.length));
  const current = answers.filter(({ partitions }) => partitions.length === count);
  const groups = current[0]!.partitions.map((_, i) => groupOf(current.map(({ partitions }) => partitions[i]!)));
  const splits = latestSplits(current);
  const members = latestMembers(answers);
  const ids = new Set(answers.flatMap(({ nodes }) => nodes.map(({ id }) => id)));
  const clusterVersion = Math.max(...answers.map((answer) => answer.clusterVersion ?? 0));
  const nodes = [...ids]
    .toSorted((a, b) => (a < b ? -1 : 1))
    .map((id) => nodeOf(id, answers, unreachable, groups, members));
  return {
    clusterId: first!.clusterId,
    revision: Math.max(...answers.map(({ revision }) => revision)),
    clusterVersion,
    nodes: nodes.map((node) => withHighestVersion(node, clusterVersion)),
    groups,
    withoutLeader: groups.filter(({ leader }) => leader === null).map(({ partition }) => partition),
    waiting: members?.waiting ?? 0,
    moving: members?.moving ?? 0,
    failures,
    ...(splits && { splits }),
    ...(members?.redundancy && { redundancy: members.redundancy }),
    ...(answers.some(({ lacksBackup }) => lacksBackup) && { lacksBackup: true }),
  };
}

function groupOf(entries: readonly PartitionEntry[]): GroupView {
  const term = Math.max(...entries.map((entry) => entry.term));
  const latest = entries.filter((entry) => entry.term === term);
  const replicas = entries.filter(({ role }) => role !== 'none');
  const known = latest.find(({ leader }) => leader !== null);
  const leading = latest.find(({ role }) => role === 'leader');
  return {
    partition: entries[0]!.partition,
    leader: known?.leader ?? null,
    term,
    commitIndex: replicas.length === 0 ? null : Math.max(...replicas.map(({ commitIndex }) => commitIndex)),
    replicas: latest[0]!.replicas,
    followers: leading === undefined ? null : (leading.followers ?? []),
  };
}

/** The cluster map determines where replicas belong, so the response with the newest map is used. */
function latestMembers(answers: readonly ClusterStatus[]): MembersStatus | null {
  const known = answers.flatMap(({ members }) => members ?? []);
  const latest = known.filter(({ epoch }) => known.every((other) => other.epoch <= epoch));
  return latest.find(({ redundancy }) => redundancy !== undefined) ?? latest[0] ?? null;
}

/** The cluster map also has the state of a split. */
function latestSplits(answers: readonly ClusterStatus[]): SplitStatus | undefined {
  const newestFirst = answers.toSorted((a, b) => (b.members?.epoch ?? 0) - (a.members?.epoch ?? 0));
  return newestFirst.find(({ splits }) => splits !== undefined)?.splits;
}

function nodeOf(
  id: string,
  answers: readonly ClusterStatus[],
  unreachable: ReadonlyMap<string, string>,
  groups: readonly GroupView[],
  members: MembersStatus | null,
): NodeView {
  const entries = answers.flatMap(({ nodes }) => nodes.filter((node) => node.id === id));
  const own = answers.find(({ nodeId }) => nodeId === id)?.nodes[0];
  const state = own?.state ?? (entries.some((entry) => entry.state === 'connected') ? 'connected' : 'not_reached');
  const member = members?.nodes.find((node) => node.id === id);
  const trips = entries.flatMap(({ roundTripMs }) => roundTripMs ?? []);
  const { storage: _, encryption, ...said } = own ?? entries[0]!;
  const reason = own === undefined ? unreachable.get(id) : undefined;
  const zone = said.zone ?? entries.find((entry) => entry.zone !== undefined)?.zone;
  return {
    ...said,
    ...(zone === undefined ? {} : { zone }),
    state,
    answered: own !== undefined,
    // An unreachable node may restart with other encryption keys.
    ...(own && encryption && { encryption }),
    ...(reason === undefined ? {} : { reason }),
    toCome: member?.toCome ?? 0,
    toGo: member?.toGo ?? 0,
    partitionsLed: groups.filter(({ leader }) => leader === id).length,
    ...(trips.length === 0 ? {} : { roundTripMs: Math.max(...trips) }),
  };
}

/** The last known version of an unreachable node is dropped, because the node may restart with another release. */
function withHighestVersion({ highestVersion, ...node }: NodeView, clusterVersion: number): NodeView {
  return node.answered ? { ...node, highestVersion: highestVersion ?? clusterVersion } : node;
}

/** How far an upgrade of the cluster has come (docs/operate/upgrade.md). */
interface UpgradeState {
  /**
   * `done`: no node that answers can run more than the cluster version. `rolling`: some can, and
   * others can't. `due`: all that answer can.
   */
  readonly step: 'done' | 'rolling' | 'due';
  /** The highest version that all nodes that answer can run. */
  readonly version: number;
  readonly sentence: string;
}

export function upgradeState({ clusterVersion, nodes }: Overview): UpgradeState {
  const versions = nodes.flatMap(({ highestVersion }) => highestVersion ?? []);
  const [lowest, highest] = [Math.min(...versions), Math.max(...versions)];
  const current = `cluster version ${clusterVersion}`;
  if (highest <= clusterVersion) return { step: 'done', version: clusterVersion, sentence: current };
  if (lowest <= clusterVersion) {
    const old = nodes.filter(({ highestVersion }) => highestVersion === lowest).map(({ id }) => id);
    const sentence = `${current}; for version ${highest}, restart ${old.join(', ')} with the new release`;
    return { step: 'rolling', version: clusterVersion, sentence };
  }
  const who = versions.length === nodes.length ? 'all nodes' : 'the nodes that answer';
  return {
    step: 'due',
    version: lowest,
    sentence: `${current}; ${who} can run ${lowest}: see \`cairn cluster upgrade\``,
  };
}
