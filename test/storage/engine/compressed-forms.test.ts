import assert from 'node:assert/strict';
import test from 'node:test';
import { CompressedForms } from '../../../src/storage/engine/jobs/compressed-forms.js';
import { TableWriter } from '../../../src/storage/engine/jobs/table-writer.js';
import { SyncBlockSource } from '../../../src/storage/engine/jobs/sync-block-source.js';
import { NO_DIRECTORY_KEYS } from '../../../src/encoding/codec/keyring.js';
import { TableCursor } from '../../../src/storage/lsm/cursors/table-cursor.js';
import { makeRowKey, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.js';
import { bytesOf, newDisk, putRecord } from './engine-harness.js';

test('a compressed form is given only for exactly the same bytes', () => {
  const forms = new CompressedForms();
  const contents = new Uint8Array(20_000);
  forms.remember(1, contents, Uint8Array.of(1, 2));
  assert.equal(forms.take(contents.with(19_999, 1)), null);
  assert.deepEqual(forms.take(contents.slice()), Uint8Array.of(1, 2));
});

test('a copy of a table reuses the compressed blocks of its large values, and has the same values', () => {
  const disk = newDisk().blocking;
  const values = [100, 20_000, 200_000, 50, 20_000].map((length, i) => putRecord(`${i} of five`.repeat(length / 10)));
  const original = new TableWriter(disk, '/1.sst', 1, {}, null);
  for (const [i, value] of values.entries()) {
    const key = makeRowKey(spaceOf(1, USER_DATA), bytesOf(`key${i}`));
    original.builder.add(key, 0, key.length, 1, value, 0, value.length);
  }
  original.finish();

  const forms = new CompressedForms();
  const source = Object.assign(new SyncBlockSource(disk, NO_DIRECTORY_KEYS), { compressedForms: forms });
  const reused: boolean[] = [];
  const knownCompression = (raw: Uint8Array): Uint8Array | null => {
    const compressed = forms.take(raw);
    if (raw.length > 10_000) reused.push(compressed !== null);
    return compressed;
  };
  const copy = new TableWriter(disk, '/2.sst', 2, { knownCompression }, null);
  const from = new TableCursor(source.open('/1.sst', 1));
  for (from.seekToFirst(); from.valid; from.next()) {
    copy.builder.add(
      from.key,
      from.keyStart,
      from.keyLength,
      from.revision,
      from.value,
      from.valueStart,
      from.valueLength,
    );
  }
  copy.finish();
  assert.deepEqual(reused, [true, true, true]);

  const copied: Uint8Array[] = [];
  const to = new TableCursor(source.open('/2.sst', 2));
  for (to.seekToFirst(); to.valid; to.next())
    copied.push(to.value.slice(to.valueStart, to.valueStart + to.valueLength));
  assert.deepEqual(
    copied,
    values.map((value) => new Uint8Array(value)),
  );
});
