import assert from 'node:assert/strict';
import { Prng } from '../../../../sim/prng.ts';
import { isCorruption } from '../../../../src/storage/engine/damage/read-errors.ts';
import type { EngineOptions } from '../../../../src/storage/engine/engine-options.ts';
import type { Engine } from '../../../../src/storage/engine/engine.ts';
import { SyncBlockSource } from '../../../../src/storage/engine/jobs/sync-block-source.ts';
import type { ScanRange } from '../../../../src/storage/engine/range-cursors.ts';
import { attachSharedScan } from '../../../../src/storage/engine/shared-scan.ts';
import { tableName } from '../../../../src/storage/engine/tree/table-name.ts';
import type { Cursor } from '../../../../src/storage/lsm/cursor.ts';
import { TOMBSTONE_RECORD } from '../../../../src/storage/lsm/record.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import {
  bytesOf,
  DIRECTORY,
  newDisk,
  openHarness,
  putRecord,
  readAt,
  StandingClock,
  write,
  type Harness,
} from '../engine-harness.ts';
import { addChunks, readChunks, stateOf } from '../snapshot/transfer-harness.ts';

export const GROUPS: readonly number[] = [0, 1, 2, 3, 4];
const KEYS_PER_GROUP = 24;

export const pathOf = (fileNumber: number): string => `${DIRECTORY}/tables/${tableName(fileNumber)}`;
const keysOf = (group: number): string[] => Array.from({ length: KEYS_PER_GROUP }, (_, i) => `${100 + i}-${group}`);
const textOf = (bytes: Uint8Array, start: number, length: number): string =>
  Buffer.from(bytes.subarray(start, start + length)).toString();

/** An engine that gets damaged, a healthy peer that gets the same writes, and a model of their keys. */
export class DamageWorld {
  readonly prng: Prng;
  harness: Harness;
  readonly #peer: Engine;
  readonly #options: Partial<EngineOptions>;
  readonly #model = new Map<string, string>();
  #revision = 0;

  private constructor(prng: Prng, harness: Harness, peer: Engine, options: Partial<EngineOptions>) {
    this.prng = prng;
    this.harness = harness;
    this.#peer = peer;
    this.#options = options;
  }

  static async open(seed: number, overrides: Partial<EngineOptions> = {}): Promise<DamageWorld> {
    const options = {
      clock: new StandingClock(),
      table: { blockSizeBytes: 128, compress: false },
      targetTableSizeBytes: 1024,
      levelBaseSizeBytes: 2048,
      ...overrides,
    };
    const harness = await openHarness(newDisk(seed), options);
    const peer = await openHarness(newDisk(), { clock: new StandingClock() });
    for (const { engine } of [harness, peer]) await engine.replicas.createAll(GROUPS);
    return new DamageWorld(new Prng(seed), harness, peer.engine, options);
  }

  get engine(): Engine {
    return this.harness.engine;
  }

  get damagedGroups(): number[] {
    return GROUPS.filter((group) => this.engine.damage.replicas.has(replicaOf(this.engine, group)));
  }

