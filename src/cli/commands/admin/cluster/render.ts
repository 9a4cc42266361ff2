import type { NodeEntry, ZoneEntry, ZoneStatus } from '../../../../base/cluster-json.ts';
import type { SplitStatus } from '../../../../base/split-json.ts';
import { durationText } from '../../../../client/management/duration-text.ts';
import { problemsOf } from '../../../../client/management/node-problems.ts';
import { acceptanceText, redundancyProblem } from '../../../../client/management/redundancy.ts';
import { sizeText } from '../../../../client/management/size-text.ts';
import { describeSplit, partitionCount, partitionsHave } from '../../../../client/management/split-text.ts';
import { encryptionProgress, isBackupPaused } from '../../../../server/api/management/encryption-progress.ts';
import { table } from '../../../terminal/output.ts';
import { NO_BACKUP } from '../../../../base/promotion-json.ts';
import { upgradeState, type GroupView, type NodeView, type Overview } from './overview.ts';

const NODE_COLUMNS = ['NODE', 'STATE', 'LEADS', 'ROUND TRIP', 'VERSION', 'CAN RUN', 'UPTIME', 'SIZE'];
/** The most partitions that are listed without --partitions. */
const MAX_GROUPS = 5;
/** The most damaged tables that are listed for a node. */
const MAX_TABLES = 3;

/**
 * Says what is wrong, then lists the nodes, their zones, and the partitions: all of them, or a few
 * of those in trouble.
 */
export function renderOverview(overview: Overview, allGroups: boolean, nowMs: number): string {
  const { clusterId, revision, groups, waiting, moving, zones, splits, nodes, redundancy } = overview;
  const isMoving = waiting + moving > 0;
  const unhealthy = unhealthyGroups(overview);
  const shown = allGroups ? groups : unhealthy.slice(0, MAX_GROUPS);
  const parts = [
    causes(overview),
    `cluster ${clusterId}, revision ${revision}\n${upgradeState(overview).sentence}\n`,
    nodeTable(overview, isMoving, nowMs),
    zones === undefined ? '' : renderZones(zones),
    `${groupsInWords(overview)}\n${splits === undefined ? '' : splitLines(splits, nodes)}`,
    redundancy?.acceptedCopies ? `${acceptanceText(redundancy.acceptedCopies, redundancy.replicationFactor)}\n` : '',
    overview.lacksBackup ? `warning: ${NO_BACKUP}\n` : '',
    ...(isMoving ? [`partitions that move to other nodes: ${moving} now, ${waiting} waiting\n`] : []),
  ];
  if (shown.length > 0) {
    const hidden = allGroups ? 0 : unhealthy.length - shown.length;
    const more = hidden === 0 ? '' : `and ${hidden} more; --partitions lists all\n`;
    parts.push(table(['PARTITION', 'LEADER', 'TERM', 'COMMITTED', 'LAG'], shown.map(groupRow)) + more);
  }
  return parts.filter((part) => part !== '').join('\n');
}

/** Says whether splits are automatic, and describes the split that is planned or in progress. */
export function splitLines(
  { automatic, split, planned }: SplitStatus,
  nodes: readonly Pick<NodeEntry, 'id' | 'hasFixedCount'>[],
): string {
  const fixed = nodes.filter(({ hasFixedCount }) => hasFixedCount === true).map(({ id }) => id);
  const obstacle = `--partitions on ${fixed.join(', ')}`;
  const on = fixed.length === 0 ? 'on' : `on, but prevented by ${obstacle}`;
  const off = fixed.length === 0 ? 'off' : `off, and also prevented by ${obstacle}`;
  const next = split === null ? planned?.message : describeSplit(split);
  return `automatic splits are ${automatic ? on : off}\n${next === undefined ? '' : `${next}\n`}`;
}

