import { CairnError, CorruptionError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { segmentPath, unfinishedPath } from '../../../storage/log/file-names.ts';
import { decodeEdit } from '../../../storage/lsm/version/edit-codec.ts';
import { applyEdit } from '../../../storage/lsm/version/version.ts';
import { IDENTITY_FILE, writeIdentity, type NodeIdentity } from '../../../replication/cluster/members/node-identity.ts';
import type { Disk, SyncDisk } from '../../../ports/disk.ts';
import {
  logDirectory,
  logFiles,
  openExistingManifest,
  prepare,
  type Prepared,
  type UpgradeOptions,
} from './prepare.ts';

/** The format of a directory between the commit point and the end. Both releases refuse it, and touch nothing. */
const COMMITTED = 1.5;
const UPGRADED = 2;

interface OldIdentity extends NodeIdentity {
  /** Directories from before the first release have another value, or none. */
  readonly bornOn?: string;
  /** With the format COMMITTED. */
  readonly prepared?: Prepared;
}

/** Whether the upgrade has not begun, or has not ended. */
export function isOfFormat1({ format }: Pick<NodeIdentity, 'format'>): boolean {
  return format < UPGRADED;
}

/**
 * Upgrades a data directory of format 1 to format 2 in place, and returns its new identity. Terms,
 * indexes and revisions stay, so each node of a cluster does this by itself. FORMAT.md has the steps.
 *
 * The new files are written beside the old ones. One write of the identity commits to them. Before it
 * a crash leaves a directory of format 1. After it each start repeats the remaining steps, which need
 * only what the identity says (rule upgrade-is-atomic).
 */
export async function upgradeFormat1(options: UpgradeOptions, old: OldIdentity): Promise<NodeIdentity> {
  const { dataDir, disk, clock, logger } = options;
  const startedMs = clock.monotonicMs();
  const { bornOn, prepared: committed, ...kept } = old;
  if (old.format === 1 && bornOn !== 'the ring') {
    const problem = `${dataDir} was made by a build before the first release of Cairn, and can't be upgraded`;
    throw new CairnError('configuration', problem);
  }
  // Without a log id the first start has not ended, and there is no data.
  if (old.logId !== '') {
    const prepared = committed ?? (await prepare(options, old).catch((error: unknown) => refuse(dataDir, old, error)));
    // Also after a restart: the process that committed may have been killed before that was durable.
    const commit: OldIdentity = { ...kept, format: COMMITTED, prepared };
    if (!bugPlanted('upgrade-not-committed')) writeIdentity(disk.blocking, dataDir, commit);
    await exchangeTables(disk, dataDir, prepared);
    exchangeSegments(disk.blocking, dataDir, prepared);
  }
  const identity: NodeIdentity = { ...kept, format: UPGRADED };
  writeIdentity(disk.blocking, dataDir, identity);
  logger.info({ dataDir, elapsedMs: Math.round(clock.monotonicMs() - startedMs) }, 'the data was upgraded to format 2');
  return identity;
}

function refuse(dataDir: string, { members }: NodeIdentity, error: unknown): never {
  if (!(error instanceof CorruptionError)) throw error;
  const replace =
    members.length === 1
      ? 'Otherwise restore a copy of the directory, or use `cairn salvage`'
      : 'Otherwise replace this node';
  throw new CairnError(
    'corruption',
    `${dataDir} is damaged and can't be upgraded from data format 1: ${error.message}. Nothing was changed, ` +
      'and the release that wrote it can still be started. In a cluster, ' +
      `that release repairs a damaged log from the other nodes. ${replace} (docs/operate/upgrade.md)`,
    { cause: error },
  );
}

/** The engine removes the old tables when it opens, as the manifest no longer names them. */
async function exchangeTables(disk: Disk, dataDir: string, prepared: Prepared): Promise<void> {
  const edit = decodeEdit(Buffer.from(prepared.edit, 'base64'), `${dataDir}/${IDENTITY_FILE}`);
  const { manifest, version } = await openExistingManifest(disk, dataDir);
  try {
    const old = edit.removed?.[0]?.fileNumber;
    const added = edit.added?.[0]?.table.fileNumber;
    const named = new Set(version.levels.flat().map(({ fileNumber }) => fileNumber));
    const isDue = (old !== undefined && named.has(old)) || (added !== undefined && !named.has(added));
    if (isDue) await manifest.append(edit, applyEdit(version, edit));
  } finally {
    await manifest.close();
  }
}

function exchangeSegments(disk: SyncDisk, dataDir: string, { firstSegment, lastSegment }: Prepared): void {
  const directory = logDirectory(dataDir);
  for (let number = firstSegment; number <= lastSegment; number++) {
    const path = segmentPath(directory, number);
    if (!disk.exists(path)) disk.rename(unfinishedPath(directory, number), path);
  }
  for (const number of logFiles(disk, dataDir, 'segment')) {
    if (number < firstSegment) disk.remove(segmentPath(directory, number));
  }
  disk.syncDirectory(directory);
}
