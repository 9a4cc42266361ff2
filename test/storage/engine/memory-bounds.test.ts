import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytesOf, newDisk, openHarness, putRecord, StandingClock, write } from './engine-harness.ts';
import { addChunks, readChunks, stateOf } from './snapshot/transfer-harness.ts';

const MEMTABLE_BYTES = 1 << 20;
const RECORD = putRecord('x'.repeat(2000));

async function open() {
  const options = { memtableSizeBytes: MEMTABLE_BYTES, automaticCompaction: false, clock: new StandingClock() };
  const { engine, executor } = await openHarness(newDisk(), options);
  const replicaId = await engine.replicas.create(1);
  let revision = 0;
  return {
    engine,
    executor,
    writeUntil: (holds: () => boolean): void => {
      while (!holds()) write(engine, replicaId, bytesOf(`key${++revision}`), revision, RECORD);
    },
    openSnapshot: () => engine.replicas.openSnapshot({ replicaId, floor: 0, revision, chunkBytes: 8000 }),
    arenas: (): number => engine.stats().memtableArenaBytes / MEMTABLE_BYTES,
  };
}

test('a node whose flushes are behind has three memtables when it stops writes', async () => {
  const { engine, executor, writeUntil, arenas } = await open();
  let resume = (): void => undefined;
  const stalled = new Promise<void>((resolve) => (resume = resolve));
  const run = executor.run.bind(executor);
  executor.run = async (name, input, priority) => {
    if (name === 'flush') await stalled;
    return run(name, input, priority);
  };
  writeUntil(() => arenas() === 2);
  await new Promise(setImmediate);
  writeUntil(() => engine.pressure === 'slow');
  assert.deepEqual([engine.hasRoomBeyond(1000), engine.hasRoomBeyond(MEMTABLE_BYTES)], [true, false]);
  writeUntil(() => engine.pressure === 'stop');
  assert.equal(arenas(), 3);
  resume();
  await engine.close();
});

test('a snapshot that is being sent does not keep flushed memtables in memory', async () => {
  const { engine, writeUntil, openSnapshot, arenas } = await open();
  writeUntil(() => arenas() === 2);
  const snapshot = openSnapshot();
  for (let memtable = 1; memtable <= 4; memtable++) {
    assert.notEqual(await snapshot.next(), null);
    await new Promise(setImmediate);
    writeUntil(() => engine.activeMemtable === memtable);
    await engine.settled();
  }
  assert.equal(arenas(), 2);
  await engine.close();
});

test('consecutive imports reuse one buffer, also after an abort', async () => {
  const { engine, executor, writeUntil, openSnapshot, arenas } = await open();
  writeUntil(() => arenas() === 2);
  const chunks = await readChunks(openSnapshot());
  const buffers = new Set<SharedArrayBuffer>();
  const run = executor.run.bind(executor);
  executor.run = (name, input, priority) => {
    if (name === 'buildSnapshotTable' && 'buffer' in input) buffers.add(input.buffer);
    return run(name, input, priority);
  };
  for (let groupId = 2; groupId < 7; groupId++) {
    const importer = await engine.replicas.beginImport();
    await addChunks(importer, chunks);
    if (groupId === 4) await importer.abort();
    else await importer.finish(stateOf(groupId, importer, 1000), { floor: 0 });
  }
  assert.equal(buffers.size, 1);
  await engine.close();
});
