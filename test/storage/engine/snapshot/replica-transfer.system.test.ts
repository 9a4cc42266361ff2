import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AssertionFailure } from '../../../../src/base/assert.ts';
import { CairnError, CorruptionError } from '../../../../src/base/errors.ts';
import { Prng } from '../../../../sim/prng.ts';
import type { Revision } from '../../../../src/base/times.ts';
import type { Engine } from '../../../../src/storage/engine/engine.ts';
import { BEFORE_FIRST_CHUNK, readChunkHeader } from '../../../../src/storage/engine/snapshot/chunk-format.ts';
import { emptyGroupState } from '../../../../src/storage/lsm/version/version-edit.ts';
import { DiskError } from '../../../../src/ports/disk.ts';
import {
  bytesOf,
  DIRECTORY,
  HastyClock,
  newDisk,
  openHarness,
  StandingClock,
  putRecord,
  readAt,
  write,
  type Harness,
} from '../engine-harness.ts';
import { addChunks, readChunks, stateOf, WrittenReplica, type Version } from './transfer-harness.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 12);
const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
const GROUP = 7;
const TABLES = `${DIRECTORY}/tables`;

/** An engine whose replicas are written to at random. */
class World {
  readonly prng: Prng;
  readonly clock = new HastyClock();
  harness!: Harness;
  replicas: WrittenReplica[] = [];
  now: Revision = 1000;

  constructor(prng: Prng) {
    this.prng = prng;
  }

  static async open(prng: Prng, groups: readonly number[]): Promise<World> {
    const world = new World(prng);
    world.harness = await openHarness(newDisk(prng.uint32()), {
      clock: world.clock,
      targetTableSizeBytes: prng.pick([1000, 4000]),
      levelBaseSizeBytes: prng.pick([2000, 20_000]),
      level0: { compactionTables: 2 },
      historyWindowMs: prng.pick([0, 0.02]),
    });
    const ids = await world.engine.replicas.createAll(groups);
    world.replicas = ids.map((replicaId) => new WrittenReplica(world.engine, replicaId));
    return world;
  }

  get engine(): Engine {
    return this.harness.engine;
  }

  /** Some writes, each an entry, and now and then what moves data about. */
  async work(writes: number): Promise<void> {
    const { prng, harness, engine } = this;
    for (let i = 0; i < writes; i++) {
      this.now += prng.between(1, 4);
      prng.pick(this.replicas).write(prng, this.now, prng.pick([10, 60, 400]));
      harness.now = this.now;
      // A slow reader's cursor gets old.
      if (prng.chance(0.1)) this.clock.nowMs += prng.pick([1, 6, 6000]);
      if (prng.chance(0.05)) await engine.flush();
      if (prng.chance(0.02)) await engine.compact();
    }
  }
}

test('Rule reads-are-linearizable: a snapshot answers every read at or above its floor on the receiver as on the sender, whatever goes on beside it', async () => {
  let chunkCount = 0;
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const prng = new Prng(seed);
    const sender = await World.open(prng, [1, GROUP, 9]);
    await sender.work(prng.pick([0, 20, 150]));
    const source = sender.replicas[1]!;
    const floor = Math.max(sender.engine.history.floor, prng.between(990, sender.now + 10));
    const revision = source.versions.at(-1)?.revision ?? 0;
    const expected = [...source.versions];
    const chunkBytes = prng.pick([64, 300, 2000]);
    const snapshot = sender.engine.replicas.openSnapshot({ replicaId: source.replicaId, floor, revision, chunkBytes });

    const receiver = await World.open(prng, [1, GROUP]);
    await receiver.work(prng.pick([0, 100]));
    const batchBytes = prng.pick([64, 1000, 20_000]);
    const importer = await receiver.engine.replicas.beginImport({ batchBytes });
    const chunks = await readChunks(snapshot, async () => {
      if (prng.chance(0.3)) await sender.work(prng.below(10));
      if (prng.chance(0.3)) await receiver.work(prng.below(10));
    });
    chunkCount += chunks.length;
    await addChunks(importer, chunks);
    const state = stateOf(GROUP, importer, revision);
    await importer.finish(state, { floor });
    const { engine } = receiver;
    assert.deepEqual(engine.replicas.groupStates().get(GROUP), state);
    assert.ok(engine.history.floor >= floor);
    const copy = new WrittenReplica(engine, importer.replicaId, expected);
    const neighbour = receiver.replicas[0]!;
    receiver.now = Math.max(receiver.now, sender.now, floor) + 50;
    await copy.check(engine.history.floor, receiver.now);
    await neighbour.check(engine.history.floor, receiver.now);

    // The new replica lives on: it is written to, flushed and compacted like any other.
    receiver.replicas = [neighbour, copy];
    await receiver.work(30);
    await engine.compact();
    await copy.check(engine.history.floor, receiver.now);
    await neighbour.check(engine.history.floor, receiver.now);
    assert.deepEqual([...sender.harness.errors, ...receiver.harness.errors], [], `seed ${seed}`);
    await sender.engine.close();
    await engine.close();
  }
  assert.ok(chunkCount > 2 * SEEDS, `only ${chunkCount} chunks`);
});

