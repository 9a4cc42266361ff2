import assert from 'node:assert/strict';
import { test } from 'node:test';
import { writeNewFileSync } from '../../../src/ports/file-io.ts';
import { DiskSpace } from '../../../src/storage/space/disk-space.ts';
import { DiskError } from '../../../src/ports/disk.ts';
import { append, DIRECTORY, indexes, type Life, World } from './harness.ts';

const MIB = 1024 * 1024;

async function fillUntilRefused(world: World, life: Life, first: number): Promise<number> {
  let index = first;
  while (append(life.log, 1, index, 500)) {
    life.log.release(await world.durably(life));
    await world.settle();
    index++;
  }
  return index;
}

test('Rule failed-sync-ends-process: an I/O error on the log is final: no retry, nothing more is acknowledged', async () => {
  for (const code of ['EIO', 'EROFS']) {
    const world = new World(1);
    const life = world.start();
    await world.settle();
    append(life.log, 1, 1);
    await world.durably(life);
    world.disk.inject({ operation: 'write', path: /\.log$/, code });
    append(life.log, 1, 2);
    const lost = life.log.whenDurable(life.log.seal());
    await assert.rejects(world.scheduler.run(lost), (error) => error instanceof DiskError && error.code === code);
    const writes = world.disk.operationCount('write');
    assert.equal(life.failures.length, 1);
    assert.equal(life.durable(), 1);
    assert.equal(append(life.log, 1, 3), false);
    assert.equal(life.log.admission, 'failed');
    life.log.seal();
    await world.scheduler.runFor(5000);
    assert.equal(world.disk.operationCount('write'), writes);
    assert.equal(life.durable(), 1);
    await world.close(life);
  }
});

test('Rule failed-sync-ends-process: a failed directory sync while a segment is begun is final', async () => {
  const world = new World(2);
  const life = world.start();
  await world.settle();
  world.disk.inject({ operation: 'syncDirectory', code: 'EIO' });
  for (let index = 1; life.failures.length === 0; index++) {
    append(life.log, 1, index, 900);
    life.log.seal();
    await world.settle();
    life.log.release(life.log.durableSequence);
    assert.ok(index < 20);
  }
  assert.equal(life.failures.length, 1);
});

test('Rule shared-buffers-have-one-owner: a log thread that dies ends the log and loses nothing that was acknowledged', async () => {
  const world = new World(3);
  const life = world.start();
  append(life.log, 1, 1);
  await world.durably(life);
  append(life.log, 1, 2);
  life.log.seal();
  life.writer.kill();
  await world.settle();
  assert.match(String(life.failures[0]), /thread that writes the write-ahead log ended unexpectedly/);
  assert.equal(life.durable(), 1);
  await world.close(life);
  world.kill();
  assert.equal(indexes(world.start().entries)[0], 1);
});

test('Rule failed-sync-ends-process: a full disk refuses entries before they are taken, keeps room for hard states, and recovers by itself', async () => {
  // The current segment, two further files of its size, and not one more.
  const world = new World(4, { capacityBytes: 4 * 8192 - 1 });
  const life = world.start();
  await world.settle();
  const next = await fillUntilRefused(world, life, 1);
  assert.equal(life.log.refusal, 'disk_full');
  assert.equal(life.log.admission, 'disk_full');
  assert.deepEqual(life.failures, []);
  assert.ok(life.log.appendHardState(1, 1, 4, 2, next), 'to step down');
  await world.durably(life);
  // All that was taken is there after a crash on the full disk.
  const probe = new World(5, { capacityBytes: world.disk.capacityBytes });
  probe.disk = world.disk.crashImage(probe.prng);
  const recovered = probe.start();
  assert.deepEqual(
    indexes(recovered.entries),
    Array.from({ length: next - 1 }, (_, i) => i + 1),
  );
  assert.equal(recovered.hardStates.length, 1);
  // Space returns.
  world.disk.capacityBytes = Infinity;
  await world.scheduler.runFor(1500);
  assert.equal(life.log.admission, 'open');
  assert.ok(append(life.log, 1, next, 500));
  await world.durably(life);
});

test('a full disk: space that the log itself gives back is used at once', async () => {
  const world = new World(6, { capacityBytes: 3 * 8192 - 1 });
  const life = world.start();
  await world.settle();
  const next = await fillUntilRefused(world, life, 1);
  assert.equal(await world.scheduler.run(life.log.releaseBefore(() => next - 1)), 1);
  await world.scheduler.runFor(200);
  assert.equal(life.log.admission, 'open');
  assert.ok(append(life.log, 1, next, 500));
});

function spaceOf({ disk }: World, isNeeded: () => boolean): DiskSpace {
  return Object.defineProperty(new DiskSpace({ disk, directory: DIRECTORY }), 'isNeeded', { get: isNeeded });
}

