// A cluster that has lost a majority cannot elect a leader, so no node serves the keys that are still on its disk. A
// salvage reads stopped data directories without Raft and without the engine, and writes an ordinary full backup. It
// changes no byte of the directories, and reports each loss and doubt as a finding. README.md describes the steps.
import { NO_STEPS, wallMsAt, type ClockSteps } from '../../base/clock-steps.ts';
import { CairnError } from '../../base/errors.ts';
import { covers, type KeyRange } from '../../base/key-ranges.ts';
import { isoTime, type Revision } from '../../base/times.ts';
import { AUTH_CONFIG } from '../../database/access/auth-config.ts';
import { SCHEMA_SET } from '../../database/schemas/schema-set.ts';
import type { BackupTarget, Compressor } from '../../ports/backup-target.ts';
import type { Clock } from '../../ports/clock.ts';
import { CLOCK_STEPS } from '../../replication/cluster/clock-monitor.ts';
import { CLUSTER_MAP } from '../../replication/cluster/members/cluster-map.ts';
import type { SettingDefinition } from '../../replication/cluster/settings.ts';
import { groupIds, META_GROUP, partitionOfGroup } from '../../replication/groups/group-ids.ts';
import { isAbsentAt } from '../../storage/lsm/record.ts';
import { CLUSTER_DATA, TRANSACTIONS, USER_DATA } from '../../storage/lsm/row-key.ts';
import { settingsOf } from '../../streams/backup/backups.ts';
import { LineWriter } from '../../streams/backup/format/line-writer.ts';
import { completeName, partName, settingsName } from '../../streams/backup/format/names.ts';
import { DEFAULT_TUNING } from '../../streams/backup/write/tuning.ts';
import { MIRROR_STATE, servedPrefixes } from '../../streams/mirror/state.ts';
import { refuseCopies } from './copies.ts';
import { finding, keyMember, shownKey, type Finding, type FindingKind } from './findings.ts';
import { differentClusters, GroupLog } from './group-log.ts';
import { GroupRows, type FoundRow } from './group-rows.ts';
import type { Replica } from './replica.ts';
import { mergeRows, valueOf, type Row } from './rows.ts';
import { readLog, readReplicaTables, withPartitions, type StoppedDirectory } from './stopped-directory.ts';
import { SalvagedTransactions } from './transactions.ts';

/** Limits the memory for flushed log entries, of which a node retains gigabytes for a lagging follower. */
const MAX_FLUSHED_BYTES = 256 << 20;

export interface SalvageOutput {
  readonly target: Pick<BackupTarget, 'write'>;
  readonly compressor: Compressor;
  readonly clock: Pick<Clock, 'wallMs'>;
  /** Whether to save a version although a hole may hide a newer one. */
  readonly keepsOutdated: boolean;
  readonly onProgress?: (keys: number) => void;
}

export interface SalvageReport {
  readonly revision: Revision;
  readonly keys: number;
  /** The number of keys and settings of which only a possibly outdated version is readable. */
  readonly outdated: number;
  /** For each partition with a replica: the directory with its last entry, and the time of that entry. */
  readonly partitions: readonly { readonly partition: number; readonly dataDir: string; readonly until: string }[];
  readonly findings: readonly Finding[];
}

export class Salvage {
  readonly clockSteps: ClockSteps;
  readonly #findings: Finding[] = [];
  /** The groups that have a replica, by ascending id. */
  readonly #logs = new Map<number, GroupLog>();
  readonly #resolved: SalvagedTransactions['rows'];
  readonly #revision: Revision;
  #outdated = 0;