test('Rule transfers-resume: a snapshot that rewinds gives the same chunks again, whatever goes on beside it', async () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const prng = new Prng(seed);
    const world = await World.open(prng, [1, GROUP]);
    await world.work(150);
    const source = world.replicas[1]!;
    const revision = source.versions.at(-1)?.revision ?? 0;
    const request = { replicaId: source.replicaId, floor: world.engine.history.floor, revision, chunkBytes: 200 };
    const snapshot = world.engine.replicas.openSnapshot(request);
    const expected = await readChunks(world.engine.replicas.openSnapshot(request));
    const positions = [BEFORE_FIRST_CHUNK];
    for (const [i, chunk] of expected.entries())
      positions.push({ sequence: i + 1, checksum: readChunkHeader(chunk, i, positions[i]!.checksum).checksum });
    for (let next = 0; next <= expected.length;) {
      assert.deepEqual(await snapshot.next(), expected[next++] ?? null, `seed ${seed}`);
      if (prng.chance(0.3)) await world.work(prng.below(10));
      if (!prng.chance(0.25)) continue;
      next = Math.max(0, Math.min(next, expected.length) - prng.below(4));
      assert.equal(snapshot.rewind({ sequence: next, checksum: positions[next]!.checksum + 1 }), false);
      assert.equal(snapshot.rewind(positions[next]!), true);
    }
    await world.engine.close();
  }
});

test('Rule batches-are-atomic: a snapshot gives the same bytes whatever writes, flushes and compactions do while it is read', async () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const prng = new Prng(seed);
    const world = await World.open(prng, [1, GROUP]);
    await world.work(150);
    const source = world.replicas[1]!;
    const floor = world.engine.history.floor;
    const revision = source.versions.at(-1)?.revision ?? 0;
    const request = { replicaId: source.replicaId, floor, revision, chunkBytes: 200 };
    const slow = world.engine.replicas.openSnapshot(request);
    const fast = await readChunks(world.engine.replicas.openSnapshot(request));
    assert.ok(fast.length > 1);
    assert.deepEqual(await readChunks(slow, () => world.work(10)), fast, `seed ${seed}`);
    await world.engine.close();
  }
});

/** An engine with one replica of some rows, and its snapshot. */
async function smallSnapshot(
  count = 20,
): Promise<{ chunks: Uint8Array[]; revision: Revision; versions: readonly Version[] }> {
  const { engine } = await openHarness();
  const replicaId = await engine.replicas.create(GROUP);
  const versions = Array.from({ length: count }, (_, i): Version => ({
    key: bytesOf(`key:${i % 10}`),
    revision: 100 + i,
    record: putRecord(`${i}`),
  }));
  for (const version of versions) write(engine, replicaId, version.key, version.revision, version.record);
  const revision = 100 + count - 1;
  const snapshot = engine.replicas.openSnapshot({ replicaId, floor: 0, revision, chunkBytes: 64 });
  const chunks = await readChunks(snapshot);
  await engine.close();
  return { chunks, revision, versions };
}

