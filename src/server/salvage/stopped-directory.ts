import { CairnError, CorruptionError } from '../../base/errors.ts';
import { keyIdText, PLAIN } from '../../base/key-id.ts';
import { SILENT_LOGGER } from '../../base/logger.ts';
import { opensDirectoryFormat } from '../../base/versions.ts';
import { correctCheckedJson, readCheckedJson } from '../../encoding/codec/checked-json.ts';
import type { KeyList } from '../../encoding/codec/encryption-keys.ts';
import { Keyring } from '../../encoding/codec/keyring.ts';
import type { Disk } from '../../ports/disk.ts';
import { isDamage, readFileSync } from '../../ports/file-io.ts';
import type { Random } from '../../ports/random.ts';
import { initialReplicas } from '../../replication/cluster/members/bootstrap.ts';
import { RunsFile, type RunsState } from '../../replication/cluster/members/copies/runs-file.ts';
import { IDENTITY_FILE, type NodeIdentity } from '../../replication/cluster/members/node-identity.ts';
import { childStates, committedSplit } from '../../replication/cluster/members/prepared-split.ts';
import { META_GROUP } from '../../replication/groups/group-ids.ts';
import { readRepairBounds } from '../../replication/groups/recovery/repairs.ts';
import { initialConfiguration } from '../../replication/raft/configuration.ts';
import { decodeConfiguration } from '../../replication/raft/configuration-codec.ts';
import { parseManifestName } from '../../storage/engine/manifest/format.ts';
import { readCurrent, loadVersion } from '../../storage/engine/manifest/manifest.ts';
import { ManifestKeys } from '../../storage/engine/manifest/manifest-keys.ts';
import { TABLES_DIRECTORY } from '../../storage/engine/open-tree.ts';
import { tableName } from '../../storage/engine/tree/table-name.ts';
import type { LogScanSink } from '../../storage/log/scan-log.ts';
import type { TableFile } from '../../storage/lsm/version/table-file.ts';
import type { Version } from '../../storage/lsm/version/version.ts';
import { keysInUse } from '../node/keys-in-use.ts';
import { CheckedTable } from './checked-table.ts';
import { finding, type Finding } from './findings.ts';
import { inferVersion } from './infer-version.ts';
import { Replica } from './replica.ts';
import { scanLog, type DirectoryFiles } from './scan-directory-log.ts';

/** The data directory of a node that is not running. Its files are opened only for reading. */
export interface StoppedDirectory extends DirectoryFiles {
  readonly isEncrypted: boolean;
  readonly version: Version;
  /** False if `version` is inferred from the tables and the log. */
  readonly hasManifest: boolean;
  /** The damage of the identity and the manifest. */
  readonly findings: readonly Finding[];
  /** The content of runs.json. Empty if that file is missing or damaged. */
  readonly history: RunsState;
}

/** Reads the identity and the manifest. Rejects with `corruption` if the identity is lost, or with `configuration`. */
export async function openDirectory(
  disk: Disk,
  path: string,
  keys: KeyList,
  random: Random,
): Promise<StoppedDirectory> {
  try {
    const findings: Finding[] = [];
    const identity = usableIdentity(disk, path, findings);
    const needed = keysInUse(path, identity).filter((id) => id !== PLAIN);
    const missing = needed.filter((id) => keys.keys.every((key) => key.id !== id)).map(keyIdText);
    if (missing.length > 0)
      throw refusal(path, `is encrypted; pass key ${missing.join(' and key ')} with --key-file or --key-command`);
    const keyring = new Keyring({ ...keys, incarnation: identity.incarnation });
    const stored = await readManifest(disk, path, new ManifestKeys(keyring.keys, random), findings);
    const history = new RunsFile(disk, path, SILENT_LOGGER, []).state;
    const files = { disk, path, identity, keyring };
    const isAlone = identity.members.length === 1 && history.incumbents.length === 0;
    const version = stored ?? inferVersion(files, isAlone, findings);
    return { ...files, isEncrypted: needed.length > 0, version, hasManifest: stored !== null, findings, history };
  } catch (cause) {
    if (!isDamage(cause)) throw cause;
    const problem = `${path} cannot be salvaged (${cause.message})`;
    throw new CairnError('corruption', `${problem}; use the directories of other nodes, or a backup`, { cause });
  }
}

/** Returns null if the manifest is damaged or missing. */
async function readManifest(
  disk: Disk,
  path: string,
  keys: ManifestKeys,
  findings: Finding[],
): Promise<Version | null> {
  const numbers = disk.blocking.list(path).flatMap((name) => parseManifestName(name) ?? []);
  try {
    const number = await readCurrent(disk, path).catch((error: unknown) => {
      // A second manifest exists only during a rewrite.
      if (!isDamage(error) || numbers.length !== 1) throw error;
      findings.push(damagedFile(path, error.message));
      return numbers[0]!;
    });
    const version = await loadVersion(disk, path, number, keys);
    // A start that finds neither a manifest nor a table creates an empty manifest, and then fails.
    if (version.nextReplicaId === 1) throw new CorruptionError(path, 'a manifest with replicas', 'an empty manifest');
    return version;
  } catch (error) {
    if (!isDamage(error)) throw error;
    const text =
      `${path} has no readable manifest (${error.message}), so all its table files count. ` +
      'Deleted keys can reappear if the node stopped before it had removed the old tables of a compaction. ' +
      'If a table file is missing, its keys are missing, or are saved in their earlier state';
    findings.push(finding('no-manifest', [], text, { dataDir: path }));
    return null;
  }
}

