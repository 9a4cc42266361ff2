import { CairnError, CorruptionError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { readCheckedJson } from '../../../encoding/codec/checked-json.ts';
import { CURRENT_NAME } from '../../../storage/engine/manifest/format.ts';
import { Manifest } from '../../../storage/engine/manifest/manifest.ts';
import { collectOrphans, TABLES_DIRECTORY } from '../../../storage/engine/open-tree.ts';
import { parseLogFileName, unfinishedPath, type LogFileKind } from '../../../storage/log/file-names.ts';
import { encodeEdit } from '../../../storage/lsm/version/edit-codec.ts';
import { totalBytes, type TableFile } from '../../../storage/lsm/version/table-file.ts';
import type { NodeIdentity } from '../../../replication/cluster/members/node-identity.ts';
import type { Clock } from '../../../ports/clock.ts';
import { isOutOfSpace, type Disk, type SyncDisk } from '../../../ports/disk.ts';
import { ExpirySorter } from './expiry-sorter.ts';
import { NewTables } from './new-tables.ts';
import { rewriteLog, type OldLog } from './rewrite-log.ts';
import { estimateTableBytes, rewriteTables } from './rewrite-tables.ts';
import { SegmentWriter } from './segment-writer.ts';

const MIB = 1 << 20;
const PROGRESS_MS = 2000;
/** Blocks end elsewhere and may compress worse. */
const SPACE_MARGIN = 1.1;
/** For the manifest, and the two small tables that each of 256 partitions may get. */
const SPARE_BYTES = 4 * MIB;
const SIZES = { runBytes: 32 * MIB, segmentBytes: 16 * MIB };

export interface UpgradeOptions {
  readonly dataDir: string;
  readonly disk: Disk;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
  /** Tests make them tiny. */
  readonly upgradeSizes?: typeof SIZES;
}

/** The new files, which are durable and not in use. */
export interface Prepared {
  /** The edit of the manifest that exchanges the tables, in base64. */
  readonly edit: string;
  readonly firstSegment: number;
  readonly lastSegment: number;
}

/**
 * Writes tables and log of format 2 beside those of format 1. Whether it resolves, rejects or is
 * interrupted, the directory is still one that the release of format 1 opens.
 */
export async function prepare(options: UpgradeOptions, identity: NodeIdentity): Promise<Prepared> {
  const { dataDir, disk, logger } = options;
  refuseRepair(disk.blocking, dataDir);
  const { manifest, version } = await openExistingManifest(disk, dataDir);
  const tables = new NewTables(disk.blocking, `${dataDir}/${TABLES_DIRECTORY}`, manifest, version);
  const discard = async (): Promise<void> => {
    tables.close();
    await collectOrphans(disk, tables.directory, tables.version, logger);
    const directory = logDirectory(dataDir);
    for (const number of logFiles(disk.blocking, dataDir, 'unfinished')) {
      await disk.remove(unfinishedPath(directory, number));
    }
  };
  try {
    // What an earlier attempt has left, and a snapshot that was on its way.
    await discard();
    return await rewrite(options, identity, tables);
  } catch (error) {
    // Only the first error is reported.
    await discard().catch(() => undefined);
    throw isOutOfSpace(error) ? noSpace(dataDir, 'the disk became full') : error;
  } finally {
    await manifest.close();
  }
}

async function rewrite(options: UpgradeOptions, identity: NodeIdentity, tables: NewTables): Promise<Prepared> {
  const { dataDir, logger, upgradeSizes: { runBytes, segmentBytes } = SIZES } = options;
  const { disk } = tables;
  const log = oldLog(disk, dataDir, identity);
  const segments = { ...log, firstSegment: log.segments.at(-1)! + 1, segmentBytes };

  // This pass writes nothing. It measures the new log, and finds damage before the long work begins.
  const measured = new SegmentWriter({ ...segments, disk: null });
  rewriteLog(log, measured, null);
  const newBytes = measured.writtenBytes + (await estimateTableBytes(tables));
  const neededBytes = Math.ceil(SPACE_MARGIN * newBytes) + SPARE_BYTES;
  const freeBytes = disk.freeBytes(dataDir);
  if (freeBytes < neededBytes) {
    const found = Math.floor(freeBytes / MIB);
    throw noSpace(dataDir, `expected ${Math.ceil(neededBytes / MIB)} MiB of free space, found ${found} MiB`);
  }
  const old = tables.version.levels.flat();
  const sizes = { tables: old.length, tableBytes: totalBytes(old), logBytes: measured.writtenBytes };
  logger.info({ dataDir, ...sizes, neededBytes, freeBytes }, 'upgrading the data from format 1 to format 2');

  const expiries = new ExpirySorter(tables, identity.partitions, runBytes);
  const writer = new SegmentWriter(segments);
  rewriteLog(log, writer, expiries);
  disk.syncDirectory(log.directory);
  const edit = await rewriteTables(tables, expiries, progress(options, sizes.tableBytes));
  disk.syncDirectory(tables.directory);
  const { firstSegment } = segments;
  return { edit: Buffer.from(encodeEdit(edit)).toString('base64'), firstSegment, lastSegment: writer.segment };
}

function progress({ clock, logger }: UpgradeOptions, tableBytes: number): (table: TableFile) => void {
  let doneBytes = 0;
  let loggedMs = clock.monotonicMs();
  return ({ sizeBytes }) => {
    doneBytes += sizeBytes;
    if (doneBytes < tableBytes && clock.monotonicMs() - loggedMs < PROGRESS_MS) return;
    loggedMs = clock.monotonicMs();
    const percent = Math.floor((100 * doneBytes) / tableBytes);
    logger.info({ doneBytes, tableBytes }, `upgrading the data: ${percent}% of the tables`);
  };
}

function oldLog(disk: SyncDisk, dataDir: string, { logId, partitions }: NodeIdentity): OldLog {
  const directory = logDirectory(dataDir);
  const segments = logFiles(disk, dataDir, 'segment');
  if (segments.length === 0) {
    throw new CorruptionError(directory, 'the segments of the log of this data directory', 'none');
  }
  return { disk, directory, segments, partitions, logId: Buffer.from(logId, 'hex') };
}

/** Such a replica has lost entries, and only nodes of its own format can send them. */
function refuseRepair(disk: SyncDisk, dataDir: string): void {
  const repairs = readCheckedJson(disk, `${dataDir}/repairs.json`) as { readonly groups: readonly unknown[] } | null;
  if (repairs === null || repairs.groups.length === 0) return;
  throw new CorruptionError(`${dataDir}/repairs.json`, 'no group under repair', String(repairs.groups.length));
}

function noSpace(dataDir: string, problem: string): CairnError {
  return new CairnError(
    'disk_full',
    `${dataDir} can't be upgraded from data format 1: ${problem}. The upgrade writes a second copy of the data. ` +
      'Nothing was changed: free some space and start again, or continue with the release that wrote it',
  );
}

/** `Manifest.open` would begin an empty manifest where there is none. */
export function openExistingManifest(disk: Disk, dataDir: string): ReturnType<typeof Manifest.open> {
  const current = `${dataDir}/${CURRENT_NAME}`;
  if (!disk.blocking.exists(current)) throw new CorruptionError(current, 'the name of a manifest', 'no such file');
  return Manifest.open(disk, dataDir);
}

export function logDirectory(dataDir: string): string {
  return `${dataDir}/log`;
}

/** The numbers of the log's files of this kind, ascending. */
export function logFiles(disk: SyncDisk, dataDir: string, kind: LogFileKind): number[] {
  const directory = logDirectory(dataDir);
  const files = disk.exists(directory) ? disk.list(directory).map(parseLogFileName) : [];
  return files.flatMap((file) => (file?.kind === kind ? [file.number] : [])).sort((a, b) => a - b);
}