  /** Puts or deletes this share of the keys, and flushes them into one table. */
  async flushWrites(share = 1): Promise<void> {
    for (const group of GROUPS) {
      for (const key of keysOf(group).filter(() => this.prng.chance(share))) {
        const revision = ++this.#revision;
        if (this.prng.chance(0.2)) this.#model.delete(key);
        else this.#model.set(key, `value of ${revision}`);
        const value = this.#model.get(key);
        const record = value === undefined ? TOMBSTONE_RECORD : putRecord(value);
        for (const engine of [this.engine, this.#peer])
          write(engine, replicaOf(engine, group), bytesOf(key), revision, record);
      }
    }
    this.harness.now = this.#revision;
    await this.engine.flush();
  }

  /** Cuts the power, also during a compaction. */
  async restart(): Promise<void> {
    assert.deepEqual(this.harness.errors, []);
    const image = this.harness.disk.crashImage(this.prng);
    await this.engine.close();
    this.harness = await openHarness(image, this.#options);
  }

  /** Replaces a replica with a snapshot of the peer, or of `source`. */
  async replace(group: number, source: Engine = this.#peer): Promise<void> {
    const revision = this.#revision;
    const snapshot = source.replicas.openSnapshot({ replicaId: replicaOf(source, group), floor: revision, revision });
    const chunks = await readChunks(snapshot).finally(() => snapshot.close());
    const importer = await this.engine.replicas.beginImport();
    await addChunks(importer, chunks);
    await importer.finish(stateOf(group, importer, revision), { floor: revision });
  }

  async verifyAll(): Promise<void> {
    for (const { fileNumber } of this.engine.damage.liveTables()) await this.engine.damage.verify(fileNumber);
  }

  /** Repairs all damage, and checks that every key is readable and that no damaged table is left. */
  async repairAndClose(): Promise<void> {
    await this.verifyAll();
    for (const group of this.damagedGroups) await this.replace(group);
    await this.engine.settled();
    await this.verifyAll();
    assert.deepEqual(this.engine.damage.tables, []);
    assert.equal(this.engine.hasStoppedCompacting, false);
    await this.restart();
    assert.equal(await this.failedGets(), 0);
    await this.scan(GROUPS);
    await this.engine.close();
    await this.#peer.close();
  }

  /** Returns false if the read fails. It may fail only with `corruption`, and only if it reads a damaged replica. */
  async attempt(groups: readonly number[], read: () => Promise<void>): Promise<boolean> {
    try {
      await read();
      return true;
    } catch (error) {
      if (!isCorruption(error)) throw error;
      // A compaction that read the table before it was damaged may have replaced it during the read.
      const isLive = this.engine.damage
        .liveTables()
        .some(({ fileNumber }) => error.message.includes(pathOf(fileNumber)));
      if (!isLive && error.message.includes('.sst')) return false;
      assert.ok(
        this.damagedGroups.some((group) => groups.includes(group)),
        `groups ${groups.join()}: ${error.message}`,
      );
      return false;
    }
  }

  async failedGets(groups = GROUPS): Promise<number> {
    let failed = 0;
    for (const group of groups) {
      for (const key of keysOf(group)) if (!(await this.attempt([group], () => this.#get(group, key)))) failed++;
    }
    return failed;
  }

  async scan(groups: readonly number[], isReverse = false): Promise<void> {
    await this.#checkCursor(this.engine.scan(this.#rangeOf(groups)), groups, isReverse);
  }

  async scanOnWorker(groups: readonly number[], readAheadBytes = 1 << 12): Promise<void> {
    const shared = this.engine.shareMorsel(this.#rangeOf(groups), 1 << 20);
    const scan = structuredClone(shared.scan);
    const source = new SyncBlockSource(this.harness.disk.blocking, scan.keys, new Uint8Array(readAheadBytes));
    try {
      await this.#checkCursor(attachSharedScan(source, scan)(scan.range.spaces), groups, false);
    } finally {
      source.close();
      shared.release();
    }
  }

  truncate(path: string, sizeBytes: number): void {
    const file = this.harness.disk.blocking.open(path, 'write');
    file.truncate(sizeBytes);
    file.sync();
    file.close();
  }

  remove(path: string): void {
    this.harness.disk.blocking.remove(path);
    this.harness.disk.blocking.syncDirectory(`${DIRECTORY}/tables`);
  }

  async #get(group: number, key: string): Promise<void> {
    const found = await readAt(this.engine, replicaOf(this.engine, group), bytesOf(key), LATEST);
    const value = found === null ? undefined : textOf(found.record, 1, found.record.length - 1);
    assert.equal(value, this.#model.get(key), `wrong result for ${key}`);
  }

  #rangeOf(groups: readonly number[]): ScanRange {
    const spaces = groups.map((group) => spaceOf(replicaOf(this.engine, group), USER_DATA));
    return { spaces, startKey: new Uint8Array(0), endKey: null, at: this.#revision };
  }

  /** Also checks the rows that come before a failure. */
  async #checkCursor(cursor: Cursor, groups: readonly number[], isReverse: boolean): Promise<void> {
    const keys = groups
      .flatMap(keysOf)
      .filter((key) => this.#model.has(key))
      .sort();
    try {
      while (!(isReverse ? cursor.seekToLast() : cursor.seekToFirst())) await cursor.load();
      for (const key of isReverse ? keys.toReversed() : keys) {
        assert.equal(
          cursor.valid && textOf(cursor.key, cursor.keyStart, cursor.keyLength),
          key,
          'wrong result of a scan',
        );
        const value = textOf(cursor.value, cursor.valueStart + 1, cursor.valueLength - 1);
        assert.equal(value, this.#model.get(key), `wrong result for ${key}`);
        while (!(isReverse ? cursor.previous() : cursor.next())) await cursor.load();
      }
      assert.ok(!cursor.valid, 'wrong result at the end of a scan');
    } finally {
      cursor.close();
    }
  }
}

function replicaOf(engine: Engine, group: number): number {
  return engine.replicas.groupStates().get(group)!.replicaId;
}