function readIdentityFile({ blocking }: Disk, file: string, findings: Finding[]): unknown {
  try {
    return readCheckedJson(blocking, file);
  } catch (error) {
    const corrected = error instanceof CorruptionError ? correctCheckedJson(readFileSync(blocking, file)) : null;
    if (corrected === null) throw error;
    findings.push(damagedFile(file, 'one byte is wrong, and its checksum shows the right value'));
    return corrected;
  }
}

function usableIdentity(disk: Disk, path: string, findings: Finding[]): NodeIdentity {
  const identity = readIdentityFile(disk, `${path}/${IDENTITY_FILE}`, findings) as NodeIdentity | null;
  if (identity === null) throw refusal(path, `is not a data directory: it has no ${IDENTITY_FILE}`);
  const { format, logId } = identity;
  if (logId === '') throw refusal(path, 'has no data, because its node never finished starting; omit it');
  if (!Number.isInteger(format)) throw refusal(path, 'has an unfinished upgrade; start its node once to finish it');
  if (!opensDirectoryFormat(format)) {
    throw refusal(path, `has data format ${format}; use the newer release that wrote it`);
  }
  return identity;
}

/**
 * A node may have stopped before its switch, although another node has the new partition count. The split has then
 * committed, and the directory's prepared children are its replicas (rule all-prepare-before-commit).
 */
export function withPartitions(directory: StoppedDirectory, partitions: number): StoppedDirectory {
  const { identity } = directory;
  return identity.split?.to === partitions ? { ...directory, identity: { ...identity, partitions } } : directory;
}

function refusal(path: string, problem: string): CairnError {
  return new CairnError('configuration', `${path} ${problem}`);
}

/** Verifies all tables, and returns the directory's replicas without their entries. Returns the position at which the log ends. */
export function readReplicaTables(
  { disk, path, identity, keyring, version, hasManifest }: StoppedDirectory,
  findings: Finding[],
): Replica[] {
  const check = (file: TableFile): CheckedTable => {
    const table = new CheckedTable(
      disk.blocking,
      keyring,
      `${path}/${TABLES_DIRECTORY}/${tableName(file.fileNumber)}`,
      file,
    );
    if (table.problem !== null) findings.push(damagedFile(table.path, table.problem));
    return table;
  };
  const [levelZero = [], ...deeper] = version.levels.map((files) => files.map(check));
  const runs = [...levelZero.map((table) => [table]), ...deeper];
  const founders = initialReplicas(identity);
  const states = new Map(version.groups);
  // The manifest may still have the parents of a split.
  const split = committedSplit(identity);
  for (const child of split === null ? [] : childStates(split)) states.set(child.groupId, child);
  return Array.from(states.values(), (state) => {
    const configuration =
      state.configuration.length > 0
        ? decodeConfiguration(state.configuration)
        : initialConfiguration(founders[state.groupId]!);
    return new Replica({ path, identity, state, configuration, runs, hasManifest });
  });
}

/** Gives the directory's replicas their entries. */
export function readLog(directory: StoppedDirectory, replicas: readonly Replica[], findings: Finding[]): number {
  const { disk, path, identity } = directory;
  const byId = new Map(replicas.map((replica) => [replica.state.replicaId, replica]));
  const sink: LogScanSink = {
    entry: (replicaId, entry) => byId.get(replicaId)?.addEntry(entry),
    commit: (replicaId, index) => byId.get(replicaId)?.commit(index),
    lost(replicaIds) {
      for (const [id, replica] of byId) replica.mayLackEnd ||= replicaIds?.includes(id) ?? true;
    },
    damaged: (file, problem) => findings.push(damagedFile(file, problem)),
    torn(file) {
      const text = `${file} ends abruptly. That is normal after a crash; otherwise the node's last writes are damaged`;
      findings.push(finding('torn-log', [], text, { file }));
    },
  };
  const logEnd = scanLog(directory, sink);

  // Missing first segments show only as gaps, and may have had all entries of the other replicas.
  const lacksStart = replicas.some(
    ({ lastIndex, entries, state }) => lastIndex > state.appliedIndex && !entries.has(state.appliedIndex + 1),
  );
  const repairs = readRepairs(disk, path, findings);
  for (const replica of replicas) {
    const { lastIndex, state } = replica;
    // Until a node has finished a split, the bounds belong to the parents, and the children have no entries to lose.
    if (committedSplit(identity) !== null && state.groupId !== META_GROUP) {
      replica.mayLackEnd = false;
      continue;
    }
    const isRepairing =
      repairs === null || (repairs.get(state.groupId)?.repairIndex ?? 0) > Math.max(lastIndex, state.appliedIndex);
    replica.mayLackEnd ||= isRepairing || (lacksStart && lastIndex === 0);
  }
  return logEnd;
}

/** Returns null if it is unknown which replicas had lost entries before the last start. */
function readRepairs(disk: Disk, path: string, findings: Finding[]): ReturnType<typeof readRepairBounds> | null {
  try {
    return readRepairBounds(disk.blocking, path);
  } catch (error) {
    if (!isDamage(error)) throw error;
    findings.push(damagedFile(path, error.message));
    return null;
  }
}

function damagedFile(file: string, problem: string): Finding {
  return finding('damaged-file', [], problem.startsWith(file) ? problem : `${file}: ${problem}`, { file });
}
