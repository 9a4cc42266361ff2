// The manifest says which tables are current, which replica holds each group, and how much of the log is flushed.
// Without a manifest, every table file counts, and the revisions decide between the versions of a key. The log names
// the replicas, because it always retains a hard state of each group. It also has every entry that is not flushed.
import { compareBytes } from '../../base/bytes.ts';
import type { SyncFile } from '../../ports/disk.ts';
import { isDamage, readExactlySync } from '../../ports/file-io.ts';
import { META_GROUP } from '../../replication/groups/group-ids.ts';
import { NO_CONFIGURATION } from '../../replication/raft/configuration.ts';
import { encodeConfiguration } from '../../replication/raft/configuration-codec.ts';
import { TABLES_DIRECTORY } from '../../storage/engine/open-tree.ts';
import { parseTableName, tableName } from '../../storage/engine/tree/table-name.ts';
import { LATEST, REVISION_TRAILER_BYTES, SPACE_BYTES } from '../../storage/lsm/row-key.ts';
import { TABLE_MAGIC } from '../../storage/lsm/table/format.ts';
import { parseTableMeta } from '../../storage/lsm/table/table-meta.ts';
import type { TableFile } from '../../storage/lsm/version/table-file.ts';
import { EMPTY_VERSION, type Version } from '../../storage/lsm/version/version.ts';
import { emptyGroupState, type GroupState } from '../../storage/lsm/version/version-edit.ts';
import { finding, type Finding } from './findings.ts';
import { scanLog, type DirectoryFiles } from './scan-directory-log.ts';

/** A table without readable properties may have had any row. */
const ANY_ROWS = {
  entryCount: 0,
  smallestRow: new Uint8Array(SPACE_BYTES),
  largestRow: new Uint8Array(SPACE_BYTES).fill(0xff),
  smallestRevision: 0,
  largestRevision: 0,
};

/** What the log shows of a group's newest replica. */
interface LoggedReplica {
  readonly replicaId: number;
  /** The lowest index of an entry, or LATEST. */
  firstIndex: number;
  commitIndex: number;
}

/** The levels of the result are sorted runs, in no order of age. `isAlone`: the node is not known to have had peers. */
export function inferVersion(directory: DirectoryFiles, isAlone: boolean, findings: Finding[]): Version {
  const tables = findTables(directory, findings);
  const newestRevision = tables.reduce((newest, { largestRevision }) => Math.max(newest, largestRevision), 0);
  const groups = new Map<number, GroupState>();
  for (const [groupId, { replicaId, firstIndex, commitIndex }] of withoutParents(directory, findReplicas(directory))) {
    const hasEntries = firstIndex !== LATEST;
    groups.set(groupId, {
      ...emptyGroupState(groupId, replicaId),
      appliedIndex: hasEntries ? Math.max(0, firstIndex - 1) : Math.max(1, commitIndex),
      revision: hasEntries ? 0 : newestRevision,
      hasOpenTransactions: true,
      ...(!isAlone && { configuration: encodeConfiguration(NO_CONFIGURATION) }),
    });
  }
  return { ...EMPTY_VERSION, levels: [[], ...sortedRuns(tables)], groups };
}

function findTables(directory: DirectoryFiles, findings: Finding[]): TableFile[] {
  const disk = directory.disk.blocking;
  const folder = `${directory.path}/${TABLES_DIRECTORY}`;
  const fileNumbers = disk.exists(folder) ? disk.list(folder).flatMap((name) => parseTableName(name) ?? []) : [];
  return fileNumbers.flatMap((fileNumber) => {
    using file = disk.open(`${folder}/${tableName(fileNumber)}`, 'read');
    const table = describeTable(directory, fileNumber, file);
    if (table !== null) return [table];
    const text =
      `${file.path} has no end, and is ignored. That is normal after a crash; ` +
      'otherwise its keys are missing, or are saved in their earlier state';
    findings.push(finding('torn-table', [], text, { file: file.path }));
    return [];
  });
}

