// A process keeps a deleted file open, and goes on writing to it without an error. Only the next start would find that
// the writes are gone. So the node checks that each file which a start needs is still at its path. While a file is not,
// the node takes no writes, and tries to write the file again from what it has (rule lost-files-stop-writes).
//
// A false alarm would be an outage. So a file counts only if the system says that it is absent or another file, and if
// the node still needs the file afterwards. A check that fails in any other way changes nothing.

import { errorMessage } from '../../../base/error-message.ts';
import { CairnError } from '../../../base/errors.ts';
import type { DamagedFileJson } from '../../../base/integrity-json.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';
import { DiskError, type DiskFile } from '../../../ports/disk.ts';
import { every } from '../../../replication/cluster/jobs.ts';
import type { GroupHost } from '../../../replication/groups/group-host.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import { TABLES_DIRECTORY } from '../../../storage/engine/open-tree.ts';
import type { Log } from '../../../storage/log/log.ts';
import { logDirectory } from '../format-1/prepare.ts';
import type { MetadataCheck, MetadataCheckOptions } from './metadata-check.ts';

const CHECK_INTERVAL_MS = 2000;
/** A repair that has failed is tried again after this time, because each attempt writes and logs. */
const REPAIR_PAUSE_MS = 30_000;
const PUT_BACK = 'Move it back. If you cannot';
const LOCK_REMEDY = 'If only LOCK is gone, restart this node. Otherwise move the directory back. If you cannot';
const REPAIRING = 'The node tries to write the data again. If that fails';
const SAVE_DATA = 'export the data before you stop this node, or replace the node if other nodes have the data';

export interface FileCheckOptions extends Omit<MetadataCheckOptions, 'engine'> {
  readonly engine: Engine;
  readonly log: Pick<Log, 'segmentPaths'>;
  readonly host: Pick<GroupHost, 'proposing'>;
  readonly metadata: MetadataCheck;
  readonly replaceLog: () => Promise<unknown>;
  readonly clock: Clock;
}

interface Loss {
  /** For the lock and the manifest, `path` is the data directory. */
  readonly kind: 'path' | 'lock' | 'manifest';
  readonly path: string;
  /** Absent if the operator must act. A repair then could mix this node's files with other files. */
  readonly repair?: () => Promise<unknown>;
}

export class FileCheck {
  readonly #options: FileCheckOptions;
  /** The newest segment at the last check. It is open only to recognize a replacement or a truncation. */
  #segment: DiskFile | null = null;
  /** A running node never changes the size of a segment. */
  #segmentBytes = 0;
  readonly #damagedTables = new Set<number>();
  /** What the last check has found. */
  #loss: Loss | null = null;
  #running: Promise<DamagedFileJson[]> | null = null;
  #nextRepairMs = -Infinity;
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(options: FileCheckOptions) {
    this.#options = options;
  }

  start(): void {
    const check = (): void => void this.run().catch(() => undefined);
    this.#timer = every(this.#options.clock, CHECK_INTERVAL_MS, check);
    check();
  }

