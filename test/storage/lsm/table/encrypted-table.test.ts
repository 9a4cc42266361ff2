import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { writeUint32 } from '../../../../src/base/bytes.ts';
import { keyIdText, PLAIN, writeKeyId } from '../../../../src/base/key-id.ts';
import { Prng } from '../../../../sim/prng.ts';
import { ENVELOPE_BYTES } from '../../../../src/encoding/codec/cipher.ts';
import { Keyring, type DirectoryKeys } from '../../../../src/encoding/codec/keyring.ts';
import { TableCursor } from '../../../../src/storage/lsm/cursors/table-cursor.ts';
import { makeRowKey } from '../../../../src/storage/lsm/row-key.ts';
import {
  BlockEncoder,
  decodeBlock,
  locationChecksum,
  tableIdentity,
} from '../../../../src/storage/lsm/table/block-codec.ts';
import { parseFooter } from '../../../../src/storage/lsm/table/footer.ts';
import {
  BLOCK_TRAILER_BYTES,
  COMPRESSION_LZ4,
  COMPRESSION_NONE,
  FOOTER_BYTES,
  FOOTER_CHECKSUM_AT,
  FOOTER_KEY_ID_AT,
  FOOTER_VERSION_AT,
} from '../../../../src/storage/lsm/table/format.ts';
import type { TableOptions } from '../../../../src/storage/lsm/table/table-builder.ts';
import { FOUND, type TableReader } from '../../../../src/storage/lsm/table/table-reader.ts';
import { directoryKeys, testKey } from '../../../encoding/codec/test-keys.ts';
import { buildTable, entries, findRow, readTable, RUNS, smallBlocks, type Entry } from '../table-fixtures.ts';

const KEY = testKey(1);
const KEYS = directoryKeys(KEY);
const random = new Prng(1);
const encoder = new BlockEncoder(7, { keys: KEYS, random });
const identity = tableIdentity(new Keyring(KEYS), 7, KEY.id);
const TEXT = new Uint8Array(200).fill(7);
const WRONG_TAG = { code: 'corruption', message: /expected the AES-GCM tag/ };

const MARKED: readonly Entry[] = Array.from({ length: 40 }, (_, i) => ({
  key: makeRowKey(1, Buffer.from(`secret-key-${100 + i}`)),
  revision: 5,
  record: new Uint8Array(Buffer.from(`\0secret-value-${i}`)),
}));

function build(rows: readonly Entry[], options: Partial<TableOptions> = {}, keys = KEYS): Uint8Array {
  return buildTable(rows, options, 7, { keys, random }).bytes;
}

function open(bytes: Uint8Array, keys: DirectoryKeys = KEYS): TableReader {
  return readTable(bytes, 7, undefined, new Keyring(keys));
}

function scan(table: TableReader): Entry[] {
  const found: Entry[] = [];
  const row = new TableCursor(table);
  for (row.seekToFirst(); row.valid; row.next()) {
    const key = row.key.slice(row.keyStart, row.keyStart + row.keyLength);
    const record = row.value.slice(row.valueStart, row.valueStart + row.valueLength);
    found.push({ key, revision: row.revision, record });
  }
  return found;
}

/** Gives a changed block a valid checksum again. */
function seal(stored: Uint8Array, offset: number, fileNumber = 7): Uint8Array {
  const end = stored.length - 4;
  writeUint32(stored, end, locationChecksum(fileNumber, offset, stored.subarray(0, end)));
  return stored;
}

function withFooter(table: Uint8Array, version: number, keyId: number): Uint8Array {
  const bytes = table.slice();
  const footer = bytes.subarray(-FOOTER_BYTES);
  writeUint32(footer, FOOTER_VERSION_AT, version);
  writeKeyId(footer, FOOTER_KEY_ID_AT, keyId);
  seal(footer.subarray(0, FOOTER_CHECKSUM_AT + 4), bytes.length - FOOTER_BYTES);
  return bytes;
}

test('an encrypted table gives its entries back, to a scan and to point reads', async () => {
  await fc.assert(
    fc.property(entries, smallBlocks, (rows, options) => {
      const table = open(build(rows, options), directoryKeys(testKey(2), KEY));
      assert.equal(table.keyId, KEY.id);
      assert.equal(table.meta.filterError, undefined);
      assert.deepEqual(
        scan(table),
        rows.map(({ key, revision, record }) => ({ key, revision, record })),
      );
      for (const { key, revision } of rows) assert.equal(findRow(table, key, revision), FOUND);
    }),
    { numRuns: RUNS / 2 },
  );
});

test('an encrypted table shows no key, no value and no filter', () => {
  const options = { compress: false, blockSizeBytes: 200 };
  const plain = Buffer.from(buildTable(MARKED, options).bytes);
  const encrypted = Buffer.from(build(MARKED, options));
  for (const part of ['secret-key', 'secret-value', readTable(plain).meta.filter]) {
    assert.ok(plain.includes(Buffer.from(part)));
    assert.ok(!encrypted.includes(Buffer.from(part)));
  }
});

test('with plain as the first key, a table has the bytes of version 1 and draws no nonce', () => {
  const never = { uint32: () => assert.fail('a nonce'), fill: () => assert.fail('a nonce') };
  const { bytes } = buildTable(MARKED, {}, 7, { keys: directoryKeys('plain', KEY), random: never });
  assert.deepEqual(bytes, buildTable(MARKED).bytes);
  assert.deepEqual(bytes, withFooter(bytes, 1, PLAIN));
  assert.equal(open(bytes).keyId, PLAIN);
});

