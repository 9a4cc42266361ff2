// A table has rows of many replicas, and newer versions in it hide older versions below it. So a damaged table can
// neither be deleted nor be rewritten without its unreadable blocks, its *holes*: deleted keys would come back.
//
// Instead, the table stays in the tree, and reads of its holes fail (rule holes-hide-older-versions). While a hole
// touches a live replica, the table is *quarantined*: compactions may move it, but never merge it. A repair fills the holes
// from other replicas (table-patcher.ts). Holes that contain only dropped replicas are left out by a compaction.
//
// This list is only in memory. After a restart, the same checksums fail again.

import type { Logger } from '../../../base/logger.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Executor } from '../../../ports/executor.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';
import type { EngineJobs } from '../jobs/jobs.ts';
import { EngineClosing, type Retry } from '../retry.ts';
import { shareTable } from '../shared-scan.ts';
import type { OpenTable, TableStore } from '../tree/table-store.ts';
import type { VersionSet } from '../tree/version-set.ts';
import { coversHoles, touchesReplica, type Hole } from './holes.ts';
import { damageOf, isCorruption, newDamageNote, readDamageNote, type Damage, type DamageNote } from './read-errors.ts';

export type { DamageCause } from './read-errors.ts';

/** Damaged tables are verified again at doubling intervals, because the fault may be transient. */
const FIRST_RECHECK_MS = 1_000;
const MAX_RECHECK_MS = 60_000;

export interface DamagedTable extends Damage {
  readonly fileNumber: number;
  readonly path: string;
  /** The live replicas that the holes touch. If there are none, the table only waits to be rewritten. */
  readonly replicaIds: readonly number[];
}

/** `gone`: the table is no longer part of the tree. */
export type VerifyResult = 'intact' | 'damaged' | 'gone';

export interface TableDamageContext {
  readonly versions: VersionSet;
  readonly store: TableStore;
  readonly executor: Executor<EngineJobs>;
  readonly retry: Retry;
  /** An Int32: above 0 when the engine closes. */
  readonly closing: SharedArrayBuffer;
  readonly logger: Logger;
}

export interface Finding {
  readonly table: OpenTable;
  readonly damage: Damage;
  readonly holes: readonly Hole[];
  /** False while `holes` has only the blocks that reads happened to need, in any order. */
  readonly isComplete: boolean;
}

/** The damaged tables of the current version, and the replicas that they affect. */
export class TableDamage {
  /** The live replicas that a hole touches. A failed read adds its replica before the read rejects. */
  replicas: ReadonlySet<number> = new Set();
  tables: readonly DamagedTable[] = [];
  /** How many damaged tables were found since the start, and how many have left the tree. */
  foundCount = 0;
  removedCount = 0;
  readonly #context: TableDamageContext;
  readonly #findings = new Map<number, Finding>();
  readonly #quarantined = new Set<number>();
  readonly #verifying = new Map<number, Promise<VerifyResult>>();
  readonly #listeners = new Set<() => void>();
  #isRechecking = false;

  constructor(context: TableDamageContext) {
    this.#context = context;
    const { store, versions } = context;
    store.onDamage = (fileNumber, block, error) => this.#addBlock(fileNumber, block, damageOf(error));
    versions.onInstalled = () => this.#followVersion();
    for (const table of versions.current.levels.flat()) {
      const openError = store.lostTables.get(table.file.fileNumber);
      const error = openError ?? table.reader.meta.filterError;
      const holes = openError === undefined ? [] : [{ start: 0, end: table.reader.blockCount }];
      if (error !== undefined) this.#record({ table, damage: damageOf(error), holes, isComplete: true });
    }
    this.#publish();
  }