test('byte sweep: a damaged stream is refused, the former replica stays, and no file is left', async () => {
  const { chunks } = await smallSnapshot();
  const harness = await openHarness();
  const { engine, disk } = harness;
  const former = await engine.replicas.create(GROUP);
  write(engine, former, bytesOf('key:1'), 500, putRecord('former'));
  await engine.flush();
  const files = disk.blocking.list(TABLES);
  for (const [i, chunk] of chunks.entries()) {
    for (let at = 0; at < chunk.length; at++) {
      const importer = await engine.replicas.beginImport({ batchBytes: 100 });
      await addChunks(importer, chunks.slice(0, i));
      const damaged = chunk.slice();
      damaged[at]! ^= 1 << (at % 8);
      await assert.rejects(importer.add(damaged), CorruptionError, `chunk ${i}, byte ${at}`);
      await assert.rejects(importer.finish(stateOf(GROUP, importer, 1), { floor: 0 }), CorruptionError);
      await importer.abort();
    }
  }
  assert.deepEqual(disk.blocking.list(TABLES), files);
  assert.equal(engine.replicas.groupStates().get(GROUP)?.replicaId, former);
  assert.ok((await readAt(engine, former, bytesOf('key:1'), 1000)) !== null);
  assert.deepEqual(harness.errors, []);
  await engine.close();
});

test('a stream without its last chunk, and a chunk behind the last one, are refused', async () => {
  const { chunks } = await smallSnapshot();
  const { engine } = await openHarness();
  for (let length = 0; length < chunks.length; length++) {
    const importer = await engine.replicas.beginImport();
    await addChunks(importer, chunks.slice(0, length));
    await assert.rejects(
      importer.finish(stateOf(GROUP, importer, 1), { floor: 0 }),
      CorruptionError,
      `${length} chunks`,
    );
    await importer.abort();
  }
  const importer = await engine.replicas.beginImport();
  await addChunks(importer, chunks);
  await assert.rejects(importer.add(chunks.at(-1)!), CorruptionError);
  await engine.close();
});

test('a snapshot of an empty replica is one chunk and installs a replica without tables', async () => {
  const { chunks } = await smallSnapshot(0);
  assert.equal(chunks.length, 1);
  const { engine, disk } = await openHarness();
  const importer = await engine.replicas.beginImport();
  await addChunks(importer, chunks);
  await importer.finish(stateOf(GROUP, importer, 5), { floor: 0 });
  assert.equal(engine.replicas.flushedIndexes().get(importer.replicaId), 100);
  assert.deepEqual(disk.blocking.list(TABLES), []);
  await engine.close();
});

test('Rule snapshot-before-log: what an install replaces is dropped in the same edit: state, replica, floor and clock bound', async () => {
  const { chunks, revision } = await smallSnapshot();
  const disk = newDisk();
  const { engine } = await openHarness(disk);
  const former = await engine.replicas.create(GROUP);
  const other = await engine.replicas.create(8);
  write(engine, former, bytesOf('key:1'), 500, putRecord('former'));
  write(engine, other, bytesOf('key:1'), 501, putRecord('other'));
  await engine.flush();
  const importer = await engine.replicas.beginImport();
  await addChunks(importer, chunks);
  const state = { ...stateOf(GROUP, importer, revision), configuration: Uint8Array.of(1, 0, 0) };
  let isInstalled = false;
  const onInstalled = (): void => {
    isInstalled = true;
    assert.deepEqual(engine.replicas.groupStates().get(GROUP), state);
  };
  await importer.finish(state, { floor: 90, clockBound: 7000, onInstalled });
  assert.ok(isInstalled);
  assert.equal(engine.replicas.flushedIndexes().has(former), false);

  // Late entries of the former replica harm nobody: a flush leaves them out, and its state does not
  // come back.
  write(engine, former, bytesOf('key:1'), 600, putRecord('late'));
  await engine.flush();
  await engine.compact();
  await engine.close();
  const again = await openHarness(disk);
  assert.deepEqual(again.engine.replicas.groupStates().get(GROUP), state);
  assert.equal(again.engine.history.floor, 90);
  assert.ok(again.engine.recovered.clockBound >= 7000);
  assert.equal(again.engine.recovered.nextReplicaId, importer.replicaId + 1);
  assert.equal((await readAt(again.engine, importer.replicaId, bytesOf('key:1'), 1000))?.revision, 111);
  assert.equal((await readAt(again.engine, other, bytesOf('key:1'), 1000))?.revision, 501);
  assert.equal(await readAt(again.engine, former, bytesOf('key:1'), 1000), null);
  await again.engine.close();
});

