import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { BlockCache } from '../../../../src/storage/engine/cache/block-cache.ts';
import { RecentMisses } from '../../../../src/storage/engine/cache/recent-misses.ts';
import type { Block, ReadKind } from '../../../../src/storage/lsm/table/block.ts';

/** Bytes that count as a block, and that differ from those of other blocks. */
function bytesOf(fileNumber: number, index: number, sizeBytes: number): Uint8Array {
  const bytes = new Uint8Array(sizeBytes).fill(10 * fileNumber + index, 0, -8);
  bytes[sizeBytes - 4] = 1;
  return bytes;
}

function add(cache: BlockCache, fileNumber: number, index: number, size: number, kind: ReadKind = 'point'): Block {
  return cache.add({ fileNumber, index, kind }, { bytes: bytesOf(fileNumber, index, size), directory: null });
}

const FILES = [0, 1, 2, 3, 4];
const BLOCKS = 100;

function cacheOf(capacityBytes: number): BlockCache {
  const cache = new BlockCache(capacityBytes);
  for (const file of FILES) cache.addFile(file, BLOCKS);
  return cache;
}

const step = fc.oneof(
  fc.record({
    kind: fc.constant('add' as const),
    file: fc.nat(4),
    offset: fc.nat(9),
    size: fc.integer({ min: 20, max: 900 }),
  }),
  fc.record({ kind: fc.constant('get' as const), file: fc.nat(4), offset: fc.nat(9) }),
  fc.record({ kind: fc.constant('drop' as const), file: fc.nat(4) }),
);

test('the cache never holds more bytes than it may, and never gives a block that was not added there', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const cache = cacheOf(3000);
      const added = new Map<string, number>();
      for (const action of steps) {
        if (action.kind === 'drop') {
          cache.dropFile(action.file);
          cache.addFile(action.file, BLOCKS);
          for (const name of [...added.keys()]) if (name.startsWith(`${action.file}:`)) added.delete(name);
          continue;
        }
        const name = `${action.file}:${action.offset}`;
        if (action.kind === 'add') {
          const size = added.get(name) ?? action.size;
          added.set(name, size);
          add(cache, action.file, action.offset, size, size % 2 === 0 ? 'point' : 'scan');
          assert.ok(cache.bytes <= 3000);
        } else {
          const found = cache.get(action.file, action.offset, 'point');
          if (found !== undefined) assert.deepEqual(found.bytes, bytesOf(action.file, action.offset, added.get(name)!));
        }
      }
      for (const file of FILES) cache.dropFile(file);
      assert.equal(cache.bytes, 0);
      assert.equal(cache.count, 0);
    }),
  );
});

test('a block that was used since the hand passed outlives one that was not', () => {
  const cache = cacheOf(4 * (1000 + 256));
  for (let offset = 0; offset < 4; offset++) add(cache, 1, offset, 1000);
  for (let round = 0; round < 20; round++) {
    assert.notEqual(cache.get(1, 0, 'point'), undefined, `round ${round}`);
    add(cache, 2, round, 1000);
  }
});

test('a block that was read while its file was dropped is not kept', () => {
  const cache = cacheOf(3000);
  cache.dropFile(1);
  add(cache, 1, 0, 20);
  assert.equal(cache.get(1, 0, 'point'), undefined);
  assert.equal(cache.bytes, 0);
});

test('a block larger than the cache is not kept, and a cache of 0 bytes keeps nothing', () => {
  const cache = cacheOf(0);
  add(cache, 1, 0, 20);
  assert.equal(cache.get(1, 0, 'point'), undefined);
  assert.equal(cache.count, 0);
});

test('a scan does not evict the blocks of point reads, unless nobody reads them any more', () => {
  const cache = cacheOf(40_000);
  const hot = Array.from({ length: 20 }, (_, i) => i);
  const scan = (): void => {
    for (let i = 0; i < BLOCKS; i++) {
      add(cache, 2, i, 1000, 'scan');
      assert.notEqual(cache.get(2, i, 'scan'), undefined);
    }
  };
  scan();
  for (const i of hot) add(cache, 1, i, 1000, i % 2 === 0 ? 'point' : 'scan');
  for (let round = 0; round < 20; round++) {
    for (const i of hot) assert.notEqual(cache.get(1, i, 'point'), undefined);
    scan();
  }
  for (let round = 0; round < 20; round++) scan();
  assert.ok(hot.every((i) => !cache.has(1, i)));
});

test('a pinned block keeps its bytes, also after its file was dropped', () => {
  const cache = cacheOf(3000);
  const block = add(cache, 1, 0, 1000);
  block.pin();
  cache.dropFile(1);
  for (let i = 0; i < 10; i++) add(cache, 2, i, 1000);
  assert.deepEqual(block.bytes, bytesOf(1, 0, 1000));
});

test('while there is room every block is wanted, then those that are missed again', () => {
  const cache = cacheOf(3000);
  assert.equal(cache.wants(1, 0), true);
  for (let i = 0; i < 5; i++) add(cache, 1, i, 500);
  assert.equal(cache.wants(1, 90), false);
  assert.equal(cache.wants(2, 90), false, 'the same position in another file is another block');
  assert.equal(cache.wants(1, 90), true);
});

test('a miss long ago is forgotten', () => {
  const misses = new RecentMisses(64);
  assert.equal(misses.add(1, 0), false);
  for (let i = 1; i <= 2000; i++) misses.add(1, i * 4096);
  assert.equal(misses.add(1, 0), false);
  assert.equal(misses.add(1, 0), true);
  assert.equal(misses.add(1, 2 ** 33), false, 'offsets above 4 GiB count whole');
});

test('a large block of a point read evicts another block only at its second miss', () => {
  const cache = cacheOf(450_000);
  const cached = (): number[] => [0, 1, 2].filter((index) => cache.has(0, index));
  for (const index of [0, 1]) add(cache, 0, index, 200_000);
  assert.deepEqual(add(cache, 0, 2, 200_000).bytes, bytesOf(0, 2, 200_000));
  assert.deepEqual(cached(), [0, 1]);
  add(cache, 0, 2, 200_000);
  assert.deepEqual(cached(), [1, 2]);
});

test('a loop over large blocks that fit into the cache replaces the blocks that are no longer read', () => {
  const cache = new BlockCache(32 << 20);
  cache.addFile(0, 900);
  const bytes = bytesOf(0, 0, 70_000);
  const read = (index: number): unknown =>
    cache.get(0, index, 'point') ?? cache.add({ fileNumber: 0, index, kind: 'point' }, { bytes, directory: null });
  for (let index = 400; index < 900; index++) read(index);
  const loop = Array.from({ length: 350 }, (_, index) => index);
  for (let pass = 0; pass < 40; pass++) for (const index of loop) read(index);
  assert.ok(loop.filter((index) => cache.has(0, index)).length > 330);
});

test('a scan caches a large block at its first miss, so that its readahead is not lost', () => {
  const cache = cacheOf(450_000);
  for (const index of [0, 1, 2]) add(cache, 0, index, 200_000, 'scan');
  assert.ok(cache.has(0, 2));
});
