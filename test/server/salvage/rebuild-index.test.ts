import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { Keyring } from '../../../src/encoding/codec/keyring.ts';
import { rebuildIndex } from '../../../src/server/salvage/rebuild-index.ts';
import { makeRowKey, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import type { TableFile } from '../../../src/storage/lsm/version/table-file.ts';
import { directoryKeys, testKey } from '../../encoding/codec/test-keys.ts';
import { documentRecord, lines } from '../../storage/lsm/table/documents.ts';
import { buildTable } from '../../storage/lsm/table-fixtures.ts';

test('a table without its footer keeps all of its blocks, whatever their compression', () => {
  const prng = new Prng(1);
  const rows = Array.from({ length: 20 }, (_, i) => ({
    key: makeRowKey(spaceOf(1, USER_DATA), Buffer.from(`doc:${1000 + i}`)),
    revision: 5,
    record: documentRecord(lines(prng, 5000)),
  }));
  const table = { fileNumber: 7, entryCount: rows.length } as TableFile;
  for (const options of [{ compress: false }, { compressValues: false }, { compressValues: true }]) {
    const { bytes } = buildTable(rows, { blockSizeBytes: 4096, ...options });
    const rebuilt = rebuildIndex(table, bytes.subarray(0, -100), new Keyring(directoryKeys(testKey(1))));
    assert.deepEqual(rebuilt?.lastRow, Buffer.from(rows.at(-1)!.key), JSON.stringify(options));
  }
});
