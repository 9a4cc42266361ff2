import type {
  ClusterStatus,
  EncryptionProgress,
  MemberEntry,
  NodeMoves,
  NodeStatuses,
  Redundancy,
  ZoneStatus,
} from '../../base/cluster-json.ts';
import type { EncryptionStatus } from '../../base/encryption-status.ts';
import type { IntegrityJson } from '../../base/integrity-json.ts';
import type { PlannedSplitJson, SplitJson } from '../../base/split-json.ts';
import { problemsOf, type NodeProblem } from '../../client/management/node-problems.ts';
import { redundancyProblem } from '../../client/management/redundancy.ts';
import { partitionsHave } from '../../client/management/split-text.ts';
import { capitalized, count } from '../parts/text.ts';

/** The health sentence is a heading, so it counts the nodes if their names are longer than this. */
const MAX_NAMES_LENGTH = 40;

/** The state of a node, combined from the responses of all nodes. */
export interface NodeState {
  readonly id: string;
  readonly zone: string | null;
  readonly state: 'serving' | 'not ready' | 'no answer' | 'unknown';
  /** Why it does not answer. */
  readonly reason: string | null;
  /** Null if any node that answers is connected to it. */
  readonly downSince: DownSince | null;
  readonly leads: number;
  readonly replicas: number;
  /** Entries that are not on its disk, in the partition where it is furthest behind. Null if it does not answer. */
  readonly lag: number | null;
  readonly roundTripMs: number | null;
  readonly version: string | null;
  /** The highest cluster version that it can run; null when it does not answer. */
  readonly highestVersion: number | null;
  readonly startedAtMs: number | null;
  readonly sizeBytes: number | null;
  /** Null when it does not answer. */
  readonly encryption: EncryptionStatus | null;
  /** Null if the node does not respond. */
  readonly integrity: IntegrityJson | null;
  readonly problems: readonly NodeProblem[];
  /** Null while the cluster has no map. */
  readonly member: (MemberEntry & NodeMoves) | null;
}

export interface DownSince {
  readonly timeMs: number;
  /** False if the node was down already when the node that serves the console started, at `timeMs`. */
  readonly isExact: boolean;
}

export interface PartitionState {
  readonly partition: number;
  readonly leader: string | null;
  readonly term: number;
  readonly replicas: readonly string[];
  /** All replicas while the members change. Empty if no node that answers knows the replicas. */
  readonly voters: readonly string[];
  /** Maps each follower to the number of entries of the leader's log that are not on its disk. */
  readonly lags: ReadonlyMap<string, number>;
}

export interface ClusterState {
  readonly asked: string;
  readonly clusterId: string;
  readonly clusterVersion: number;
  readonly nodes: readonly NodeState[];
  readonly partitions: readonly PartitionState[];
  /** Partitions that still have to move, and those under way. */
  readonly waiting: number;
  readonly moving: number;
  /** Undefined while the cluster has no map. */
  readonly redundancy: Redundancy | undefined;
  readonly split: SplitJson | null;
  readonly plannedSplit: PlannedSplitJson | null;
  /** Null while no node has a zone. */
  readonly zones: ZoneStatus | null;
  /** Null while no node needs a key. */
  readonly encryption: EncryptionProgress | null;
}

export interface Health {
  readonly level: 'good' | 'moving' | 'warning' | 'bad' | 'stale';
  readonly sentence: string;
  readonly advice: string;
}

