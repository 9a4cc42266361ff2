import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { BlockArena, type Extent } from '../../../../src/storage/engine/cache/block-arena.ts';

test('extents never overlap, and freed extents are coalesced', async () => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.integer({ min: 1, max: 3000 })), { maxLength: 200, size: 'max' });
  await fc.assert(
    fc.property(steps, (script) => {
      const arena = new BlockArena(20_000, 8192);
      const live: Extent[] = [arena.allocate(8192, Infinity)!];
      for (const [isFree, bytes] of script) {
        if (isFree && live.length > 0) arena.free(live.splice(bytes % live.length, 1)[0]!);
        const extent = arena.allocate(bytes, Infinity);
        if (extent === null) continue;
        const { bufferIndex, start, length } = extent;
        assert.ok(length >= bytes && start + length <= arena.buffers[bufferIndex]!.byteLength);
        for (const other of live.filter((each) => each.bufferIndex === bufferIndex)) {
          assert.ok(other.start >= start + length || other.start + other.length <= start);
        }
        live.push(extent);
      }
      for (const extent of live) arena.free(extent);
      assert.equal(arena.allocatedBytes, 0);
      assert.notEqual(arena.allocate(8192, 0), null);
    }),
  );
});

test('the arena reuses freed memory before it grows', () => {
  const arena = new BlockArena(1 << 20);
  for (let i = 0; i < 100; i++) arena.free(arena.allocate(4096, Infinity)!);
  assert.equal(arena.residentBytes, 4096);
});