test('a state that was captured before an install does not come back with a later flush', async () => {
  const { chunks, revision } = await smallSnapshot();
  const harness = await openHarness();
  const { engine } = harness;
  const former = await engine.replicas.create(GROUP);
  const importer = await engine.replicas.beginImport();
  await addChunks(importer, chunks);
  write(engine, former, bytesOf('a'), 10, putRecord('a'));
  harness.captured = { groups: [{ ...stateOf(GROUP, importer, 10), replicaId: former }], clockBound: 0 };
  const state = stateOf(GROUP, importer, revision);
  await importer.finish(state, { floor: 0 });
  await engine.flush();
  assert.deepEqual(engine.replicas.groupStates().get(GROUP), state);
  await engine.close();
});

test('Rule numbers-never-reused: imports get ids that no replica had or gets, also when they are aborted and after a restart', async () => {
  const disk = newDisk();
  const seen = new Set<number>();
  const note = (replicaId: number): void => {
    assert.ok(!seen.has(replicaId), `replica id ${replicaId} twice`);
    seen.add(replicaId);
  };
  for (let life = 0; life < 3; life++) {
    const { engine } = await openHarness(disk);
    const importers = await Promise.all([engine.replicas.beginImport(), engine.replicas.beginImport()]);
    for (const importer of importers) note(importer.replicaId);
    note(await engine.replicas.create(100 + life));
    await importers[0].abort();
    await engine.close();
  }
});

test('Rule versions-move-together: imports that end in another order than they began, beside writes and compactions, never overlap', async () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const prng = new Prng(seed);
    const { chunks, revision, versions } = await smallSnapshot(40);
    const world = await World.open(prng, [1]);
    world.now = 2000;
    await world.work(50);
    const waiting = await Promise.all(
      [10, 11, 12, 13].map(async (group) => ({
        group,
        importer: await world.engine.replicas.beginImport({ batchBytes: 200 }),
      })),
    );
    while (waiting.length > 0) {
      const [next] = waiting.splice(prng.below(waiting.length), 1);
      await addChunks(next!.importer, chunks);
      const finished = next!.importer.finish(stateOf(next!.group, next!.importer, revision), { floor: 0 });
      // Level 0 tables span all replicas; a compaction of them is under way when the tables come.
      await world.work(20);
      await finished;
      world.replicas.push(new WrittenReplica(world.engine, next!.importer.replicaId, versions));
    }
    await world.work(40);
    await world.engine.compact();
    assert.deepEqual(world.harness.errors, [], `seed ${seed}`);
    for (const replica of world.replicas) await replica.check(world.engine.history.floor, world.now);
    await world.engine.close();
  }
});

test('an import goes on beside a halted compaction', async () => {
  const { chunks, revision } = await smallSnapshot();
  const harness = await openHarness();
  const { engine, executor } = harness;
  const replicaId = await engine.replicas.create(1);
  for (let i = 0; i < 2; i++) {
    write(engine, replicaId, bytesOf('a'), 10 + i, putRecord('a'));
    await engine.flush();
  }
  executor.beforeJob = (name) => {
    if (name === 'compactionSlice') throw new CorruptionError('a table', 'a good block', 'a bad one');
  };
  await assert.rejects(engine.compact(), CorruptionError);
  const importer = await engine.replicas.beginImport();
  await addChunks(importer, chunks);
  await importer.finish(stateOf(GROUP, importer, revision), { floor: 0 });
  assert.ok((await readAt(engine, importer.replicaId, bytesOf('key:1'), revision)) !== null);
  await engine.close();
});