/** Puts together what the nodes have answered. A leader knows most about its partition. */
export function clusterState({ items, unreachable, zones, encryption }: NodeStatuses): ClusterState {
  const own = items[0]!;
  const isSilent = (nodeId: string | null): boolean => unreachable.some(({ id }) => id === nodeId);
  const partitions = own.partitions.map(({ partition }, i): PartitionState => {
    const views = items.flatMap((item) => item.partitions[i] ?? []);
    const newest = views.reduce((best, view) => (view.term > best.term ? view : best));
    const led = views.find(({ role, term }) => role === 'leader' && term === newest.term) ?? newest;
    const leader = isSilent(led.leader) ? null : led.leader;
    return {
      partition,
      leader,
      term: led.term,
      replicas: led.replicas,
      voters: led.voters.length > 0 ? led.voters : led.replicas,
      // Without writes, the leader reports a lag of 0 even for a follower that is down.
      lags: new Map(led.followers?.filter(({ id, lag }) => lag > 0 || !isSilent(id)).map(({ id, lag }) => [id, lag])),
    };
  });
  const members = new Map((own.members?.nodes ?? []).map((member) => [member.id, member]));
  const ids = new Set([...members.keys(), ...own.nodes.map(({ id }) => id)]);
  const nodes = [...ids]
    .toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .map((id): NodeState => {
      const itself = items.find(({ nodeId }) => nodeId === id)?.nodes[0];
      const seen = own.nodes.find((node) => node.id === id);
      return {
        id,
        zone: zones?.items.find((zone) => zone.nodes.includes(id))?.name ?? null,
        state: itself === undefined ? 'no answer' : itself.state === 'serving' ? 'serving' : 'not ready',
        reason: unreachable.find((node) => node.id === id)?.reason ?? null,
        downSince: itself === undefined ? downSince(id, items) : null,
        leads: partitions.filter(({ leader }) => leader === id).length,
        replicas: partitions.filter(({ replicas }) => replicas.includes(id)).length,
        lag: itself === undefined ? null : Math.max(0, ...partitions.map(({ lags }) => lags.get(id) ?? 0)),
        roundTripMs: seen?.roundTripMs ?? null,
        version: itself?.version ?? null,
        highestVersion: itself?.highestVersion ?? null,
        startedAtMs: itself?.startedAt === undefined ? null : Date.parse(itself.startedAt),
        sizeBytes: itself?.sizeBytes ?? null,
        encryption: itself?.encryption ?? null,
        integrity: itself?.integrity ?? null,
        problems: problemsOf(itself ?? seen ?? { id }),
        member: members.get(id) ?? null,
      };
    });
  return {
    asked: own.nodeId,
    clusterId: own.clusterId,
    clusterVersion: Math.max(...items.flatMap(({ clusterVersion }) => clusterVersion ?? [])),
    nodes,
    partitions,
    waiting: own.members?.waiting ?? 0,
    moving: own.members?.moving ?? 0,
    redundancy: own.members?.redundancy,
    split: own.splits?.split ?? null,
    plannedSplit: own.splits?.planned ?? null,
    zones: zones ?? null,
    encryption: encryption ?? null,
  };
}

function downSince(id: string, statuses: readonly ClusterStatus[]): DownSince | null {
  const entries = statuses.flatMap(({ nodes }) => nodes.filter((node) => node.id === id));
  if (entries.some(({ state }) => state === 'connected')) return null;
  const times = entries.flatMap(({ lastSeenAt }) => (lastSeenAt === undefined ? [] : Date.parse(lastSeenAt)));
  if (times.length > 0) return { timeMs: Math.max(...times), isExact: true };
  const startedAt = statuses[0]!.nodes[0]?.startedAt;
  return startedAt === undefined ? null : { timeMs: Date.parse(startedAt), isExact: false };
}

/** Summarizes the health in one sentence, which names the worst problem. */
export function healthOf({ asked, nodes, partitions, waiting, moving, zones, redundancy }: ClusterState): Health {
  const silent = nodes.filter(({ state }) => state === 'no answer').map(({ id }) => id);
  const leaderless = partitions.filter(({ leader }) => leader === null).length;
  const all = `${partitions.length} partitions`;
  const isSingle = partitions.length === 1;
  const names = namedOrCounted(silent);
  const verb = silent.length === 1 ? 'does' : 'do';
  const allProblems = nodes.flatMap((node) => node.problems);
  const problems = allProblems.filter(({ kind }) => kind !== 'token expires');
  const damage = problems.find(({ kind }) => kind === 'damaged');
  if (damage !== undefined) return { level: 'bad', sentence: damage.summary, advice: quotingCommands(damage.advice) };
  if (leaderless > 0) {
    const state =
      leaderless === partitions.length && !isSingle
        ? `None of the ${all} has a leader`
        : `${capitalized(partitionsHave(leaderless, partitions.length))} no leader`;
    return {
      level: 'bad',
      sentence: `${state}${silent.length === 0 ? '' : `; ${names} ${verb} not answer`}`,
      advice:
        majorityAdvice(partitions, silent, asked) ??
        `${leaderless === 1 ? 'Its' : 'Their'} keys are unavailable until a leader is elected. This takes one or two seconds if a majority of the replicas is running.`,
    };
  }
  if (silent.length > 0) {
    return {
      level: 'warning',
      sentence: `${names} ${verb} not answer; ${isSingle ? 'the cluster still serves' : `all ${all} still serve`}`,
      advice: `Start ${listed(silent)} again. Until then, the loss of another node can make some data unavailable.`,
    };
  }
  const problem = problems.find(({ kind }) => kind !== 'low space') ?? redundancyProblem(redundancy);
  const warningOf = ({ summary, advice }: Omit<NodeProblem, 'kind'>): Health => ({
    level: 'warning',
    sentence: summary,
    advice: quotingCommands(advice),
  });
  if (problem !== null) return warningOf(problem);
  const fewest = Math.min(...partitions.map(({ replicas }) => replicas.length));
  if (waiting + moving > 0) {
    const moves = `${waiting + moving} ${waiting + moving === 1 ? 'moves' : 'move'} to other nodes`;
    return {
      level: 'moving',
      sentence: isSingle ? 'The cluster serves; its data moves to other nodes' : `All ${all} serve; ${moves}`,
      advice: 'No action is needed.',
    };
  }
  const unready = nodes.filter(({ state }) => state === 'not ready').map(({ id }) => id);
  if (unready.length > 0) {
    return {
      level: 'warning',
      sentence: `${namedOrCounted(unready)} ${unready.length === 1 ? 'is' : 'are'} not ready`,
      advice: 'GET /readyz?verbose on that node says why.',
    };
  }
  // An expiring token or a lack of space for a split may last for weeks, and must not hide the states above.
  if (allProblems.length > 0) return warningOf(allProblems[0]!);
  if (nodes.length === 1) {
    return {
      level: 'good',
      sentence: `All ${isSingle ? 'data is' : `${all} are`} on this one node`,
      advice: 'Add two nodes, and the data survives the loss of any one of them.',
    };
  }
  const advice =
    fewest < 3
      ? 'With a third node, the cluster also serves while one of them is gone.'
      : 'If any one node fails, the others continue to serve, and no data is lost.';
  const sentence = `All ${isSingle ? 'data has' : `${all} have`} ${count(fewest, 'replica')}`;
  if (zones === null) return { level: 'good', sentence, advice };
  const isSafe = zones.state === 'active' && zones.items.every(({ mayFail }) => mayFail);
  return { level: isSafe ? 'good' : 'warning', sentence, advice: quotingCommands(zones.summary) };
}

