import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Engine } from '../../../src/storage/engine/engine.ts';
import { bytesOf, newDisk, openHarness, putRecord, readAt, write, type Harness } from './engine-harness.ts';
import { addChunks, readChunks, stateOf } from './snapshot/transfer-harness.ts';

const KEYS = Array.from({ length: 200 }, (_, i) => bytesOf(`key${i}`));

async function writeKeys(engine: Engine, replicaId: number, revision: number): Promise<void> {
  for (const key of KEYS) write(engine, replicaId, key, revision, putRecord('x'.repeat(50)));
  await engine.flush();
}

async function checkKeys(engine: Engine, replicaId: number, revision: number): Promise<void> {
  for (const key of KEYS) assert.equal((await readAt(engine, replicaId, key, revision))?.revision, revision);
}

/** Holds back the next `count` compaction slices. Resolves, once all have arrived, with a function to run each. */
function holdSlices({ executor }: Harness, count: number): Promise<(() => void)[]> {
  const run = executor.run.bind(executor);
  const held: (() => void)[] = [];
  return new Promise((onHeld) => {
    executor.run = async (name, input, priority) => {
      if (name === 'compactionSlice' && held.length < count) {
        await new Promise<void>((resume) => {
          if (held.push(resume) === count) onHeld(held);
        });
      }
      return run(name, input, priority);
    };
  });
}

test('Rule subcompactions-commit-together: three workers keep every version, and a failure leaves no file', async () => {
  const options = { automaticCompaction: false, targetTableSizeBytes: 1000, compactionThreads: 3 };
  const harness = await openHarness(newDisk(), options);
  const { engine, disk } = harness;
  const tables = (): string[] => disk.paths().filter((path) => path.endsWith('.sst'));
  const replicaId = await engine.replicas.create(1);
  await writeKeys(engine, replicaId, 1);
  await engine.compact();
  await writeKeys(engine, replicaId, 2);
  const before = tables();

  const holding = holdSlices(harness, 3);
  const failed = assert.rejects(engine.compact(), { code: 'disk_full' });
  const [first, second, third] = await holding;
  third!();
  await new Promise(setImmediate);
  assert.ok(tables().length > before.length);
  disk.inject({ operation: 'write', code: 'ENOSPC', path: /sst$/, times: 1 });
  first!();
  await new Promise(setImmediate);
  second!();
  await failed;
  assert.deepEqual(tables(), before);

  await engine.compact();
  for (const revision of [1, 2]) await checkKeys(engine, replicaId, revision);
  await engine.close();
});

test('Rule imports-avoid-running-compaction: a replica is installed during a merge that spans its rows', async () => {
  const harness = await openHarness(newDisk(), { automaticCompaction: false, targetTableSizeBytes: 1 << 20 });
  const { engine, errors } = harness;
  const below = await engine.replicas.create(1);
  const importer = await engine.replicas.beginImport();
  const above = await engine.replicas.create(3);
  for (const replicaId of [below, above]) await writeKeys(engine, replicaId, 1);

  const holding = holdSlices(harness, 1);
  const compacted = engine.compact();
  const [resume] = await holding;
  await addChunks(
    importer,
    await readChunks(engine.replicas.openSnapshot({ replicaId: below, floor: 0, revision: 1 })),
  );
  await importer.finish(stateOf(2, importer, 1), { floor: 0 });
  resume!();
  await compacted;

  for (const replicaId of [below, importer.replicaId, above]) await checkKeys(engine, replicaId, 1);
  assert.deepEqual(errors, []);
  await engine.close();
});