function nodeTable({ nodes, zones }: Overview, isMoving: boolean, nowMs: number): string {
  const hasZones = zones !== undefined;
  return table(
    [...(hasZones ? ['ZONE'] : []), ...NODE_COLUMNS, ...(isMoving ? ['TO COME', 'TO GO'] : [])],
    byZone(nodes).map((node) => [
      ...(hasZones ? [node.zone ?? '-'] : []),
      ...nodeRow(node, nowMs),
      ...(isMoving ? [String(node.toCome), String(node.toGo)] : []),
    ]),
  );
}

/** Describes unreachable, damaged and slow nodes, the consequences, and missing copies. Returns '' if all is well. */
function causes({ nodes, failures, groups, withoutLeader, redundancy }: Overview): string {
  const lines = [
    ...nodes.flatMap(({ id, reason }) => (reason === undefined ? [] : `no answer from ${id}: ${reason}\n`)),
    ...failures.map(({ endpoint, reason }) => `no answer from ${endpoint}: ${reason}\n`),
    ...nodes.flatMap(problemLines),
  ];
  const down = nodesDown(nodes);
  const affected = groups.filter(({ replicas }) => replicas.some((id) => down.has(id))).length;
  if (withoutLeader.length > 0) {
    lines.push(`${partitionsHave(withoutLeader.length, groups.length)} no leader and cannot serve\n`);
  } else if (affected > 0) {
    const subject = partitionsHave(affected, groups.length);
    lines.push(`${subject} a replica on a node that is down; ${affected === 1 ? 'it' : 'each'} still has a leader\n`);
  }
  const problem = redundancyProblem(redundancy);
  if (problem !== null) lines.push(`${problem.summary}. ${problem.advice}\n`);
  const answering = nodes.filter(({ answered }) => answered);
  if (isBackupPaused(answering)) lines.push(`${encryptionProgress(answering).message}\n`);
  return lines.join('');
}

function problemLines(node: NodeView): string[] {
  const { damagedTables = [], repairedReplicas = 0 } = node.integrity ?? {};
  const replicas = repairedReplicas === 1 ? 'replica' : 'replicas';
  return [
    ...damagedTables.slice(0, MAX_TABLES).map(({ path, cause }) => `${node.id}: table ${path} is ${cause}\n`),
    damagedTables.length > MAX_TABLES
      ? `${node.id}: and ${damagedTables.length - MAX_TABLES} more; --json lists all\n`
      : '',
    ...problemsOf(node).map(({ summary, advice }) => `${summary}. ${advice}\n`),
    repairedReplicas > 0 ? `${node.id} has repaired ${repairedReplicas} damaged ${replicas} since it started\n` : '',
  ];
}

/** A node behind a broken link is not down, although the responding node may not reach it. */
function nodesDown(nodes: readonly NodeView[]): ReadonlySet<string> {
  const down = nodes.filter(({ state, brokenLinks }) => state === 'not_reached' && brokenLinks === undefined);
  return new Set(down.map(({ id }) => id));
}

/** Prints a line for each partition with its leader, term and largest lag, for scripts. */
export function renderRaw({ groups }: Overview): string {
  return groups
    .map((group) => [group.partition, group.leader ?? '-', group.term, largestLag(group) ?? '-'].join('\t') + '\n')
    .join('');
}

function groupsInWords({ groups, withoutLeader }: Overview): string {
  const terms = groups.map(({ term }) => term);
  const lags = groups.flatMap((group) => largestLag(group) ?? []);
  const isSingle = groups.length === 1;
  const allLed = isSingle ? 'with a leader' : 'each with a leader';
  const leaderless = isSingle ? 'WITHOUT A LEADER' : `${withoutLeader.length} WITHOUT A LEADER`;
  const led = withoutLeader.length === 0 ? allLed : leaderless;
  const termRange = isSingle ? `term ${terms[0]}` : `terms ${Math.min(...terms)} to ${Math.max(...terms)}`;
  const unknown = groups.length - lags.length - withoutLeader.length;
  const lag = lags.length === 0 ? '' : `, at most ${Math.max(...lags)} entries behind`;
  const whose = unknown === 1 ? 'its leader' : 'their leaders';
  const rest = unknown === 0 ? '' : ` (lag${isSingle ? '' : ` of ${unknown}`} not known: ${whose} did not answer)`;
  return `${partitionCount(groups.length)}: ${led}, ${termRange}${lag}${rest}`;
}