test('Rule old-versions-stay-covered: an install with a higher floor waits for readers below it and refuses new ones', async () => {
  const { chunks, revision } = await smallSnapshot();
  const { engine } = await openHarness(newDisk(), { clock: new StandingClock() });
  const pin = engine.history.pin(50);
  const importer = await engine.replicas.beginImport();
  await addChunks(importer, chunks);
  let isDone = false;
  const finished = importer.finish(stateOf(GROUP, importer, revision), { floor: 90 }).then(() => (isDone = true));
  for (let turn = 0; turn < 50; turn++) await new Promise((resolve) => setImmediate(resolve));
  assert.equal(isDone, false);
  assert.throws(() => engine.history.pin(89), AssertionFailure);
  await engine.compact();
  pin.release();
  await finished;
  assert.equal(engine.history.floor, 90);
  await engine.close();
});

test('an import is ready during a merge, and no compaction commits or begins before its install', async () => {
  const { chunks, revision } = await smallSnapshot();
  const { engine, executor } = await openHarness(newDisk(), { clock: new StandingClock() });
  const replicaId = await engine.replicas.create(1);
  const addTables = async (): Promise<void> => {
    for (let i = 0; i < 2; i++) {
      write(engine, replicaId, bytesOf('a'), engine.history.floor + 1000 + i, putRecord('a'));
      await engine.flush();
    }
  };
  const turns = async (): Promise<void> => {
    for (let turn = 0; turn < 50; turn++) await new Promise((resolve) => setImmediate(resolve));
  };
  await addTables();
  const importer = await engine.replicas.beginImport();
  await addChunks(importer, chunks);
  // The tables of the import are written while it waits for this reader.
  const pin = engine.history.pin(50);
  let isReady = false;
  const ready = Promise.all([importer.prepare(90), importer.pauseCompactions()]).then(() => (isReady = true));
  await turns();
  let goOn = (): void => undefined;
  executor.hold = new Promise((resolve) => (goOn = resolve));
  const compaction = engine.compact();
  await turns();
  pin.release();
  await turns();
  assert.equal(isReady, true);
  const { levels } = engine.stats();
  goOn();
  await ready;
  await turns();
  assert.deepEqual(engine.stats().levels, levels);
  const slices = (): number => executor.started.filter((name) => name === 'compactionSlice').length;
  const before = slices();
  assert.ok(before > 0);
  await turns();
  await importer.finish(stateOf(GROUP, importer, revision), { floor: 90 });
  assert.equal(slices(), before);
  await compaction;
  await engine.compact();
  assert.ok(slices() > before);
  await engine.close();
});

test('an import that waits can be aborted, and an engine closes beside imports and snapshots', async () => {
  const { chunks, revision } = await smallSnapshot();
  const disk = newDisk();
  const { engine } = await openHarness(disk, { clock: new StandingClock() });
  const replicaId = await engine.replicas.create(1);
  for (let i = 0; i < 100; i++) write(engine, replicaId, bytesOf(`${i}`), 100 + i, putRecord('x'));
  engine.history.pin(50);
  const waiting = await engine.replicas.beginImport();
  await addChunks(waiting, chunks);
  const finished = waiting.finish(stateOf(GROUP, waiting, revision), { floor: 90 });
  for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
  await Promise.all([waiting.abort(), assert.rejects(finished, CairnError)]);
  assert.deepEqual(disk.blocking.list(TABLES), []);

  const open = await engine.replicas.beginImport({ batchBytes: 100 });
  await addChunks(open, chunks.slice(0, -1));
  const snapshot = engine.replicas.openSnapshot({ replicaId, floor: 90, revision: 500, chunkBytes: 64 });
  await snapshot.next();
  await engine.close();
  await assert.rejects(snapshot.next(), CairnError);
  await assert.rejects(open.add(chunks.at(-1)!), CairnError);
  assert.deepEqual(disk.blocking.list(TABLES), []);
});

