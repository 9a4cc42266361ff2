import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { xxHash32 } from '../../../../src/base/hash.ts';
import { isCorruption } from '../../../../src/storage/engine/damage/read-errors.ts';
import type { RepairSource } from '../../../../src/storage/engine/damage/table-patcher.ts';
import { readVersionPage } from '../../../../src/storage/engine/damage/version-page.ts';
import { isAbsentAt, TOMBSTONE_RECORD, writeRecordHeader } from '../../../../src/storage/lsm/record.ts';
import { LATEST, RETRIES, spaceOf, TRANSACTIONS, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import { emptyGroupState } from '../../../../src/storage/lsm/version/version-edit.ts';
import { holdsUnlike } from '../../../base/holds-unlike.ts';
import { bytesOf, newDisk, openHarness, putRecord, StandingClock, type Harness } from '../engine-harness.ts';
import { pathOf } from './damage-world.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 3);
const GROUPS = [0, 1];
const ROWS = GROUPS.flatMap((group) =>
  [USER_DATA, TRANSACTIONS, RETRIES].flatMap((namespace) =>
    Array.from({ length: namespace === USER_DATA ? 12 : 4 }, (_, i) => ({ group, namespace, key: bytesOf(`k${i}`) })),
  ),
);
type Row = (typeof ROWS)[number];

/** An entry's index is also its revision, so the versions of a row can have adjacent revisions. */
interface Entry {
  readonly row: Row;
  readonly record: Uint8Array;
}

/** Each reading of this clock takes 90 ms, so pages end early, also within a row. */
class SlowClock extends StandingClock {
  override monotonicMs(): number {
    return (this.nowMs += 90);
  }
}

/** An engine that applies the common log at its own pace, and has its own tables and history floor. */
class Replica {
  harness!: Harness;
  applied = 0;
  readonly #log: readonly Entry[];

  constructor(log: readonly Entry[]) {
    this.#log = log;
  }

  async open(disk = newDisk()): Promise<this> {
    this.harness = await openHarness(disk, {
      clock: new StandingClock(),
      table: { blockSizeBytes: 64, compress: false },
      targetTableSizeBytes: 512,
      levelBaseSizeBytes: 1024,
      captureAppliedState: () => ({
        clockBound: 0,
        groups: GROUPS.map((group) => ({
          ...emptyGroupState(group, group + 1),
          appliedIndex: this.applied,
          revision: this.applied,
        })),
      }),
    });
    const { engine } = this.harness;
    if (engine.replicas.groupStates().size === 0) await engine.replicas.createAll(GROUPS);
    this.applied = engine.replicas.groupStates().get(0)!.appliedIndex;
    return this;
  }

  applyTo(index: number): void {
    const { engine } = this.harness;
    while (this.applied < index) {
      const { row, record } = this.#log[this.applied]!;
      const { key } = row;
      engine.prepare(key.length + record.length, 1);
      engine.insert(spaceOfRow(row), key, 0, key.length, hashOf(row), ++this.applied, record, 0, record.length);
    }
  }

  flipBits(prng: Prng): void {
    const tables = this.harness.engine.damage.liveTables();
    if (tables.length === 0) return;
    const { fileNumber, sizeBytes } = prng.pick(tables);
    this.harness.disk.flipBit(pathOf(fileNumber), prng.below(sizeBytes), prng.below(8));
  }

  async repair(source: RepairSource): Promise<void> {
    const { engine } = this.harness;
    for (const { fileNumber } of engine.damage.liveTables()) await engine.damage.verify(fileNumber);
    for (const { fileNumber } of engine.damage.repairable) await engine.repairTable(fileNumber, source);
    await engine.settled();
  }

  /** Reads every row at every revision from the floor on. Returns false if a read met damage. */
  async check(): Promise<boolean> {
    const { engine } = this.harness;
    let isReadable = true;
    for (const row of ROWS) {
      const versions = this.#log
        .slice(0, this.applied)
        .flatMap((entry, i) => (entry.row === row ? [{ revision: i + 1, record: entry.record }] : []));
      const floor = engine.history.floor;
      const past = [floor, ...versions.map(({ revision }) => revision).filter((revision) => revision > floor)];
      for (const at of row.namespace === USER_DATA ? [...past, LATEST] : [LATEST]) {
        const textOf = (found: (typeof versions)[number] | null | undefined): string =>
          !found || isAbsentAt(found.record, 0, at) ? 'absent' : `${found.revision} ${found.record.join()}`;
        try {
          const found = textOf(await engine.read(spaceOfRow(row), row.key, hashOf(row), at));
          const expected = textOf(versions.findLast(({ revision }) => revision <= at));
          assert.equal(found, expected, `wrong result for row ${ROWS.indexOf(row)} at ${at}`);
        } catch (error) {
          if (!isCorruption(error)) throw error;
          isReadable = false;
        }
      }
    }
    return isReadable;
  }
}

const spaceOfRow = ({ group, namespace }: Row): number => spaceOf(group + 1, namespace);
const hashOf = ({ key }: Row): number => xxHash32(key, 0, key.length);

function appendEntries(log: Entry[], prng: Prng, count: number): void {
  for (let i = 0; i < count; i++) {
    const row = log.length > 0 && prng.chance(0.4) ? log.at(-1)!.row : prng.pick(ROWS);
    const expiring = new Uint8Array(9);
    writeRecordHeader(expiring, 0, log.length + prng.between(2, 80), '');
    const put = row.namespace === USER_DATA && prng.chance(0.2) ? expiring : putRecord(`value of ${log.length}`);
    log.push({ row, record: prng.chance(0.35) ? TOMBSTONE_RECORD : put });
  }
}

async function runModel(seed: number): Promise<void> {
  const prng = new Prng(seed);
  const log: Entry[] = [];
  const [own, damagedPeer, intactPeer] = [new Replica(log), new Replica(log), new Replica(log)];
  const replicas = await Promise.all([own.open(), damagedPeer.open(), intactPeer.open()]);
  const advance = async (): Promise<void> => {
    appendEntries(log, prng, prng.between(1, 30));
    for (const replica of replicas) {
      replica.applyTo(prng.between(replica.applied, log.length));
      // The peers keep little history, so they have often dropped a tombstone that a hole contains.
      const window = prng.below(replica === own ? 200 : 40);
      replica.harness.now = Math.max(replica.harness.now, replica.applied - window);
      if (prng.chance(0.6)) await replica.harness.engine.flush();
    }
    if (prng.chance(0.3)) await intactPeer.harness.engine.compact();
  };
  const sourceFor = (replica: Replica, damaged: Replica): RepairSource => {
    let sourceIndex = 0;
    return {
      async read({ replicaId, appliedIndex }, range) {
        if (prng.chance(0.05)) await advance();
        const readFrom = async (peer: Replica): ReturnType<RepairSource['read']> => {
          peer.applyTo(appliedIndex);
          const clock = prng.chance(0.5) ? new SlowClock() : new StandingClock();
          const page = await readVersionPage(peer.harness.engine, clock, replicaId, range);
          sourceIndex = Math.max(sourceIndex, peer.applied);
          return page;
        };
        return readFrom(prng.pick([damaged, intactPeer])).catch(() => readFrom(intactPeer));
      },
      catchUp() {
        replica.applyTo(sourceIndex);
        return replica.harness.engine.flush();
      },
    };
  };
  const restart = async (): Promise<void> => {
    const image = own.harness.disk.crashImage(prng);
    const { applied } = own;
    await own.harness.engine.close();
    (await own.open(image)).applyTo(applied);
  };

  for (let round = 0; round < 8; round++) {
    for (let left = prng.between(2, 8); left > 0; left--) await advance();
    for (let left = prng.between(1, 6); left > 0; left--) own.flipBits(prng);
    for (let left = prng.below(4); left > 0; left--) damagedPeer.flipBits(prng);
    // A table whose index is damaged cannot be opened, so its whole key range becomes a hole.
    await restart();
    await own.check();
    for (let left = prng.below(4); left > 0; left--) await advance();
    // The pages of a repaired peer come from tables that contain its patches.
    if (prng.chance(0.5)) await damagedPeer.repair(sourceFor(damagedPeer, own));
    await own.repair(sourceFor(own, damagedPeer));
    if (prng.chance(0.5)) await restart();
    assert.ok(await own.check(), 'every row is readable after the repair');
    assert.deepEqual([own.harness.engine.damage.tables, own.harness.errors], [[], []]);
  }
  const tableFiles = own.harness.disk.paths().filter((path) => path.endsWith('.sst'));
  assert.equal(tableFiles.length, own.harness.engine.damage.liveTables().length, 'no patch is left on the disk');
  for (const { harness } of replicas) await harness.engine.close();
}

test('Rule patches-equal-holes: after a repair, each read at or above the floor finds the version that was written', () =>
  holdsUnlike(
    'engine-patch-without-tombstones',
    async () => {
      for (let seed = 0; seed < SEEDS; seed++) {
        await runModel(seed).catch((cause: Error) =>
          assert.fail(new Error(`seed ${seed}: ${cause.message}`, { cause })),
        );
      }
    },
    /wrong result/,
  ));

test('Rule patches-equal-holes: a deleted key stays deleted after a repair from a replica that was repaired itself', async () => {
  const log: Entry[] = [...ROWS, ...ROWS].map((row) => ({ row, record: putRecord('v'.repeat(100)) }));
  const replicas = await Promise.all([0, 1, 2].map(() => new Replica(log).open()));
  const [intact, first, second] = replicas as [Replica, Replica, Replica];
  const flushAll = async (): Promise<void> => {
    for (const replica of replicas) {
      replica.applyTo(log.length);
      await replica.harness.engine.flush();
    }
  };
  await flushAll();
  // The values move below level 1, so the compaction of a repair does not drop them.
  for (const { harness } of replicas) await harness.engine.compact();
  log.push({ row: ROWS[0]!, record: TOMBSTONE_RECORD });
  await flushAll();
  intact.harness.now = log.length;
  await intact.harness.engine.compact();

  const loseTombstone = async (replica: Replica, peer: Replica): Promise<void> => {
    const { engine, disk } = replica.harness;
    disk.flipBit(pathOf(engine.damage.liveTables()[0]!.fileNumber), 0, 0);
    await replica.repair({
      read: ({ replicaId }, range) => readVersionPage(peer.harness.engine, new StandingClock(), replicaId, range),
      catchUp: () => engine.flush(),
    });
    assert.equal(engine.damage.removedCount, 1);
    assert.ok(await replica.check());
  };
  await loseTombstone(first, intact);
  await loseTombstone(second, first);
  for (const { harness } of replicas) await harness.engine.close();
});
