import assert from 'node:assert/strict';
import { test } from 'node:test';
import { segmentPath } from '../../../src/storage/log/file-names.ts';
import { append, DIRECTORY, indexes, readFile, testSeeds, World, writeFile } from './harness.ts';

test('a segment that ends early loses no durable entry in a crash', async () => {
  for (const seed of testSeeds(20)) {
    const world = new World(seed);
    const life = world.start();
    await world.settle();
    append(life.log, 1, 1);
    await world.durably(life);
    append(life.log, 1, 2);
    life.log.endSegment();
    assert.equal(life.log.segmentCount, 2);
    append(life.log, 1, 3);
    const last = life.log.seal();
    await world.scheduler.runFor(seed / 8);
    const expected = life.durable() === last ? [1, 2, 3] : [1];
    world.crash();
    assert.deepEqual(indexes(world.start().entries).slice(0, expected.length), expected);
  }
});

test('a segment does not end early without a spare', () => {
  const { log } = new World(1).start();
  log.endSegment();
  assert.equal(log.segmentCount, 1);
});

async function closedLog() {
  const world = new World(1);
  const life = world.start();
  append(life.log, 1, 1);
  await world.close(life);
  return { world, closedLogEnd: life.log.end, path: segmentPath(DIRECTORY, 1) };
}

test('a reopening recovers all entries, and keeps the last segment whole for reuse', async () => {
  const { world, closedLogEnd, path } = await closedLog();
  const life = world.start({ closedLogEnd });
  assert.deepEqual(indexes(life.entries), [1]);
  assert.equal(readFile(world.disk, path).length, 8192);
  append(life.log, 1, 2);
  await world.durably(life);
  world.crash();
  assert.deepEqual(indexes(world.start().entries), [1, 2]);
});

test('a reopening does not mistake damage to the last entry for a torn tail', async () => {
  const { world, closedLogEnd, path } = await closedLog();
  writeFile(world.disk, path, readFile(world.disk, path).fill(0xee, 620, 630));
  assert.throws(() => world.start({ closedLogEnd }), { code: 'corruption' });
});
