// Recovery finds the used part of the last segment through a window of 256 KiB, and reads only that part into memory.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CorruptionError } from '../../../src/base/errors.ts';
import { RECORD_ALIGNMENT_BYTES, recordBodyBytes, recordSegment } from '../../../src/storage/log/format.ts';
import { recoverSegments } from '../../../src/storage/log/recovery.ts';
import { append, DIRECTORY, KEYRING, readFile, upTo, World, type KeyPlan } from './harness.ts';

const WINDOW_BYTES = 256 << 10;
const SEGMENT_BYTES = 8 * WINDOW_BYTES;
/** The offset of the segment's number in a record's header. */
const AT_SEGMENT = 16;
const PATH = `${DIRECTORY}/000001.log`;
/** With one entry each, the records take three sectors. Their starts therefore differ at the edges of two windows. */
const ENTRY_BYTES = 1200;
const RECORD_BYTES = 3 * RECORD_ALIGNMENT_BYTES;

/** Returns the offset of each entry's record too. */
async function killedLog(count: number, keyPlan: KeyPlan): Promise<{ world: World; offsets: number[] }> {
  const world = new World(1, {}, keyPlan);
  const life = world.start({ segmentBytes: SEGMENT_BYTES, maxEntryBytes: ENTRY_BYTES, ringBytes: 16_384 });
  const offsets: number[] = [];
  for (const index of upTo(count)) {
    assert.ok(append(life.log, 1, index, ENTRY_BYTES));
    life.log.release(await world.durably(life));
    offsets.push(life.log.end.end - RECORD_BYTES);
  }
  world.kill();
  assert.equal(recordBodyBytes(readFile(world.disk, PATH), offsets.at(-1)!) >> 9, 2);
  return { world, offsets };
}

function recover(world: World): { entries: number; bufferBytes: number; tornBytes: number } {
  let bufferBytes = 0;
  const sink = {
    entry: (...[, , , , , , bytes]: [number, number, number, number, number, number, Uint8Array]) =>
      (bufferBytes = bytes.buffer.byteLength),
    hardState: () => undefined,
  };
  const { entryCount, tornBytes } = recoverSegments(world.disk.blocking, DIRECTORY, [1], null, sink, {
    keyring: KEYRING,
  });
  return { entries: entryCount, bufferBytes, tornBytes };
}

test('the buffer of a recovery is as large as the records, not as their segment', async () => {
  const { world, offsets } = await killedLog(10, 'none');
  assert.equal(readFile(world.disk, PATH).length, SEGMENT_BYTES);
  assert.deepEqual(recover(world), { entries: 10, bufferBytes: offsets.at(-1)! + RECORD_BYTES, tornBytes: 0 });
});

for (const keyPlan of ['none', 'one'] as const) {
  test(`the last record is found before, across and behind the edge of a window (key: ${keyPlan})`, async () => {
    for (const count of [169, 170, 171, 172, 340, 341, 342, 343])
      assert.equal(recover((await killedLog(count, keyPlan)).world).entries, count);
  });

  test(`a record behind whole windows of zeros shows that they are damage (key: ${keyPlan})`, async () => {
    const { world, offsets } = await killedLog(600, keyPlan);
    const file = world.disk.blocking.open(PATH, 'write');
    file.write(new Uint8Array(offsets.at(-1)! - offsets[5]!), offsets[5]!);
    file.close();
    assert.throws(() => recover(world), CorruptionError);
  });

  test(`a flipped bit in a header is a torn tail only in the last record (key: ${keyPlan})`, async () => {
    const { world, offsets } = await killedLog(171, keyPlan);
    // These include the length, which then ends too early, or far behind the end of the file.
    for (let byte = 0; byte < 48; byte++) {
      for (const bit of [2, 7]) {
        world.disk.flipBit(PATH, offsets.at(-1)! + byte, bit);
        assert.equal(recover(world).entries, 170);
        world.disk.flipBit(PATH, offsets.at(-1)! + byte, bit);
        world.disk.flipBit(PATH, offsets.at(-2)! + byte, bit);
        assert.throws(() => recover(world), CorruptionError);
        world.disk.flipBit(PATH, offsets.at(-2)! + byte, bit);
      }
    }
  });
}

test('the records that a recycled file has kept from another segment are not read into memory', async () => {
  const { world, offsets } = await killedLog(10, 'none');
  const old = readFile(world.disk, PATH).slice(offsets[0], offsets[1]);
  const view = new DataView(old.buffer);
  view.setUint32(AT_SEGMENT, 7, true);
  assert.equal(recordSegment(old, 0), 7);
  const file = world.disk.blocking.open(PATH, 'write');
  for (let at = offsets.at(-1)! + RECORD_BYTES; at + old.length < SEGMENT_BYTES; at += old.length) file.write(old, at);
  file.close();
  assert.deepEqual(recover(world), { entries: 10, bufferBytes: offsets.at(-1)! + RECORD_BYTES, tornBytes: 0 });
});
