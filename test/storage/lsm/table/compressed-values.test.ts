import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { Prng } from '../../../../sim/prng.ts';
import { writeUint32 } from '../../../../src/base/bytes.ts';
import { CorruptionError } from '../../../../src/base/errors.ts';
import { Keyring } from '../../../../src/encoding/codec/keyring.ts';
import { Lz4Decoder } from '../../../../src/encoding/codec/lz4-decoder.ts';
import { makeRowKey, RETRIES, spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import { decodeBlock, locationChecksum } from '../../../../src/storage/lsm/table/block-codec.ts';
import { BLOCK_ENCRYPTED, COMPRESSION_LZ4, COMPRESSION_VALUES } from '../../../../src/storage/lsm/table/format.ts';
import { directoryKeys, testKey } from '../../../encoding/codec/test-keys.ts';
import { buildTable, readTable, RUNS, sortEntries, type Entry } from '../table-fixtures.ts';
import { documentRecord, lines } from './documents.ts';

const KEYS = directoryKeys(testKey(1));
const OPTIONS = { blockSizeBytes: 4096, compressValues: true };

function rowsOf(count: number, recordOf: (i: number) => Uint8Array, namespace = USER_DATA): Entry[] {
  const keyOf = (i: number): Uint8Array => makeRowKey(spaceOf(1, namespace), Buffer.from(`doc:${1000 + i}`));
  return Array.from({ length: count }, (_, i) => ({ key: keyOf(i), revision: 5, record: recordOf(i) }));
}

function blocksOf(bytes: Uint8Array, decoder?: Lz4Decoder): { contents: Uint8Array; compression: number }[] {
  const { meta } = readTable(bytes, 7, undefined, new Keyring(KEYS));
  return Array.from({ length: meta.index.count }, (_, i) => {
    const { offset, sizeBytes } = meta.index.handle(i);
    const stored = bytes.subarray(offset, offset + sizeBytes);
    return {
      contents: decodeBlock(meta, offset, stored, decoder).slice(),
      compression: stored.at(-5)! & ~BLOCK_ENCRYPTED,
    };
  });
}

const compressionsOf = (rows: readonly Entry[], options = OPTIONS): number[] => [
  ...new Set(blocksOf(buildTable(rows, options).bytes).map(({ compression }) => compression)),
];

test('readers get the same blocks and properties from a table, whether or not its values are compressed', async () => {
  const prng = new Prng(1);
  const entry = fc.record({
    key: fc.nat(30).map((n) => makeRowKey(spaceOf(1, n < 28 ? USER_DATA : RETRIES), Buffer.from(`doc:${n}`))),
    revision: fc.integer({ min: 1, max: 5 }),
    record: fc
      .tuple(fc.constantFrom(0, 100, 1500, 1600, 2500, 5000, 20_000), fc.constantFrom(0, 9))
      .map(([bytes, expiresAt]) => documentRecord(lines(prng, bytes), expiresAt)),
  });
  const layout = fc.record({
    blockSizeBytes: fc.constantFrom(4096, 16_384),
    restartInterval: fc.constantFrom(1, 2, 16),
  });
  let valueBlocks = 0;
  const property = fc.property(fc.array(entry, { minLength: 1 }), layout, fc.boolean(), (given, options, encrypts) => {
    const build = (compressValues: boolean): ReturnType<typeof buildTable> =>
      buildTable(sortEntries(given), { ...options, compressValues }, 7, encrypts ? { keys: KEYS, random: prng } : null);
    const [plain, compressed] = [build(false), build(true)];
    for (const decoder of [undefined, new Lz4Decoder(8192)]) {
      const found = blocksOf(compressed.bytes, decoder);
      assert.deepEqual(
        found.map(({ contents }) => contents),
        blocksOf(plain.bytes).map(({ contents }) => contents),
      );
      valueBlocks += found.filter(({ compression }) => compression === COMPRESSION_VALUES).length;
    }
    const sizes = { dataBytes: 0, sizeBytes: 0 };
    assert.deepEqual({ ...compressed.finished, ...sizes }, { ...plain.finished, ...sizes });
  });
  await fc.assert(property, { numRuns: RUNS, seed: 1 });
  assert.ok(valueBlocks > RUNS);
});

test('a large value is expanded to the same block under a key of any length', () => {
  const record = documentRecord(lines(new Prng(5), 20_000), 9);
  const rows = [1, 5, 130, 250, 260, 1024].map((length) => ({
    key: makeRowKey(spaceOf(1, USER_DATA), Buffer.alloc(length, 'k')),
    revision: 5,
    record,
  }));
  const [plain, compressed] = [false, true].map((compressValues) =>
    blocksOf(buildTable(rows, { ...OPTIONS, compressValues }).bytes).map(({ contents }) => contents),
  );
  assert.deepEqual(compressed, plain);
});

test('documents are compressed one by one, but small values, similar documents and internal rows in blocks', () => {
  const prng = new Prng(2);
  const documents = rowsOf(120, () => documentRecord(lines(prng, 3000)));
  const common = lines(prng, 2000);
  assert.deepEqual(compressionsOf(documents), [COMPRESSION_VALUES]);
  assert.deepEqual(compressionsOf(documents, { ...OPTIONS, compressValues: false }), [COMPRESSION_LZ4]);
  assert.deepEqual(compressionsOf(rowsOf(120, () => documentRecord(lines(prng, 500)))), [COMPRESSION_LZ4]);
  assert.deepEqual(compressionsOf(rowsOf(120, (i) => documentRecord({ i, common }))), [COMPRESSION_LZ4]);
  assert.deepEqual(compressionsOf(rowsOf(9, (i) => documents[i]!.record, RETRIES)), [COMPRESSION_LZ4]);
});

test('compressed values enlarge a table by at most 15 %, whatever the size and the similarity of its documents', () => {
  const prng = new Prng(3);
  for (const bytes of [1000, 1600, 2000, 3000, 20_000]) {
    for (const commonShare of [0, 0.03, 0.1, 0.5, 0.95]) {
      for (const smallPerLarge of [0, 10]) {
        const common = lines(prng, commonShare * bytes);
        const rows = rowsOf((1 + smallPerLarge) * Math.ceil(200_000 / bytes), (i) =>
          documentRecord(
            i % (1 + smallPerLarge) > 0 ? lines(prng, 100) : [common, lines(prng, (1 - commonShare) * bytes)],
          ),
        );
        const [before, after] = [false, true].map(
          (compressValues) => buildTable(rows, { ...OPTIONS, compressValues }).bytes.length,
        );
        assert.ok(after! <= 1.15 * before!, `${after! / before!} with ${bytes}, ${commonShare}, ${smallPerLarge}`);
      }
    }
  }
});

test('Rule checksum-before-decompressing: a changed block of compressed values fails its checksum, and a forged block crashes no decoder', () => {
  const { bytes } = buildTable(
    rowsOf(1, () => documentRecord(lines(new Prng(4), 2000), 9)),
    OPTIONS,
  );
  const { meta } = readTable(bytes);
  const block = bytes.slice(0, meta.index.handle(0).sizeBytes);
  assert.equal(block.at(-5), COMPRESSION_VALUES);
  for (let at = 0; at < block.length - 5; at++) {
    const changed = block.with(at, block[at]! ^ (1 << (at % 8)));
    assert.throws(() => decodeBlock(meta, 0, changed), /CRC32C/);
    writeUint32(changed, changed.length - 4, locationChecksum(7, 0, changed.subarray(0, -4)));
    const [native, own] = [undefined, new Lz4Decoder(8192)].map((decoder) => {
      try {
        return decodeBlock(meta, 0, changed, decoder).slice();
      } catch (error) {
        assert.ok(error instanceof CorruptionError, String(error));
        return null;
      }
    });
    assert.deepEqual(own, native);
  }
});
