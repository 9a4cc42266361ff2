import { assert, AssertionFailure } from '../../../base/assert.ts';
import { failpoint } from '../../../base/failpoints.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import { isOutOfSpace } from '../../../ports/disk.ts';
import { totalBytes } from '../../lsm/version/table-file.ts';
import { applyEdit, type Version } from '../../lsm/version/version.ts';
import type { VersionEdit } from '../../lsm/version/version-edit.ts';
import type { Manifest } from '../manifest/manifest.ts';
import { EngineClosing, isTransient, type Retry } from '../retry.ts';
import type { OpenTable, TableStore } from './table-store.ts';

/**
 * The manifest reserves this many file numbers at a time, so that none is used again after a crash.
 */
const RESERVED_FILE_NUMBERS = 1000;
/** Requests have the disk for this long between two steps of a removal. */
const REMOVAL_PAUSE_MS = 5;
/** If more tables wait for their removal, the pauses end, so that removals keep up with compactions. */
const MAX_PACED_REMOVALS = 64;
/** A dropped replica, such as the parent of a split, frees gigabytes at once. Its removal has longer pauses. */
const SLOW_REMOVAL_PAUSE_MS = 100;
const MANIFEST_APPEND = 'manifest append';

/** A version with its open tables, level by level in the version's order. */
export interface TreeView {
  readonly version: Version;
  readonly levels: readonly (readonly OpenTable[])[];
}

interface CountedView extends TreeView {
  pins: number;
}

/**
 * The current version, and older ones that somebody still reads. A table stays open while one of
 * them has it. After that its file is removed (rules install-by-manifest and readers-pin-files).
 * Commits run one after the other.
 */
export class VersionSet {
  /** Called in the turn in which a commit makes a new version current. */
  onInstalled: () => void = () => {};
  readonly #manifest: Manifest;
  readonly #store: TableStore;
  readonly #retry: Retry;
  readonly #onError: (error: unknown) => void;
  #current: CountedView;
  /** How many views hold a table. */
  readonly #holders = new Map<number, number>();
  #heldBytes = 0;
  #nextFileNumber: number;
  #commits: Promise<unknown> = Promise.resolve();
  /** Removing a large file takes long. Concurrent removals would occupy libuv's pool, which reads need too. */
  readonly #removalPermit = new Semaphore(1);
  readonly #removals = new Set<Promise<void>>();
  /** Slow removals have their own permit, so that they do not delay the removals after compactions. */
  readonly #slowRemovalPermit = new Semaphore(1);
  /** By file number: tells whether the slow removal of that table must hurry. */
  readonly #slowTables = new Map<number, () => boolean>();
  #slowRemovals = 0;
  #removalWaiters = 0;

  /** `tables`: the open tables of `version`. */
  constructor(
    manifest: Manifest,
    store: TableStore,
    retry: Retry,
    version: Version,
    tables: ReadonlyMap<number, OpenTable>,
    onError: (error: unknown) => void,
  ) {
    this.#manifest = manifest;
    this.#store = store;
    this.#retry = retry;
    this.#onError = onError;
    this.#nextFileNumber = version.nextFileNumber;
    this.#current = this.#makeView(version, tables);
  }

  get current(): TreeView {
    return this.#current;
  }

  get tableBytes(): number {
    return totalBytes(this.#current.version.levels.flat());
  }

  /** The size of the current tables, and of the obsolete tables that readers still pin. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Whether tables are about to release their disk space. */
  get isRemoving(): boolean {
    return this.#removals.size > 0;
  }

  get waitsForSpace(): boolean {
    return this.#retry.waitsForSpace(MANIFEST_APPEND);
  }

  /** The current view, to be kept until `unpin`. */
  pin(): TreeView {
    this.#current.pins++;
    return this.#current;
  }

  unpin(view: TreeView): void {
    const counted = view as CountedView;
    assert(counted.pins > 0, 'a view is unpinned more often than pinned');
    if (--counted.pins === 0) this.#dropView(counted);
  }

  async allocateFileNumber(): Promise<number> {
    while (this.#nextFileNumber >= this.#current.version.nextFileNumber) await this.commit(() => ({}));
    return this.#nextFileNumber++;
  }

  /**
   * Makes an edit of the current version durable, then makes the new version current. `tables` are
   * the open tables that the edit adds. `installed` runs in the turn in which the new version
   * becomes current. Waits while the disk is full.
   */
  commit(
    makeEdit: (version: Version) => VersionEdit,
    tables: readonly OpenTable[] = [],
    installed: () => void = () => {},
  ): Promise<void> {
    return this.#enqueue(async () => {
      const version = this.#current.version;
      const edit = this.#withReservation(version, makeEdit(version));
      const next = applyEdit(version, edit);
      await this.#retry.run(MANIFEST_APPEND, () => this.#manifest.append(edit, next));
      failpoint('engine-manifest-written');
      this.#install(next, tables);
      installed();
      this.onInstalled();
    });
  }