/**
 * Returns the partitions without a leader, then those with the most lag. The lag of a node that is
 * down does not count.
 */
function unhealthyGroups({ nodes, groups }: Overview): GroupView[] {
  const down = nodesDown(nodes);
  const weight = ({ leader, followers }: GroupView): number =>
    leader === null
      ? Number.MAX_SAFE_INTEGER
      : Math.max(0, ...(followers ?? []).map(({ id, lag }) => (down.has(id) ? 0 : lag)));
  return groups.filter((group) => weight(group) > 0).sort((a, b) => weight(b) - weight(a));
}

/** Entries that the slowest follower is behind; null when the leader did not answer. */
function largestLag({ followers }: GroupView): number | null {
  return followers === null || followers === undefined ? null : Math.max(0, ...followers.map(({ lag }) => lag));
}

function nodeRow(node: NodeView, nowMs: number): string[] {
  const { id, state, partitionsLed, roundTripMs, version, highestVersion, startedAt, sizeBytes } = node;
  // A client's token is no state of the node.
  const problems = problemsOf(node).filter(({ kind }) => kind !== 'token expires');
  const states = [state.replaceAll('_', ' '), ...problems.map(({ kind }) => kind)];
  return [
    ...[id, states.join(', '), String(partitionsLed)],
    roundTripMs === undefined ? '-' : `${roundTripMs.toFixed(1)} ms`,
    version ?? '-',
    String(highestVersion ?? '-'),
    startedAt === undefined ? '-' : durationText(nowMs - Date.parse(startedAt)),
    sizeBytes === undefined ? '-' : sizeText(sizeBytes),
  ];
}

function groupRow({ partition, leader, term, commitIndex, followers }: GroupView): string[] {
  const lags = followers?.map(({ id, state, lag }) => `${id} ${lag}${state === 'replicate' ? '' : ` (${state})`}`);
  return [String(partition), leader ?? 'none', String(term), String(commitIndex ?? '-'), lags?.join(', ') || '-'];
}

/** A row for each zone, with the round trips from it to all zones, then which of them may fail. */
function renderZones({ items, leaderZone, roundTrips, summary }: ZoneStatus): string {
  const roundTrip = (zone: ZoneEntry, other: ZoneEntry): string => {
    const trip = roundTrips.find(({ from, to }) => from === zone.name && to === other.name);
    return trip === undefined ? '-' : `${trip.ms.toFixed(1)} ms`;
  };
  const rows = items.map((zone) => [
    zone.name,
    `${zone.nodes.length - zone.down.length} of ${zone.nodes.length}`,
    String(zone.partitionsLed),
    mayFail(zone),
    ...items.map((other) => roundTrip(zone, other)),
  ]);
  const header = ['ZONE', 'NODES UP', 'LEADS', 'MAY FAIL', ...items.map(({ name }) => `TO ${name}`)];
  return `${table(header, rows)}\n${summary}${leaderZone === null ? '' : ` The leader zone is ${leaderZone}.`}\n`;
}

function mayFail(zone: ZoneEntry): string {
  if (zone.down.length === zone.nodes.length) return 'is down';
  return zone.mayFail ? 'yes' : 'NO';
}

/** Sorts nodes by zone, and keeps their order within one. Nodes without a zone come last. */
function byZone<Node extends { readonly zone?: string }>(nodes: readonly Node[]): Node[] {
  const names = [...new Set(nodes.flatMap(({ zone }) => zone ?? []))].toSorted((a, b) => (a < b ? -1 : 1));
  return [...names, undefined].flatMap((name) => nodes.filter(({ zone }) => zone === name));
}