  /** Resolves with the lost files. Rejects if the check has failed. */
  run(): Promise<DamagedFileJson[]> {
    return (this.#running ??= this.#checkAndRepair().finally(() => (this.#running = null)));
  }

  /** A stop is the last chance to write a file again from memory. A check that is running may have passed that file. */
  async runBeforeStop(): Promise<void> {
    await this.#running?.catch(() => undefined);
    this.#nextRepairMs = -Infinity;
    await this.run().catch(() => undefined);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    await this.#running?.catch(() => undefined);
    await this.#segment?.close().catch(() => undefined);
  }

  async #checkAndRepair(): Promise<DamagedFileJson[]> {
    const { clock, logger } = this.#options;
    const found: DamagedFileJson[] = [];
    for (let loss = await this.#check(); loss !== null;) {
      const lost: Loss = loss;
      const [name, repair] = [nameOf(lost), lost.repair];
      if (repair === undefined || this.#isClosed || clock.monotonicMs() < this.#nextRepairMs)
        return [...found, { message: messageOf(loss), isRewritten: false }];
      await repair().catch((error: unknown) => logger.warn({ reason: errorMessage(error) }, `cannot repair ${name}`));
      loss = await this.#check();
      if (isSameFile(loss, lost)) this.#nextRepairMs = clock.monotonicMs() + REPAIR_PAUSE_MS;
      else found.push({ message: `${name} was deleted, replaced or moved`, isRewritten: true });
    }
    return found;
  }

  async #check(): Promise<Loss | null> {
    const { host, engine, logger } = this.#options;
    const loss = (await this.#findInDirectories()) ?? (await this.#findInFiles());
    // The directory may belong to another process by now.
    if (loss !== null && loss.repair === undefined) void engine.splits.deferCompactions(2 * CHECK_INTERVAL_MS);
    if (isSameFile(loss, this.#loss) && isRepairable(loss) === isRepairable(this.#loss)) return loss;
    this.#loss = loss;
    // After `not_ready`, a write waits for the repair or for another leader.
    host.proposing.lostFile = loss === null ? null : new CairnError('not_ready', messageOf(loss));
    if (loss !== null) logger.error({}, messageOf(loss));
    else logger.warn({}, 'the data directory is complete again, and the node takes writes');
    return loss;
  }

  async #findInDirectories(): Promise<Loss | null> {
    const { disk, engine, dataDir, isDirectoryInPlace } = this.#options;
    for (const path of [dataDir, logDirectory(dataDir)]) if (!(await disk.exists(path))) return { kind: 'path', path };
    if (!(await isDirectoryInPlace())) return { kind: 'lock', path: dataDir };
    const tables = `${dataDir}/${TABLES_DIRECTORY}`;
    if (await disk.exists(tables)) return null;
    // The folder of a small store is empty, and cleanup jobs remove empty folders.
    const repair = (): Promise<void> => disk.makeDirectory(tables).then(() => disk.syncDirectory(dataDir));
    return engine.damage.liveTables().length === 0
      ? { kind: 'path', path: tables, repair }
      : { kind: 'path', path: tables };
  }

  /** If the directory was replaced during the search, the file is not lost, and a repair would damage the copy. */
  async #findInFiles(): Promise<Loss | null> {
    const loss = (await this.#findInMetadata()) ?? (await this.#findInData());
    return loss === null ? null : ((await this.#findInDirectories()) ?? loss);
  }

  async #findInMetadata(): Promise<Loss | null> {
    const { engine, metadata, dataDir } = this.#options;
    const repair = (): Promise<unknown> => metadata.run();
    if (!(await engine.isManifestInPlace())) return { kind: 'manifest', path: dataDir, repair };
    const path = await this.#findAbsent(() => metadata.jsonPaths());
    return path === null ? null : { kind: 'path', path, repair };
  }

  async #findInData(): Promise<Loss | null> {
    const { disk, engine, log, replaceLog } = this.#options;
    const missing = await engine.findMissingTables(disk);
    const table = missing.find(({ fileNumber, isOpen }) => isOpen && !this.#damagedTables.has(fileNumber));
    if (table !== undefined)
      return { kind: 'path', path: table.path, repair: () => this.#restoreTable(table.fileNumber) };
    const path = (await this.#findAbsent(() => log.segmentPaths)) ?? (await this.#findReplacedSegment());
    return path === null ? null : { kind: 'path', path, repair: replaceLog };
  }

  /** A start accepts a missing table as damage. So a table that cannot be restored is left to the repair by peers. */
  async #restoreTable(fileNumber: number): Promise<void> {
    const { engine } = this.#options;
    try {
      await engine.restoreTable(fileNumber);
    } catch {
      this.#damagedTables.add(fileNumber);
    }
    await engine.damage.verify(fileNumber);
  }

  async #findAbsent(neededPaths: () => readonly string[]): Promise<string | null> {
    for (const path of neededPaths())
      if (!(await this.#options.disk.exists(path)) && neededPaths().includes(path)) return path;
    return null;
  }

  /** Only the newest segment is written, so a copy of an older segment is as good as the original. */
  async #findReplacedSegment(): Promise<string | null> {
    const { disk, log } = this.#options;
    const before = this.#segment;
    if (before !== null) {
      const isWhole = (await before.isInPlace()) && (await before.size()) >= this.#segmentBytes;
      if (!isWhole && log.segmentPaths.includes(before.path)) return before.path;
    }
    const newest = log.segmentPaths.at(-1);
    if (newest === undefined || newest === before?.path) return null;
    this.#segment = await disk.open(newest, 'read').catch((error: unknown) => {
      if (error instanceof DiskError) return null;
      throw error;
    });
    this.#segmentBytes = 0;
    await before?.close();
    this.#segmentBytes = (await this.#segment?.size()) ?? 0;
    return null;
  }
}

function isSameFile(a: Loss | null, b: Loss | null): boolean {
  return a?.kind === b?.kind && a?.path === b?.path;
}

function isRepairable(loss: Loss | null): boolean {
  return loss?.repair !== undefined;
}

function nameOf({ kind, path }: Loss): string {
  return { path, lock: `${path} or its file LOCK`, manifest: `the manifest or CURRENT in ${path}` }[kind];
}

function messageOf(loss: Loss): string {
  const remedy = isRepairable(loss) ? REPAIRING : loss.kind === 'lock' ? LOCK_REMEDY : PUT_BACK;
  return `${nameOf(loss)} was deleted, replaced or moved, so this node takes no writes. ${remedy}, ${SAVE_DATA}`;
}
