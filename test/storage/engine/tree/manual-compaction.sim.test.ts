import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { readFileSync } from '../../../../src/ports/file-io.ts';
import { TOMBSTONE_RECORD } from '../../../../src/storage/lsm/record.ts';
import { bytesOf, newDisk, openHarness, putRecord, readAt, write, type Harness } from '../engine-harness.ts';

const SECRET = 'secret-of-a-person';
const MAX_SLICES = 5000;

function filesWithSecret({ disk }: Harness): string[] {
  return disk.paths().filter((path) => Buffer.from(readFileSync(disk.blocking, path)).includes(SECRET));
}

async function compactBesideWrites(seed: number): Promise<void> {
  const prng = new Prng(seed);
  const options = {
    table: { compress: false, restartInterval: 1 },
    level0: { compactionTables: prng.between(1, 4) },
    targetTableSizeBytes: prng.pick([500, 2000]),
    levelBaseSizeBytes: prng.pick([1000, 5000]),
    // The history floor stays below the secrets, so no merge drops them yet.
    keepFrom: 0,
  };
  let harness = await openHarness(newDisk(seed), options);
  let { engine } = harness;
  const replicaId = await engine.replicas.create(1);
  const values = new Map<string, string | null>();
  const set = (key: string, value: string | null): void => {
    values.set(key, value);
    write(engine, replicaId, bytesOf(key), ++harness.now, value === null ? TOMBSTONE_RECORD : putRecord(value));
  };
  const writeTable = (): Promise<void> => {
    const [from, width] = [prng.between(1000, 9999), prng.pick([10, 1000, 9000])];
    for (let i = 0; i < 15; i++) set(`${from + prng.below(width)}`, `${harness.now}`.padEnd(60));
    return engine.flush();
  };

  // A secret is in a key or in a value, and is deleted or overwritten.
  const secretKeys: string[] = [];
  const erase = (key: string): void => set(key, key.includes(SECRET) || prng.chance(0.5) ? null : 'other');
  for (let tables = prng.between(5, 25); tables > 0; tables--) {
    if (secretKeys.length > 0 && prng.chance(0.7)) erase(secretKeys.shift()!);
    secretKeys.push(`${prng.between(1000, 9999)}:${prng.pick(['', SECRET])}`);
    set(secretKeys.at(-1)!, SECRET);
    await writeTable();
    if (prng.chance(0.5)) await engine.settled();
  }
  secretKeys.forEach(erase);
  await engine.flush();
  await engine.close();
  assert.notDeepEqual(filesWithSecret(harness), []);

  // With smaller levels, the needed compactions move old tables into new levels during the manual compaction.
  const { disk, now } = harness;
  harness = await openHarness(disk, {
    ...options,
    levelBaseSizeBytes: options.levelBaseSizeBytes / prng.pick([1, 20]),
  });
  harness.now = now;
  engine = harness.engine;
  engine.history.keepFrom = () => Infinity;
  const { executor, errors } = harness;
  const run = executor.run.bind(executor);
  const writeChance = prng.pick([0, 0.05, 0.2]);
  let slices = 0;
  executor.run = async (name, input, priority) => {
    if (name === 'compactionSlice') {
      assert.ok(++slices < MAX_SLICES, `seed ${seed}: the compaction does not end`);
      if (engine.pressure === 'none' && prng.chance(writeChance)) await writeTable();
    }
    return run(name, input, priority);
  };
  await engine.compact();
  await engine.rewriteManifest(async () => {});
  assert.deepEqual(filesWithSecret(harness), [], `seed ${seed}`);

  executor.run = run;
  await engine.settled();
  for (const [key, value] of values) {
    const found = await readAt(engine, replicaId, bytesOf(key), harness.now);
    assert.equal(found && Buffer.from(found.record.subarray(1)).toString(), value, `seed ${seed}: ${key}`);
  }
  assert.deepEqual(errors, []);
  await engine.close();
}

test('Rule manual-compactions-end: no file has an erased key or value, although writes and their compactions go on', async () => {
  for (let seed = 1; seed <= 20; seed++) await compactBesideWrites(seed);
});

test('Rule compaction-erases-the-log: the manifest forgets an erased key that was the last to leave its level', async () => {
  const harness = await openHarness(newDisk(), { level0: { compactionTables: 1 }, levelBaseSizeBytes: 100 });
  const { engine } = harness;
  const replicaId = await engine.replicas.create(1);
  for (const key of ['a', SECRET]) write(engine, replicaId, bytesOf(key), ++harness.now, putRecord('1'));
  await engine.flush();
  await engine.settled();
  write(engine, replicaId, bytesOf(SECRET), ++harness.now, TOMBSTONE_RECORD);
  await engine.compact();
  await engine.rewriteManifest(async () => {});
  assert.deepEqual(filesWithSecret(harness), []);
  await engine.close();
  await (await openHarness(harness.disk)).engine.close();
});

test('Rule long-work-paces-writes: level 0 is compacted between the steps of a manual compaction', async () => {
  const options = { table: { compress: false }, level0: { compactionTables: 2 }, targetTableSizeBytes: 500 };
  const harness = await openHarness(newDisk(), options);
  const { engine, executor } = harness;
  const replicaId = await engine.replicas.create(1);
  const flush = (keys: readonly string[]): Promise<void> => {
    for (const key of keys) write(engine, replicaId, bytesOf(key), ++harness.now, putRecord('x'.repeat(100)));
    return engine.flush();
  };
  await flush(Array.from({ length: 100 }, (_, i) => `old:${i}`));
  await engine.compact();
  const run = executor.run.bind(executor);
  const level0Counts: number[] = [];
  executor.run = async (name, input, priority) => {
    if (name === 'compactionSlice') {
      if (level0Counts.length === 0) for (let i = 0; i < 3; i++) await flush(['new']);
      level0Counts.push(engine.stats().levels[0]!.files);
    }
    return run(name, input, priority);
  };
  await engine.compact();
  assert.deepEqual([level0Counts[0], level0Counts[10]], [3, 0]);
  await engine.close();
});