test('Rule wrong-key-is-not-damage: a table whose key is missing is refused with the ids expected and found', () => {
  const other = testKey(2);
  assert.throws(() => open(build(MARKED), directoryKeys(other)), {
    code: 'configuration',
    message: new RegExp(`table 7 is encrypted: expected key ${keyIdText(KEY.id)}, found key ${keyIdText(other.id)}`),
  });
  assert.throws(() => readTable(build(MARKED)), { code: 'configuration', message: /found no key/ });
});

test('Rule wrong-key-is-not-damage: a flipped bit anywhere is corruption, and never a missing key', () => {
  const rows = MARKED.slice(0, 3);
  const bytes = build(rows);
  const { filter } = parseFooter(7, bytes.length, bytes.subarray(-FOOTER_BYTES));
  for (let at = 0; at < bytes.length; at++) {
    const flipped = bytes.slice();
    flipped[at]! ^= 1 << (at % 8);
    if (at >= filter.offset && at < filter.offset + filter.sizeBytes) assert.deepEqual(scan(open(flipped)), rows);
    else assert.throws(() => scan(open(flipped)), { code: 'corruption' }, `byte ${at}`);
  }
});

test('Rule wrong-key-is-not-damage: a changed byte under a valid checksum is corruption', () => {
  const stored = encoder.encode(64, TEXT, COMPRESSION_LZ4);
  assert.deepEqual(decodeBlock(identity, 64, stored), TEXT);
  for (let at = 0; at < stored.length - 4; at++) {
    const changed = stored.slice();
    changed[at]! ^= 1;
    const expected = at < 4 ? { code: 'corruption', message: /expected key/ } : WRONG_TAG;
    assert.throws(() => decodeBlock(identity, 64, seal(changed, 64)), expected, `byte ${at}`);
  }
});

test('Rule filters-lose-no-key: a filter with a wrong tag is not used', () => {
  const bytes = build(MARKED);
  const { offset, sizeBytes } = parseFooter(7, bytes.length, bytes.subarray(-FOOTER_BYTES)).filter;
  bytes[offset + 20]! ^= 0xff;
  seal(bytes.subarray(offset, offset + sizeBytes), offset);
  const table = open(bytes);
  assert.match(table.meta.filterError?.message ?? '', WRONG_TAG.message);
  for (const { key } of MARKED) assert.equal(findRow(table, key, 5), FOUND);
});

test('a block of another offset, table or directory is refused under a valid checksum', () => {
  const stored = encoder.encode(64, TEXT, COMPRESSION_NONE);
  const far = 2 ** 32 + 64;
  assert.throws(() => decodeBlock(identity, far, seal(stored, far)), WRONG_TAG);
  assert.throws(() => decodeBlock(tableIdentity(new Keyring(KEYS), 8, KEY.id), 64, seal(stored, 64, 8)), WRONG_TAG);
  const elsewhere = new Keyring({ ...KEYS, incarnation: 'f'.repeat(32) });
  assert.throws(() => decodeBlock(tableIdentity(elsewhere, 7, KEY.id), 64, seal(stored, 64)), WRONG_TAG);
});

test('a table whose footer names a key accepts no plain block', () => {
  const bytes = build(MARKED);
  const { sizeBytes } = open(bytes).meta.index.handle(0);
  bytes.set(new BlockEncoder(7, null).encode(0, new Uint8Array(sizeBytes - BLOCK_TRAILER_BYTES), COMPRESSION_NONE));
  const refusal = { code: 'corruption', message: /expected a block under key \w{8}, found an unencrypted block/ };
  assert.throws(() => scan(open(bytes)), refusal);
  assert.throws(() => open(withFooter(buildTable(MARKED).bytes, 2, KEY.id)), refusal);
});

test('a table whose footer names no key accepts no encrypted block', () => {
  assert.throws(() => open(withFooter(build(MARKED), 1, PLAIN)), { code: 'corruption', message: /an encrypted block/ });
});

test('a footer has version 2 if and only if it names a key', () => {
  const bytes = build(MARKED);
  assert.deepEqual(bytes, withFooter(bytes, 2, KEY.id));
  assert.throws(() => open(withFooter(bytes, 1, KEY.id)), { code: 'corruption', message: /expected format version 2/ });
  assert.throws(() => open(withFooter(bytes, 2, PLAIN)), { code: 'corruption', message: /expected format version 1/ });
});

test('encryption adds only an envelope to each block, also where compression pays now and then', () => {
  const noise = new Prng(2);
  // Every second block shrinks by some 26 bytes, which is less than an envelope.
  const rows = Array.from({ length: 200 }, (_, i) => {
    const record = new Uint8Array(100);
    noise.fill(record.subarray(i % 2 === 0 ? 1 : 35));
    return { key: makeRowKey(1, Uint8Array.of(i)), revision: 5, record };
  });
  const options = { blockSizeBytes: 100 };
  const plain = readTable(buildTable(rows, options).bytes).meta.properties;
  const encrypted = open(build(rows, options)).meta.properties;
  assert.equal(encrypted.dataBytes, plain.dataBytes + plain.blockCount * ENVELOPE_BYTES);
});

test('Rule nonces-never-repeat: a table that is written again under its number gets new nonces', () => {
  const nonces = [build(MARKED, { blockSizeBytes: 64 }), build(MARKED, { blockSizeBytes: 64 })].flatMap((bytes) => {
    const { index } = open(bytes).meta;
    const footer = parseFooter(7, bytes.length, bytes.subarray(-FOOTER_BYTES));
    const blocks = Array.from({ length: index.count }, (_, i) => index.handle(i));
    blocks.push(footer.filter, footer.index, footer.properties);
    return blocks.map(({ offset }) => bytes.subarray(offset + 4, offset + 16).join());
  });
  assert.ok(nonces.length > 20);
  assert.equal(new Set(nonces).size, nonces.length);
});