test('the log gives its spares to others who need disk space, and makes spares again afterwards', async () => {
  const world = new World(11);
  const files = (kind: string): number => world.disk.paths().filter((path) => path.endsWith(kind)).length;
  let isSpaceNeeded = false;
  const life = world.start({ space: spaceOf(world, () => isSpaceNeeded) });
  await world.settle();
  assert.equal(files('.spare'), 1);
  isSpaceNeeded = true;
  assert.equal(await world.scheduler.run(life.log.giveSpaceBack()), true);
  assert.equal(await world.scheduler.run(life.log.giveSpaceBack()), false, 'nothing is left to give');
  assert.equal(files('.spare'), 0);
  let index = await fillUntilRefused(world, life, 1);
  assert.equal(life.log.refusal, 'disk_full');
  assert.equal(files('.spare'), 0);
  isSpaceNeeded = false;
  await world.scheduler.runFor(1500);
  for (; life.log.segmentCount === 1; index++) {
    assert.ok(append(life.log, 1, index, 500));
    await world.durably(life);
  }
  isSpaceNeeded = true;
  assert.equal(await world.scheduler.run(life.log.releaseBefore(() => index)), 1);
  await world.settle();
  assert.deepEqual([files('.log'), files('.spare')], [1, 0], 'a released segment is not kept either');
});

test('a spare that is half made is given up when others need the disk space', async () => {
  const world = new World(12);
  let isSpaceNeeded = false;
  const life = world.start({ segmentBytes: 4 * MIB, space: spaceOf(world, () => isSpaceNeeded) });
  const halfMade = `${DIRECTORY}/000002.new`;
  while (!world.disk.paths().includes(halfMade)) await world.scheduler.runFor(1);
  isSpaceNeeded = true;
  assert.equal(await world.scheduler.run(life.log.giveSpaceBack()), true);
  assert.deepEqual(world.disk.paths(), [`${DIRECTORY}/000001.log`, `${DIRECTORY}/000001.newest`]);
});

test('with too little space for a whole segment the log goes on in small ones and takes turns with what is released', async () => {
  const sizes = { segmentBytes: 4 * MIB, ringBytes: 256 * 1024, maxEntryBytes: 50_000, maxSpareCount: 1 };
  const world = new World(13, { capacityBytes: 6.5 * MIB });
  const life = world.start(sizes);
  let refusals = 0;
  for (let index = 1; index <= 400;) {
    if (append(life.log, 1, index, 50_000)) {
      life.log.release(await world.durably(life));
      if (life.log.segmentCount > 1) await world.scheduler.run(life.log.releaseBefore(() => index));
      index++;
    } else {
      assert.ok(refusals++ < 10, `${life.log.refusal} at ${index}`);
      await world.scheduler.runFor(1000);
    }
  }
  world.crash();
  const recovered = indexes(world.start(sizes).entries);
  assert.equal(recovered.at(-1), 400);
});

test('a file system without space for a write to an allocated file stalls the log until there is space; nothing is lost', async () => {
  const world = new World(7);
  const life = world.start();
  await world.settle();
  append(life.log, 1, 1);
  await world.durably(life);
  world.disk.inject({ operation: 'write', path: /\.log$/, code: 'ENOSPC', times: 3 });
  append(life.log, 1, 2);
  const sequence = life.log.seal();
  await world.scheduler.runFor(1500);
  assert.equal(life.log.admission, 'disk_full');
  assert.equal(append(life.log, 1, 3), false);
  assert.equal(life.durable(), 1);
  await world.scheduler.runFor(3000);
  assert.equal(life.durable(), sequence);
  assert.equal(life.log.admission, 'open');
  assert.deepEqual(life.failures, []);
  world.crash();
  assert.deepEqual(indexes(world.start().entries), [1, 2]);
});

test('a segment that can not be begun for lack of space is begun when there is some', async () => {
  for (const operation of ['open', 'write', 'rename'] as const) {
    const world = new World(8);
    const life = world.start();
    await world.settle();
    // Spares are complete by now, so only the log's writer still does this.
    let index = 1;
    while (life.log.segmentCount < 2) {
      append(life.log, 1, index++, 900);
      if (life.log.segmentCount === 2) {
        world.disk.inject({ operation, path: /\.spare$/, code: 'ENOSPC', times: 2 });
      }
      const durable = life.log.whenDurable(life.log.seal());
      await world.scheduler.run(durable);
      life.log.release(life.log.durableSequence);
    }
    assert.deepEqual(life.failures, [], operation);
    world.crash();
    assert.equal(world.start().entries.length, index - 1, operation);
  }
});