/** Returns null for a file without a footer, as an interrupted flush or compaction leaves it. */
function describeTable({ keyring }: DirectoryFiles, fileNumber: number, file: SyncFile): TableFile | null {
  const sizeBytes = file.size();
  const read = (offset: number, length: number): Uint8Array => {
    const bytes = new Uint8Array(length);
    readExactlySync(file, bytes, offset);
    return bytes;
  };
  try {
    const magicAt = sizeBytes - TABLE_MAGIC.length;
    if (magicAt < 0 || compareBytes(read(magicAt, TABLE_MAGIC.length), TABLE_MAGIC) !== 0) return null;
    const { properties } = parseTableMeta(keyring, fileNumber, sizeBytes, read, false);
    return {
      fileNumber,
      sizeBytes,
      entryCount: properties.entryCount,
      smallestRow: properties.smallest.subarray(0, -REVISION_TRAILER_BYTES),
      largestRow: properties.largest.subarray(0, -REVISION_TRAILER_BYTES),
      smallestRevision: properties.minRevision,
      largestRevision: properties.maxRevision,
    };
  } catch (error) {
    if (!isDamage(error)) throw error;
    return { fileNumber, sizeBytes, ...ANY_ROWS };
  }
}

/** A scan has one open table for each run, so the tables are packed into few runs. */
function sortedRuns(tables: readonly TableFile[]): TableFile[][] {
  const runs: TableFile[][] = [];
  for (const table of tables.toSorted((a, b) => compareBytes(a.smallestRow, b.smallestRow))) {
    const run = runs.find((each) => compareBytes(each.at(-1)!.largestRow, table.smallestRow) < 0);
    if (run === undefined) runs.push([table]);
    else run.push(table);
  }
  return runs;
}

/** Replica ids only rise. An unfinished snapshot and the children of an unfinished split have nothing in the log. */
function findReplicas(directory: DirectoryFiles): Map<number, LoggedReplica> {
  const replicas = new Map<number, LoggedReplica>();
  let isAfterDamage = false;
  const newest = (groupId: number, replicaId: number): LoggedReplica | null => {
    if (replicaId > (replicas.get(groupId)?.replicaId ?? 0))
      replicas.set(groupId, { replicaId, firstIndex: LATEST, commitIndex: 0 });
    const replica = replicas.get(groupId);
    return replica?.replicaId === replicaId ? replica : null;
  };
  scanLog(directory, {
    entry(replicaId, { index }, groupId) {
      const replica = newest(groupId, replicaId);
      if (replica === null || index >= replica.firstIndex) return;
      // Damage may have taken earlier entries that were not flushed. One entry less makes that a reported gap.
      replica.firstIndex = isAfterDamage ? index - 1 : index;
    },
    commit(replicaId, index, groupId) {
      const replica = newest(groupId, replicaId);
      if (replica !== null) replica.commitIndex = Math.max(replica.commitIndex, index);
    },
    lost: () => (isAfterDamage = true),
    damaged() {},
    torn() {},
  });
  return replicas;
}

/**
 * After a split, the log may know a group id only from a parent. The children have consecutive ids above all parents,
 * and no parent had a group id in the upper half. Those groups therefore give an id that no parent reaches.
 */
function withoutParents(
  { identity }: DirectoryFiles,
  replicas: ReadonlyMap<number, LoggedReplica>,
): [number, LoggedReplica][] {
  if (identity.foundingPartitions === undefined) return [...replicas];
  const upperHalf = [...replicas].filter(([groupId]) => groupId > identity.partitions / 2);
  const firstChildId = Math.min(...upperHalf.map(([groupId, { replicaId }]) => replicaId - (groupId - 1)));
  return [...replicas].filter(([groupId, { replicaId }]) => groupId === META_GROUP || replicaId >= firstChildId);
}