test('a worker that dies is replaced; a full disk ends the import instead of holding writers up', async (t) => {
  const { chunks, revision } = await smallSnapshot(200);
  const { engine, executor, disk, errors } = await openHarness();
  const release = t.mock.method(engine.space, 'release').mock;
  let deaths = 0;
  executor.beforeJob = (name) => {
    if (name === 'buildSnapshotTable' && deaths++ % 2 === 0) throw new CairnError('unavailable', 'its worker died');
  };
  const importer = await engine.replicas.beginImport({ batchBytes: 300 });
  await addChunks(importer, chunks);
  await importer.finish(stateOf(GROUP, importer, revision), { floor: 0 });
  assert.ok(deaths > 4);
  executor.beforeJob = () => {};
  const files = disk.blocking.list(TABLES);

  const refused = await engine.replicas.beginImport({ batchBytes: 300 });
  disk.inject({ operation: 'write', code: 'ENOSPC', path: /tables/, times: Infinity });
  const isFull = (error: unknown): boolean => error instanceof DiskError && error.code === 'ENOSPC';
  await assert.rejects(addChunks(refused, chunks), isFull);
  assert.equal(release.callCount(), 1, 'others were asked for space first');
  assert.equal(engine.pressure, 'none');
  await refused.abort();
  assert.deepEqual(disk.blocking.list(TABLES), files);
  assert.deepEqual(errors, []);
  await engine.close();
});

test('a snapshot of a replica that is dropped while it is read ends with an error, not early', async () => {
  const { engine, disk } = await openHarness();
  const replicaId = await engine.replicas.create(GROUP);
  for (let i = 0; i < 100; i++) write(engine, replicaId, bytesOf(`${i}`), 100 + i, putRecord('x'));
  const snapshot = engine.replicas.openSnapshot({ replicaId, floor: 0, revision: 199, chunkBytes: 64 });
  await snapshot.next();
  await engine.replicas.replace(
    (id) => emptyGroupState(GROUP, id),
    () => {},
  );
  await engine.compact();
  // The reader was slow: its cursor was given up meanwhile.
  await new Promise((resolve) => setImmediate(resolve));
  await assert.rejects(snapshot.next(), { code: 'unavailable' });
  snapshot.close();
  await engine.close();
  assert.ok(disk.blocking.list(TABLES).length <= 1);
});

test('a row whose versions are larger than a batch lands in one table', async () => {
  const sender = await openHarness();
  const replicaId = await sender.engine.replicas.create(GROUP);
  const big = 'x'.repeat(300);
  for (let i = 0; i < 60; i++) write(sender.engine, replicaId, bytesOf('hot'), 100 + i, putRecord(`${i}${big}`));
  for (const key of ['a', 'z']) write(sender.engine, replicaId, bytesOf(key), 200, putRecord(key));
  const request = { replicaId, floor: 0, revision: 200, chunkBytes: 1000 };
  const chunks = await readChunks(sender.engine.replicas.openSnapshot(request));
  await sender.engine.close();

  const { engine } = await openHarness();
  const importer = await engine.replicas.beginImport({ batchBytes: 2000 });
  await addChunks(importer, chunks);
  await importer.finish(stateOf(GROUP, importer, 200), { floor: 0 });
  for (let i = 0; i < 60; i++) {
    const found = await readAt(engine, importer.replicaId, bytesOf('hot'), 100 + i);
    assert.equal(Buffer.from(found!.record).toString(), `\0${i}${big}`);
  }
  await engine.compact();
  assert.equal((await readAt(engine, importer.replicaId, bytesOf('z'), 300))?.revision, 200);
  await engine.close();
});