test('close on a full disk ends with an error instead of waiting for space', async () => {
  const world = new World(9);
  const life = world.start();
  await world.settle();
  world.disk.inject({ operation: 'write', path: /\.log$/, code: 'ENOSPC', times: Infinity });
  append(life.log, 1, 1);
  life.log.seal();
  await world.scheduler.runFor(100);
  await assert.rejects(world.close(life), /disk is full/);
});

test('short writes and reads are looped (rule io-errors-are-errors)', async () => {
  const world = new World(10, { shortTransferProbability: 0.7 });
  const life = world.start();
  for (let index = 1; index <= 10; index++) {
    append(life.log, 1, index, 300);
    life.log.release(await world.durably(life));
    await world.settle();
  }
  world.crash();
  assert.equal(world.start().entries.length, 10);
});

/** A log on a full disk, whose last segment has no room left even for a clock bound. */
async function logWithoutRoom(seed: number): Promise<{ world: World; life: Life; last: number }> {
  const world = new World(seed, { capacityBytes: 4 * 8192 - 1 });
  const life = world.start();
  await world.settle();
  const next = await fillUntilRefused(world, life, 1);
  for (let bound = 1; ; bound++) {
    life.log.appendClockBound(1e6 + bound);
    life.log.seal();
    const sequence = life.log.boundSequence;
    await world.settle();
    life.log.release(life.log.durableSequence);
    if (life.log.durableSequence < sequence) break;
    assert.ok(bound < 100, 'the last segment never fills');
  }
  return { world, life, last: next - 1 };
}

test('a log that has no room for the last clock bound closes nevertheless', async () => {
  const { world, life, last } = await logWithoutRoom(20);
  let isClosed = false;
  const closed = life.log.close().then(() => void (isClosed = true));
  await world.scheduler.runFor(5000);
  assert.ok(isClosed, 'it waits for a record that never comes');
  await closed;
  world.kill();
  const recovered = world.start();
  assert.equal(recovered.entries.length, last);
});

test('Rule shared-log-keeps-tails: a clock bound that has no room does not keep segments from being given back', async () => {
  const { world, life, last } = await logWithoutRoom(21);
  let given = 0;
  void life.log.releaseBefore(() => last).then((count) => void (given = count));
  await world.scheduler.runFor(5000);
  assert.ok(given > 0, 'it waits for the space that it would give');
  assert.equal(life.log.admission, 'open');
});

test('Rule io-errors-are-errors: no file descriptor for the next segment ends the log with a message that says so; nothing is lost', async () => {
  const world = new World(22);
  const life = world.start();
  await world.settle();
  world.disk.inject({ operation: 'open', path: /\.spare$/, code: 'EMFILE' });
  let acknowledged = 0;
  for (let index = 1; life.failures.length === 0; index++) {
    append(life.log, 1, index, 900);
    const sequence = life.log.seal();
    await world.settle();
    if (life.durable() >= sequence) acknowledged = index;
    life.log.release(life.log.durableSequence);
    assert.ok(index < 40);
  }
  const [error] = life.failures;
  assert.ok(error instanceof DiskError && error.code === 'EMFILE');
  assert.match(error.message, /spare: EMFILE \(.*ulimit -n\)/);
  assert.equal(life.log.admission, 'failed');
  world.kill();
  const recovered = indexes(world.start().entries);
  assert.ok(acknowledged > 0 && recovered.length >= acknowledged, `${recovered.length} of ${acknowledged}`);
});

test('a log that must not grow its segments still makes a spare for a large entry', async () => {
  const sizes = { segmentBytes: 16 * MIB, ringBytes: 8 * MIB, maxEntryBytes: 2 * MIB };
  const world = new World(14, { capacityBytes: 16 * MIB });
  await world.close(world.start(sizes));
  const space = Object.defineProperty(
    spaceOf(world, () => false),
    'surplusBytes',
    { value: 0 },
  );
  const life = world.start({ ...sizes, space });
  world.disk.capacityBytes = Infinity;
  await world.scheduler.runFor(2000);
  assert.equal(append(life.log, 1, 1, 2 * MIB), false);
  await world.scheduler.runFor(2000);
  assert.ok(append(life.log, 1, 1, 2 * MIB));
  assert.ok(life.log.sizeBytes < 8 * MIB);
});

test('a start takes the reserve of an earlier release if freed blocks do not come back', async () => {
  const sizes = { segmentBytes: 2 * MIB };
  const world = new World(15, { capacityBytes: 3 * MIB });
  await world.close(world.start(sizes));
  writeNewFileSync(world.disk.blocking, `${DIRECTORY}/000090.reserve`, new Uint8Array(MIB));
  world.disk.capacityBytes = 0;
  assert.equal(world.start(sizes).log.segmentCount, 2);
});