/** Says which nodes to start. Null if each partition without a leader has a majority, and so will elect a leader. */
function majorityAdvice(
  partitions: readonly PartitionState[],
  silent: readonly string[],
  asked: string,
): string | null {
  const lacksMajority = ({ voters }: PartitionState, down: readonly string[]): boolean =>
    voters.length === 0 ? down.length > 0 : 2 * voters.filter((id) => down.includes(id)).length >= voters.length;
  const stopped = partitions.filter((partition) => partition.leader === null && lacksMajority(partition, silent));
  if (stopped.length === 0) return null;
  const involved = silent.filter((id) => stopped.some(({ voters }) => voters.length === 0 || voters.includes(id)));
  const sufficient = involved.filter((id) => {
    const others = silent.filter((other) => other !== id);
    return !stopped.some((partition) => lacksMajority(partition, others));
  });
  const toStart = sufficient.length > 0 ? listed(sufficient, 'or') : listed(involved);
  return (
    `Start ${toStart}: keys are unavailable while a majority of their replicas is down. ` +
    `If the nodes are running, check their network to ${asked}. If they are lost, restore a backup or use “cairn salvage”.`
  );
}

/** A node sets commands in backticks, and the console in quotes. */
export function quotingCommands(text: string): string {
  return text.replaceAll(/`([^`]*)`/g, '“$1”');
}

/** What is left to do of an upgrade; null when no node can run more than the cluster version. */
export function upgradeAdvice({ clusterVersion, nodes }: ClusterState): string | null {
  const versions = nodes.flatMap(({ highestVersion }) => highestVersion ?? []);
  const [lowest, highest] = [Math.min(...versions), Math.max(...versions)];
  if (highest <= clusterVersion) return null;
  const having = (version: number | null): string =>
    listed(nodes.filter(({ highestVersion }) => highestVersion === version).map(({ id }) => id));
  const current = `The cluster has version ${clusterVersion}.`;
  const command = '“cairn cluster upgrade”';
  if (lowest <= clusterVersion) {
    return `${current} For version ${highest}, restart ${having(lowest)} with the new release, then run ${command}.`;
  }
  if (versions.length < nodes.length)
    return `${current} Start ${having(null)} with the new release, then run ${command}.`;
  return `${current} All nodes can run ${lowest}: ${command} raises the version. After that, you cannot roll back.`;
}

function listed(ids: readonly string[], conjunction = 'and'): string {
  return ids.length < 2 ? (ids[0] ?? '') : `${ids.slice(0, -1).join(', ')} ${conjunction} ${ids.at(-1)}`;
}

function namedOrCounted(ids: readonly string[]): string {
  const names = listed(ids);
  return names.length > MAX_NAMES_LENGTH ? count(ids.length, 'node') : names;
}
