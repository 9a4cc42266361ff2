/**
 * Key rotation: rewrites the tables that do not use the current (first configured) encryption key. Ordinary compactions
 * would never finish this: they leave ranges alone that nobody writes to, and move tables down without reading them.
 *
 * Each step is a compaction of its own, and takes turns with the ordinary ones. It waits while level 0 is so full that
 * writes are slowed down, and never takes the disk space that flushes need. All new tables use the current key, so the
 * set of old tables only shrinks.
 */
import { isOutOfSpace } from '../../../ports/disk.ts';
import type { KeyId } from '../../../base/key-id.ts';
import type { Logger } from '../../../base/logger.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { canRun } from '../../lsm/compaction/detours.ts';
import { pickForLevel0, planRewrite, type Compaction } from '../../lsm/compaction/picker.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';
import { isCorruption } from '../damage/read-errors.ts';
import type { Manifest } from '../manifest/manifest.ts';
import { EngineClosing } from '../retry.ts';
import type { Compactor } from './compactor.ts';
import type { CompactorContext } from './tree-context.ts';

export interface KeyRewriteContext extends Pick<
  CompactorContext,
  | 'versions'
  | 'store'
  | 'damage'
  | 'disk'
  | 'space'
  | 'retry'
  | 'tablesDirectory'
  | 'urgentLevel0Tables'
  | 'flushSpaceBytes'
> {
  readonly writingId: KeyId;
  readonly manifest: Pick<Manifest, 'oldKeyBytes'>;
  readonly compactor: Pick<Compactor, 'runPlanned'>;
  readonly logger: Logger;
}

export class KeyRewrite {
  readonly #context: KeyRewriteContext;
  /** The sizes of the old tables whose files exist, by number. Some are only pinned by readers. */
  readonly #old = new Map<number, number>();
  #isShortOfSpace = false;

  constructor(context: KeyRewriteContext) {
    this.#context = context;
    const { versions, store, writingId } = context;
    for (const { file, reader } of versions.current.levels.flat()) {
      // A lost table may use any key, and may become readable again.
      const isOld = store.lostTables.has(file.fileNumber) ? store.keys.keys.length > 0 : reader.keyId !== writingId;
      if (isOld) this.#old.set(file.fileNumber, file.sizeBytes);
    }
  }

  /** The size of the tables and manifests that use an old key. Excludes removed files, even before that is durable. */
  get bytesLeft(): number {
    let bytes = this.#context.manifest.oldKeyBytes;
    for (const sizeBytes of this.#old.values()) bytes += sizeBytes;
    return bytes;
  }

  /**
   * Rewrites until all is done, or the rest has to wait: call it again while `bytesLeft` is above 0.
   * Only one call may run at a time. Rejects with the errors of the disk.
   */
  async run(): Promise<void> {
    const { manifest, versions } = this.#context;
    try {
      // There was no space for a new manifest at startup. Every commit retries the rewrite.
      if (manifest.oldKeyBytes > 0 && (await this.#spaceBytes()) > 0) await versions.commit(() => ({}));
      do await this.#forgetRemoved();
      while (await this.#step());
    } catch (error) {
      if (!(error instanceof EngineClosing)) throw error;
    }
  }

  async #forgetRemoved(): Promise<void> {
    const { versions, disk, store } = this.#context;
    const current = new Set(versions.current.version.levels.flat().map(({ fileNumber }) => fileNumber));
    for (const fileNumber of [...this.#old.keys()].filter((number) => !current.has(number))) {
      const isThere = await disk.exists(store.path(fileNumber));
      if (!isThere || bugPlanted('rotation-ignores-pinned-tables')) this.#old.delete(fileNumber);
    }
  }

  /** False if there is nothing to do for now. */
  async #step(): Promise<boolean> {
    const { compactor, retry, versions, damage } = this.#context;
    if (retry.closing || !versions.current.version.levels.flat().some((table) => this.#isDue(table))) return false;
    const { foundCount } = damage;
    try {
      const hasRun = await compactor.runPlanned(() => this.#plan());
      if (hasRun) this.#isShortOfSpace = false;
      return hasRun;
    } catch (error) {
      // The reported free space may be unusable, for example because of a quota.
      if (isOutOfSpace(error)) {
        this.#waitForSpace();
        return false;
      }
      if (!isCorruption(error)) throw error;
      // The next step avoids a table that was quarantined.
      return damage.foundCount > foundCount && damage.quarantined.size > 0;
    }
  }

  async #plan(): Promise<Compaction | null> {
    const { versions, urgentLevel0Tables } = this.#context;
    const spaceBytes = await this.#spaceBytes();
    if (versions.current.version.levels[0]!.length >= urgentLevel0Tables) return null;
    const compaction = this.#pick(spaceBytes);
    if (compaction === null && this.#pick(Infinity) !== null) this.#waitForSpace();
    return compaction;
  }

  #waitForSpace(): void {
    if (this.#isShortOfSpace) return;
    this.#isShortOfSpace = true;
    const text = 'the encryption key rotation is paused until there is enough free disk space to rewrite the tables';
    this.#context.logger.warn({ bytesLeft: this.bytesLeft }, text);
  }

  #pick(spaceBytes: number): Compaction | null {
    const { version } = this.#context.versions.current;
    // Level 0 is ordered by file number, so its tables cannot be rewritten within that level.
    const down = version.levels[0]!.some((table) => this.#isDue(table)) ? pickForLevel0(version, spaceBytes) : null;
    if (down !== null && canRun(down, this.#context.damage.quarantined)) return down;
    for (let level = 1; level < version.levels.length; level++) {
      const table = version.levels[level]!.find((each) => this.#isDue(each) && each.sizeBytes <= spaceBytes);
      // Produce exactly one table. Envelopes add bytes, so the usual target size would split off a tiny second table.
      if (table !== undefined) return { ...planRewrite(level, table), targetBytes: Infinity };
    }
    return null;
  }

  #isDue({ fileNumber }: TableFile): boolean {
    return this.#old.has(fileNumber) && !this.#context.damage.quarantined.has(fileNumber);
  }

  async #spaceBytes(): Promise<number> {
    const { space, flushSpaceBytes } = this.#context;
    return Math.max(0, (await space.freeBytes()) - flushSpaceBytes);
  }
}
