import { CorruptionError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { NO_DIRECTORY_KEYS } from '../../../encoding/codec/keyring.ts';
import { DEFAULT_ENGINE_TABLE_OPTIONS } from '../../../storage/engine/engine-options.ts';
import { SyncBlockSource } from '../../../storage/engine/jobs/sync-block-source.ts';
import type { TableWriter } from '../../../storage/engine/jobs/table-writer.ts';
import { META_GROUP } from '../../../replication/groups/group-ids.ts';
import { TableCursor } from '../../../storage/lsm/cursors/table-cursor.ts';
import { recordExpiresAt } from '../../../storage/lsm/record.ts';
import {
  CLUSTER_DATA,
  MAX_ROW_KEY_BYTES,
  readSpace,
  SPACE_BYTES,
  spaceOf,
  USER_DATA,
  writeSpace,
} from '../../../storage/lsm/row-key.ts';
import type { TableReader } from '../../../storage/lsm/table/table-reader.ts';
import type { TableFile } from '../../../storage/lsm/version/table-file.ts';
import type { AddedTable, VersionEdit } from '../../../storage/lsm/version/version-edit.ts';
import { EXPIRY_ROW_BYTES, type ExpirySorter } from './expiry-sorter.ts';
import type { NewTables } from './new-tables.ts';

/**
 * The expiry rows go here. Tables of one level must not overlap, and the expiry rows of a replica lie
 * between its values and those of the next one. So the tables of this level are split by replica.
 */
const EXPIRY_LEVEL = 1;

/** About how many bytes `rewriteTables` needs on the disk. */
export async function estimateTableBytes(tables: NewTables): Promise<number> {
  let bytes = 0;
  for (const table of tables.version.levels.flat()) {
    const { expiringCount } = await withTable(tables, table, (reader) => reader.meta.properties);
    const keyBytes = Math.max(table.smallestRow.length, table.largestRow.length);
    // An expiry row is in a run and in its final table at the same time.
    bytes += table.sizeBytes + 2 * expiringCount * (EXPIRY_ROW_BYTES + keyBytes);
  }
  return bytes;
}

/**
 * Writes each table again, with row keys of format 2. Returns the edit that puts the new tables in the
 * place of the old ones. Throws a CorruptionError.
 */
export async function rewriteTables(
  tables: NewTables,
  expiries: ExpirySorter,
  onRewritten: (old: TableFile) => void,
): Promise<VersionEdit> {
  const old = tables.version.levels.flatMap((files, level) => files.map((table) => ({ level, table })));
  const added: AddedTable[] = [];
  // In level 0 the higher number means the newer table (rule newest-table-first), so the oldest comes first.
  for (const { level, table } of bugPlanted('upgrade-level-0-reversed') ? old : old.toReversed()) {
    const isSplit = level === EXPIRY_LEVEL;
    const rewritten = await withTable(tables, table, (reader) => rewriteTable(reader, tables, expiries, isSplit));
    added.push(...rewritten.map((each) => ({ level, table: each })));
    onRewritten(table);
  }
  for (const table of await expiries.finish()) added.push({ level: EXPIRY_LEVEL, table });
  return { added, removed: old.map(({ level, table }) => ({ level, fileNumber: table.fileNumber })) };
}

async function withTable<T>(
  tables: NewTables,
  { fileNumber }: TableFile,
  use: (reader: TableReader) => T | Promise<T>,
): Promise<T> {
  const path = tables.pathOf(fileNumber);
  using source = new SyncBlockSource(tables.disk, NO_DIRECTORY_KEYS);
  try {
    return await use(source.open(path, fileNumber));
  } catch (error) {
    throw error instanceof CorruptionError ? error.in(path) : error;
  }
}

/** A row key of format 1 begins with a replica id of 4 bytes where format 2 has the space. Both sort alike. */
async function rewriteTable(
  reader: TableReader,
  tables: NewTables,
  expiries: ExpirySorter,
  isSplit: boolean,
): Promise<TableFile[]> {
  const { groups, liveReplicas } = tables.version;
  const metaReplicaId = groups.get(META_GROUP)?.replicaId;
  const rewritten: TableFile[] = [];
  const key = new Uint8Array(MAX_ROW_KEY_BYTES);
  const row = new TableCursor(reader);
  let writer: TableWriter | null = null;
  let lastReplicaId = 0;
  for (row.seekToFirst(); row.valid; row.next()) {
    const { keyStart, keyLength, revision, value, valueStart } = row;
    const replicaId = readSpace(row.key, keyStart);
    // These rows wait for a compaction: their replica has moved away, or a snapshot has replaced it.
    if (!liveReplicas.has(replicaId)) continue;
    if (writer !== null && isSplit && replicaId !== lastReplicaId) {
      rewritten.push(tables.finish(writer));
      writer = null;
    }
    writer ??= await tables.create(DEFAULT_ENGINE_TABLE_OPTIONS);
    lastReplicaId = replicaId;
    key.set(row.key.subarray(keyStart, keyStart + keyLength));
    writeSpace(key, 0, spaceOf(replicaId, replicaId === metaReplicaId ? CLUSTER_DATA : USER_DATA));
    writer.builder.add(key, 0, keyLength, revision, value, valueStart, row.valueLength);
    const expiresAt = recordExpiresAt(value, valueStart);
    if (expiresAt === 0 || bugPlanted('upgrade-expiry-rows-left-out')) continue;
    expiries.add(replicaId, key.subarray(SPACE_BYTES, keyLength), revision, expiresAt);
    if (expiries.isFull) await expiries.writeRun();
  }
  if (writer !== null) rewritten.push(tables.finish(writer));
  return rewritten;
}
