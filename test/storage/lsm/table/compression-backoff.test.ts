import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { CompressionBackoff } from '../../../../src/storage/lsm/table/compression-backoff.ts';
import { TableBuilder } from '../../../../src/storage/lsm/table/table-builder.ts';

const BLOCK_BYTES = 1024;

/** How many of these blocks are tried. */
function tries(backoff: CompressionBackoff, blocks: number, shrinks: (block: number) => boolean): number {
  let count = 0;
  for (let block = 0; block < blocks; block++) {
    if (!backoff.shouldTry(BLOCK_BYTES)) continue;
    backoff.tried(shrinks(block));
    count++;
  }
  return count;
}

test('every block is tried while one in four shrinks', () => {
  assert.equal(
    tries(new CompressionBackoff(BLOCK_BYTES), 100, (block) => block % 4 === 3),
    100,
  );
});

test('after a long run of blocks that do not shrink one in sixteen is tried, and every large one', () => {
  const backoff = new CompressionBackoff(BLOCK_BYTES);
  tries(backoff, 1000, () => false);
  assert.equal(
    tries(backoff, 160, () => false),
    10,
  );
  assert.equal(backoff.shouldTry(16 * BLOCK_BYTES), true);
});

test('values that shrink are compressed again soon after a run of others', () => {
  const prng = new Prng(1);
  const builder = new TableBuilder(1, { blockSizeBytes: BLOCK_BYTES }, null, () => undefined);
  const key = Buffer.alloc(12);
  for (let i = 0; i < 1200; i++) {
    const record = new Uint8Array(BLOCK_BYTES);
    if (i < 600) for (let at = 1; at < record.length; at++) record[at] = prng.below(256);
    key.writeUint32BE(i, 8);
    builder.add(key, 0, key.length, 1, record, 0, record.length);
  }
  const { dataBytes } = builder.finish();
  assert.ok(dataBytes < (600 + 15) * (BLOCK_BYTES + 50) + 600 * 70, `${dataBytes} bytes`);
});
