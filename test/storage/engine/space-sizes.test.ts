import assert from 'node:assert/strict';
import test from 'node:test';
import { xxHash32 } from '../../../src/base/hash.ts';
import { liveBytesBySpace } from '../../../src/storage/engine/space-sizes.ts';
import { Memtable } from '../../../src/storage/lsm/memtable/memtable.ts';
import { SPACE_BYTES } from '../../../src/storage/lsm/row-key.ts';

test('a sample of a memtable gives the size of the newest values in each space', () => {
  const memtable = Memtable.create(32 << 20);
  assert.equal(liveBytesBySpace([memtable], 0).size, 0);
  const write = (space: number, keys: number, revision: number, recordBytes: number): void => {
    for (let i = 0; i < keys; i++) {
      const key = Buffer.from(String(i).padStart(6, '0'));
      const hash = xxHash32(key, 0, key.length);
      assert.ok(memtable.insert(space, key, 0, 6, hash, revision, new Uint8Array(recordBytes), 0, recordBytes));
    }
  };
  write(256, 60_000, 1, 100);
  write(256, 60_000, 2, 20);
  write(512, 10_000, 3, 50);
  const sizes = liveBytesBySpace([memtable], 3);
  for (const [space, keys, recordBytes] of [
    [256, 60_000, 20],
    [512, 10_000, 50],
  ] as const) {
    const share = sizes.get(space)! / (keys * (SPACE_BYTES + 6 + recordBytes));
    assert.ok(Math.abs(share - 1) < 0.01, `space ${space}: ${share}`);
  }
});