  /** Returns null if the manifest is intact. Only a second reading, after a suspicion, makes commits wait. */
  async findManifestDamage(): Promise<Error | null> {
    if ((await this.#manifest.findDamage()) === null) return null;
    return this.#enqueue(() => this.#manifest.findDamage());
  }

  isManifestInPlace(): Promise<boolean> {
    return this.#manifest.isInPlace();
  }

  /** Writes the current version to a new manifest. Rejects if the disk is full, or if `check` rejects just before. */
  rewriteManifest(check: () => Promise<void>): Promise<void> {
    return this.#enqueue(async () => {
      if (this.#retry.closing) throw new EngineClosing();
      await check();
      await this.#manifest.repair(this.#current.version).catch((error: unknown) => {
        // After such a failure it may be unknown which manifest CURRENT names.
        if (!isTransient(error)) this.#onError(error);
        throw error;
      });
    });
  }

  preallocateManifest(bytes: number): void {
    if (this.#retry.closing) return;
    this.#enqueue(() => this.#manifest.preallocate(bytes)).catch((error: unknown) => {
      if (!isOutOfSpace(error)) this.#onError(error);
    });
  }

  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#commits.then(work);
    this.#commits = result.catch(() => {});
    return result;
  }

  /** Gives a table of the current version another reader. Pinned views keep the former reader. */
  replaceReader(table: OpenTable): void {
    this.#install(this.#current.version, [table]);
  }

  /** Resolves when all running commits and removals have ended. */
  async idle(): Promise<void> {
    await this.#commits;
    await this.whenRemoved();
  }

  /** Resolves when the tables that no reader pins have released their disk space. */
  async whenRemoved(): Promise<void> {
    this.#removalWaiters++;
    while (this.#removals.size > 0) await Promise.all(this.#removals);
    this.#removalWaiters--;
  }

  /** Call this before the commit that removes the table. */
  removeSlowly(fileNumber: number, mustHurry: () => boolean): void {
    this.#slowTables.set(fileNumber, mustHurry);
  }

  #withReservation(version: Version, edit: VersionEdit): VersionEdit {
    const left = version.nextFileNumber - this.#nextFileNumber;
    if (left > RESERVED_FILE_NUMBERS / 2) return edit;
    return { ...edit, nextFileNumber: this.#nextFileNumber + RESERVED_FILE_NUMBERS };
  }

  #install(version: Version, added: readonly OpenTable[]): void {
    const tables = new Map([...this.#current.levels.flat(), ...added].map((table) => [table.file.fileNumber, table]));
    const old = this.#current;
    this.#current = this.#makeView(version, tables);
    this.unpin(old);
  }

  #makeView(version: Version, tables: ReadonlyMap<number, OpenTable>): CountedView {
    const levels = version.levels.map((files) =>
      files.map((file) => {
        const table = tables.get(file.fileNumber);
        if (table === undefined) throw new AssertionFailure(`table ${file.fileNumber} is not open`);
        if (!this.#holders.has(file.fileNumber)) this.#heldBytes += file.sizeBytes;
        this.#holders.set(file.fileNumber, (this.#holders.get(file.fileNumber) ?? 0) + 1);
        return { file, reader: table.reader };
      }),
    );
    return { version, levels, pins: 1 };
  }

  #dropView(view: CountedView): void {
    for (const level of view.levels) {
      for (const { file } of level) {
        const holders = this.#holders.get(file.fileNumber)! - 1;
        if (holders > 0) {
          this.#holders.set(file.fileNumber, holders);
          continue;
        }
        this.#holders.delete(file.fileNumber);
        this.#heldBytes -= file.sizeBytes;
        this.#removeTable(file.fileNumber);
      }
    }
  }

  #removeTable(fileNumber: number): void {
    // A read has outlasted the engine. The next start removes the file.
    if (this.#store.isClosed) return;
    const removal = this.#store
      .close(fileNumber)
      .then(() => this.#removeFile(fileNumber))
      .catch((error: unknown) => this.#onError(error))
      .finally(() => void this.#removals.delete(removal));
    this.#removals.add(removal);
  }

  #removeFile(fileNumber: number): Promise<void> {
    const mustHurry = this.#slowTables.get(fileNumber);
    this.#slowTables.delete(fileNumber);
    const remove = (): Promise<void> => this.#store.remove(fileNumber, () => this.#pauseRemoval(mustHurry));
    if (mustHurry === undefined) return this.#removalPermit.run(remove);
    this.#slowRemovals++;
    return this.#slowRemovalPermit.run(remove).finally(() => this.#slowRemovals--);
  }

  /** Only a slow removal has `mustHurry`. */
  async #pauseRemoval(mustHurry?: () => boolean): Promise<void> {
    if (this.#retry.needsSpace) return;
    if (mustHurry === undefined) {
      if (this.#removals.size - this.#slowRemovals <= MAX_PACED_REMOVALS) await this.#retry.sleep(REMOVAL_PAUSE_MS);
    } else if (this.#removalWaiters === 0 && !mustHurry()) await this.#retry.sleep(SLOW_REMOVAL_PAUSE_MS);
  }
}