  /** Calls the listener synchronously whenever `replicas` or `tables` may have changed. The result unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  liveTables(): readonly Pick<TableFile, 'fileNumber' | 'sizeBytes'>[] {
    return this.#context.versions.current.version.levels.flat();
  }

  /**
   * Reads the table's file on a background worker, bypassing the block cache, and records the result. Rejects with
   * errors that are not damage, such as EACCES or `shutting_down`.
   */
  verify(fileNumber: number): Promise<VerifyResult> {
    return this.#verifying.getOrInsertComputed(fileNumber, () =>
      this.#verifyPinned(fileNumber).finally(() => this.#verifying.delete(fileNumber)),
    );
  }

  /** Records the block that a worker could not read, if any. */
  takeNote(note: DamageNote): void {
    const noted = readDamageNote(note);
    // A worker opens a table by its path. The main thread's open file is intact, even if the table has moved.
    if (noted === null || noted.cause === 'missing') return;
    const { fileNumber, block, cause } = noted;
    const message = `${this.#context.store.path(fileNumber)}: block ${block} is ${cause}`;
    this.#addBlock(fileNumber, block, { cause, message });
  }

  /** The numbers of the tables that must not be merged (rule damaged-tables-await-repair). */
  get quarantined(): ReadonlySet<number> {
    return this.#quarantined;
  }

  /**
   * The quarantined tables whose holes are all known. The oldest come first, because the repair of a table reads the
   * older tables.
   */
  get repairable(): DamagedTable[] {
    if (this.#quarantined.size === 0) return [];
    const damaged = new Map(this.tables.map((table) => [table.fileNumber, table]));
    const newestFirst = this.liveTables().filter(({ fileNumber }) => this.findingToRepair(fileNumber) !== undefined);
    return newestFirst.map(({ fileNumber }) => damaged.get(fileNumber)!).reverse();
  }

  findingToRepair(fileNumber: number): Finding | undefined {
    const finding = this.#findings.get(fileNumber);
    return finding?.isComplete === true && this.#quarantined.has(fileNumber) ? finding : undefined;
  }

  /** The holes that a merge may skip, in ascending order. They contain only rows of dropped replicas. */
  deadHoles(fileNumber: number): readonly Hole[] {
    return this.#quarantined.has(fileNumber) ? [] : (this.#findings.get(fileNumber)?.holes ?? []);
  }

  /** Resolves when the running verifications have ended. */
  async idle(): Promise<void> {
    await Promise.allSettled(this.#verifying.values());
  }

  #addBlock(fileNumber: number, block: number, damage: Damage): void {
    const known = this.#findings.get(fileNumber);
    if (known?.holes.some(({ start, end }) => block >= start && block < end) === true) return;
    const table = this.#currentTable(fileNumber);
    if (table === undefined) return;
    const holes = [...(known?.holes ?? []), { start: block, end: block + 1 }];
    this.#record({ table, damage: known?.damage ?? damage, holes, isComplete: false });
    this.#publish();
    void this.#recheck(fileNumber);
  }

  #record(finding: Finding): void {
    const { store, logger } = this.#context;
    const { fileNumber } = finding.table.file;
    if (!this.#findings.has(fileNumber)) {
      this.foundCount++;
      const { cause, message } = finding.damage;
      logger.error({ file: store.path(fileNumber), cause, error: message }, 'a table is damaged');
    }
    this.#findings.set(fileNumber, finding);
    if (!this.#isRechecking) void this.#recheckPeriodically();
  }

  async #verifyPinned(fileNumber: number): Promise<VerifyResult> {
    const { versions, retry } = this.#context;
    if (retry.closing) throw new EngineClosing();
    const table = this.#currentTable(fileNumber);
    if (table === undefined) return 'gone';
    // Without the pin, a table that a compaction has removed would count as missing.
    const view = versions.pin();
    try {
      const known = this.#findings.get(fileNumber);
      const finding = await this.#inspect(table);
      // A read may have found a hole in a block that the worker had already passed.
      const latest = this.#findings.get(fileNumber);
      const hasMissedHoles = latest !== known && !coversHoles(finding?.holes ?? [], latest?.holes ?? []);
      if (hasMissedHoles) return await this.#verifyPinned(fileNumber);
      if (this.#currentTable(fileNumber) === undefined) return 'gone';
      if (finding !== null) this.#record(finding);
      else this.#clear(fileNumber);
      this.#publish();
      return finding === null ? 'intact' : 'damaged';
    } finally {
      versions.unpin(view);
    }
  }

  /** Returns null if the table is intact. */
  async #inspect(current: OpenTable): Promise<Finding | null> {
    const { store, versions, executor, closing } = this.#context;
    const { fileNumber } = current.file;
    let table = current;
    if (store.lostTables.has(fileNumber)) {
      try {
        table = await store.open(current.file);
      } catch (error) {
        if (!isCorruption(error)) throw error;
        return this.#findings.get(fileNumber) ?? null;
      }
      // The hole refers to the blocks of the former reader.
      const known = this.#findings.get(fileNumber);
      const holes = [{ start: 0, end: table.reader.blockCount }];
      if (known !== undefined) this.#record({ ...known, table, holes });
      versions.replaceReader(table);
    }
    const input = { table: shareTable(table, store.path(fileNumber), newDamageNote()), keys: store.keys, closing };
    const { damage, holes } = await executor.run('verifyTable', input, 'background');
    if (damage !== null) return { table, damage, holes, isComplete: true };
    if (this.#findings.has(fileNumber)) await store.reopenFile(table.reader);
    return null;
  }

  #clear(fileNumber: number): void {
    const { store, logger } = this.#context;
    if (this.#findings.delete(fileNumber))
      logger.warn({ file: store.path(fileNumber) }, 'a damaged table is readable again');
  }

  async #recheckPeriodically(): Promise<void> {
    const { retry } = this.#context;
    this.#isRechecking = true;
    let delayMs = FIRST_RECHECK_MS;
    while (this.#findings.size > 0 && !retry.closing) {
      await retry.sleep(delayMs);
      for (const fileNumber of [...this.#findings.keys()]) await this.#recheck(fileNumber);
      delayMs = Math.min(2 * delayMs, MAX_RECHECK_MS);
    }
    this.#isRechecking = false;
  }

  async #recheck(fileNumber: number): Promise<void> {
    const { store, retry, logger } = this.#context;
    try {
      await this.verify(fileNumber);
    } catch (error) {
      if (!retry.closing)
        logger.warn(
          { file: store.path(fileNumber), error: String(error) },
          'could not check whether a damaged table file is readable again',
        );
    }
  }

  #followVersion(): void {
    if (this.#findings.size === 0) return;
    const { store, logger } = this.#context;
    const live = new Set(this.liveTables().map(({ fileNumber }) => fileNumber));
    for (const fileNumber of this.#findings.keys()) {
      if (live.has(fileNumber)) continue;
      this.#findings.delete(fileNumber);
      this.removedCount++;
      logger.info({ file: store.path(fileNumber) }, 'a damaged table was removed');
    }
    this.#publish();
  }

  #publish(): void {
    if (this.#findings.size === 0 && this.tables.length === 0) return;
    const { store, versions } = this.#context;
    const liveReplicas = [...versions.current.version.liveReplicas];
    const tables: DamagedTable[] = [];
    this.#quarantined.clear();
    for (const [fileNumber, { table, damage, holes, isComplete }] of this.#findings) {
      const replicaIds = liveReplicas.filter((id) => holes.some((hole) => touchesReplica(table, hole, id)));
      tables.push({ ...damage, fileNumber, path: store.path(fileNumber), replicaIds });
      const isNeeded = replicaIds.length > 0 && !bugPlanted('engine-compacts-over-holes');
      if (isNeeded || !isComplete) this.#quarantined.add(fileNumber);
    }
    this.tables = tables;
    this.replicas = new Set(tables.flatMap(({ replicaIds }) => replicaIds));
    for (const listener of this.#listeners) listener();
  }

  #currentTable(fileNumber: number): OpenTable | undefined {
    return this.#context.versions.current.levels.flat().find(({ file }) => file.fileNumber === fileNumber);
  }
}