  /** Verifies the tables and reads the logs. Throws `configuration` for directories of different clusters or copies. */
  constructor(given: readonly StoppedDirectory[]) {
    const partitions = Math.max(...given.map(({ identity }) => identity.partitions));
    const directories = given.map((directory) => withPartitions(directory, partitions));
    const { clusterId } = directories[0]!.identity;
    const foreign = directories.find(({ identity }) => identity.clusterId !== clusterId);
    if (foreign !== undefined) throw differentClusters(directories[0]!, foreign);
    this.#findings.push(...directories.flatMap(({ findings }) => findings));
    const byGroup = Map.groupBy(readReplicas(directories, this.#findings), ({ state }) => state.groupId);
    refuseRecreatedCluster(byGroup.get(META_GROUP) ?? []);
    refuseEarlierCounts(directories, partitions);
    for (const groupId of groupIds(partitions)) {
      const replicas = byGroup.get(groupId);
      if (replicas !== undefined) this.#logs.set(groupId, chooseLog(replicas));
    }
    this.#revision = Math.max(1, ...Array.from(this.#logs.values(), ({ last }) => last.revision));
    const meta = this.#logs.get(META_GROUP);
    const stepsRow = meta && settingRow(new GroupRows(meta, CLUSTER_DATA), CLOCK_STEPS.name);
    // Steps are only ever added, so an outdated row is better than none.
    this.clockSteps = stepsRow === undefined ? NO_STEPS : CLOCK_STEPS.decode(valueOf(stepsRow)).steps;
    const transactions = new SalvagedTransactions(this.#logs, partitions);
    this.#resolved = transactions.rows;
    this.#findings = this.#findings.concat(
      findingsOfLogs(this.#logs, partitions, this.clockSteps),
      transactions.findings,
    );
  }

  /** Writes the files of a backup, except its marker. Call it once. */
  async write({ target, compressor, clock, keepsOutdated, onProgress }: SalvageOutput): Promise<SalvageReport> {
    const revision = this.#revision;
    const full = { begun: revision, revision };
    const meta = this.#logs.get(META_GROUP);
    if (meta !== undefined)
      await target.write(settingsName(revision), Buffer.from(this.#settings(meta, keepsOutdated)));

    const logs = [...this.#logs.values()].filter((log) => log !== meta);
    const lines = new LineWriter(2 * DEFAULT_TUNING.partBytes);
    let [parts, count] = [0, 0];
    const writePart = async (): Promise<void> => {
      await target.write(partName(full, ++parts), await compressor.gzip(lines.view()));
      count += lines.lines;
      lines.reset();
      onProgress?.(count);
    };
    for (const row of mergeRows(logs.map((log) => this.#userRows(log, keepsOutdated)))) {
      lines.record(row.key, row.record, row.revision, this.clockSteps);
      if (lines.bytes >= DEFAULT_TUNING.partBytes) await writePart();
    }
    if (lines.lines > 0) await writePart();
    const summary = { revision, parts, count, finishedAt: isoTime(clock.wallMs()) };
    await target.write(completeName(full), Buffer.from(JSON.stringify(summary)));

    const partitions = logs.map(({ groupId, newest, last }) => ({
      partition: partitionOfGroup(groupId),
      dataDir: newest.path,
      until: timeOf(last.revision, this.clockSteps),
    }));
    return { revision, keys: count, outdated: this.#outdated, partitions, findings: this.#findings };
  }

  *#userRows(log: GroupLog, keepsOutdated: boolean): Generator<Row> {
    const keys = new GroupRows(log, USER_DATA);
    for (const range of keys.lostRanges) this.#findings.push(lostRange(log.groupId, range, keepsOutdated));
    for (const row of keys.rows(this.#resolved.get(log.groupId))) {
      if (isAbsentAt(row.record, 0, this.#revision)) continue;
      if (row.mayBeOutdated === true) this.#outdated++;
      if (row.mayBeOutdated !== true || keepsOutdated) yield row;
    }
  }

  /** Returns the text of the settings file. */
  #settings(meta: GroupLog, keepsOutdated: boolean): string {
    const settings = new GroupRows(meta, CLUSTER_DATA);
    const read = <T>(definition: SettingDefinition<T>, content: string): T | null => {
      const row = settingRow(settings, definition.name);
      const isLost =
        row === undefined ? covers(settings.lostRanges, Buffer.from(definition.name)) : row.mayBeOutdated === true;
      const isSaved = row !== undefined && (!isLost || keepsOutdated);
      if (isLost && row !== undefined) this.#outdated++;
      const text = `${content} ${isSaved ? 'may be outdated' : 'are missing, if the cluster had any'}`;
      if (isLost) this.#findings.push(finding('setting', [META_GROUP], text));
      return isSaved ? definition.decode(valueOf(row)) : null;
    };
    this.#findings.push(...findingsOfMirror(settings, this.clockSteps));
    const schemas = { definition: SCHEMA_SET, current: read(SCHEMA_SET, 'schemas and indexes') };
    const users = { definition: AUTH_CONFIG, current: read(AUTH_CONFIG, 'users and roles') };
    const steps = { definition: CLOCK_STEPS, current: { epoch: 0, steps: this.clockSteps } };
    return settingsOf({ all: [schemas, users, steps] });
  }
}

/** Returns the replicas that have data. */
function readReplicas(directories: readonly StoppedDirectory[], findings: Finding[]): Replica[] {
  const byDirectory = directories.map((directory) => readReplicaTables(directory, findings));
  const replicas = byDirectory.flat();
  const groupsWithHoles = new Set(replicas.filter(hasHoles).map(({ state }) => state.groupId));
  const affected = replicas.filter(({ state }) => groupsWithHoles.has(state.groupId));
  for (const replica of affected) replica.maxFlushedBytes = MAX_FLUSHED_BYTES / affected.length;
  const logEnds = directories.map((directory, i) => readLog(directory, byDirectory[i]!, findings));
  refuseCopies(directories, logEnds);
  return replicas.filter(({ state, lastIndex }) => state.appliedIndex > 0 || lastIndex > 0);
}

/**
 * An inferred replica has no term, so it cannot be combined with other replicas. Its node may also have dropped it,
 * and have removed any part of its rows. So it counts only if no directory with a manifest has the group.
 */
function chooseLog(replicas: readonly Replica[]): GroupLog {
  const known = replicas.filter(({ hasManifest }) => hasManifest);
  if (known.length > 0) return new GroupLog(known);
  const logs = replicas.map((replica) => new GroupLog([replica]));
  return logs.reduce((best, log) => (lastRevisionOf(log) > lastRevisionOf(best) ? log : best));
}

/** Without entries, an inferred state has only the newest revision of all partitions. */
function lastRevisionOf(log: GroupLog): Revision {
  if (log.entries.length > 0) return log.last.revision;
  let last = 0;
  const rows = new GroupRows(log, log.groupId === META_GROUP ? CLUSTER_DATA : USER_DATA).rows();
  for (const { revision } of rows) last = Math.max(last, revision);
  return last;
}

function hasHoles(replica: Replica): boolean {
  return [USER_DATA, CLUSTER_DATA, TRANSACTIONS].some((namespace) =>
    replica.runsOf(namespace).some((run) => run.some((table) => table.holesIn(replica.spaceOf(namespace)).length > 0)),
  );
}

/** Clusters that were created with the same `--cluster` have the same id, but no data directory in common. */
function refuseRecreatedCluster(metaReplicas: readonly Replica[]): void {
  const [first, ...others] = metaReplicas.flatMap((replica) => {
    const row = settingRow(new GroupRows(new GroupLog([replica]), CLUSTER_DATA), CLUSTER_MAP.name);
    if (row === undefined) return [];
    const { nodes, removed } = CLUSTER_MAP.decode(valueOf(row));
    return [{ path: replica.path, incarnations: [...nodes, ...removed].map(({ incarnation }) => incarnation) }];
  });
  const foreign = others.find(
    ({ incarnations }) => !incarnations.some((id) => id !== '' && first!.incarnations.includes(id)),
  );
  if (foreign !== undefined) throw differentClusters(first!, foreign);
}

/** Call it after the checks for copies and other clusters, for which its advice would be wrong. */
function refuseEarlierCounts(directories: readonly StoppedDirectory[], partitions: number): void {
  const earlier = directories.find(({ identity }) => identity.partitions < partitions);
  if (earlier === undefined) return;
  const options = directories.flatMap(({ path, identity }) =>
    identity.partitions === partitions ? `--data-dir ${path}` : [],
  );
  throw new CairnError(
    'configuration',
    `${earlier.path} is from before the split into ${partitions} partitions; pass only ${options.join(' ')}. ` +
      'If that reports a loss, salvage the other directories into a second backup',
  );
}

function settingRow(settings: GroupRows, name: string): FoundRow | undefined {
  return [...settings.rows()].find(({ key }) => Buffer.from(name).equals(key));
}

function findingsOfLogs(logs: ReadonlyMap<number, GroupLog>, partitionCount: number, steps: ClockSteps): Finding[] {
  const findings: Finding[] = [];
  const report = (kind: FindingKind, text: string, applies: (log: GroupLog | undefined) => boolean): void => {
    const affected = groupIds(partitionCount).filter((groupId) => applies(logs.get(groupId)));
    if (affected.length > 0) findings.push(finding(kind, affected, text));
  };
  report('no-replica', 'nothing is saved, because no directory has a replica', (log) => log === undefined);
  report('log-end', 'the last writes may be missing, because the log is damaged', (log) => log?.mayLackEnd === true);
  report(
    'minority',
    'the other nodes may have acknowledged later writes, or parts of transactions',
    (log) => log?.meetsEveryQuorum === false && !log.mayLackEnd,
  );
  report(
    'no-manifest',
    'only a directory without a manifest has a replica; any key may be missing or outdated ' +
      'if that node had given up the replica, or had just replaced it by a snapshot',
    (log) => log?.newest.hasManifest === false && log.newest.configuration.voters.length !== 1,
  );
  report(
    'unconfirmed-writes',
    'the salvaged data includes the last writes in the log, ' +
      'although they may never have been confirmed to their clients',
    (log) =>
      log !== undefined && log.entries.some(({ kind, index }) => kind === 'normal' && index > log.committed.index),
  );
  for (const { groupId, gaps } of logs.values()) {
    for (const gap of gaps) {
      const count = gap.entries === 1 ? '1 log entry is' : `${gap.entries} log entries are`;
      const from = gap.afterRevision === 0 ? 'the start' : timeOf(gap.afterRevision, steps);
      const text =
        `${count} missing between ${from} and ${timeOf(gap.beforeRevision, steps)}; ` +
        'keys whose last change was in that period are saved in their earlier state';
      findings.push(finding('log-gap', [groupId], text, gap));
    }
  }
  return findings;
}

function findingsOfMirror(settings: GroupRows, steps: ClockSteps): Finding[] {
  const row = settingRow(settings, MIRROR_STATE.name);
  const state = row && MIRROR_STATE.decode(valueOf(row));
  if (state?.role !== 'mirror') return [];
  if (state.copy !== null || state.mark === null)
    return [finding('unfinished-mirror', [], 'this mirror had not finished copying its source')];
  const scope = state.isStandby ? 'all keys' : `the prefixes ${JSON.stringify(servedPrefixes(state))}`;
  return [
    finding(
      'mirror',
      [],
      `this is a mirror of ${scope}; its source's writes after ${timeOf(state.mark.revision, steps)} may be missing or incomplete`,
    ),
  ];
}

function lostRange(groupId: number, { startKey, endKey }: KeyRange, keepsOutdated: boolean): Finding {
  const text = `${rangeText({ startKey, endKey })} may be missing${keepsOutdated ? ' or outdated' : ''}, because a table is damaged`;
  return finding('key-range', [groupId], text, {
    ...keyMember('startKey', startKey),
    ...(endKey && keyMember('endKey', endKey)),
  });
}

function rangeText({ startKey, endKey }: KeyRange): string {
  if (startKey.length === 0) return endKey === null ? 'any key' : `keys before ${shownKey(endKey)}`;
  return `keys from ${shownKey(startKey)} ${endKey === null ? 'onwards' : `to ${shownKey(endKey)}`}`;
}

function timeOf(revision: Revision, steps: ClockSteps): string {
  return isoTime(wallMsAt(steps, revision));
}
