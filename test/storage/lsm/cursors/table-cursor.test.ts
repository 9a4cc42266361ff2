import assert from 'node:assert/strict';
import test from 'node:test';
import { TableCursor } from '../../../../src/storage/lsm/cursors/table-cursor.ts';
import { LATEST, makeRowKey } from '../../../../src/storage/lsm/row-key.ts';
import { buildTable, entryAt, FlakySource, readTable } from '../table-fixtures.ts';

const keyOf = (text: string): Uint8Array => makeRowKey(1, Buffer.from(text));

for (const [call, target, found] of [
  ['seek', 'ab', 'cc'],
  ['seekBefore', 'cb', 'aa'],
] as const) {
  test(`a ${call} that crosses into the adjacent block pins one block at a time`, async () => {
    const record = new Uint8Array(100_000);
    const { bytes } = buildTable(['aa', 'cc'].map((key) => ({ key: keyOf(key), revision: 1, record })));
    let isCached = true;
    const table = readTable(bytes, 7, new FlakySource(bytes, () => isCached));
    const blocks = [0, 1].map((index) => table.source.getCached(table, index, 'scan')!);
    isCached = false;
    const cursor = new TableCursor(table);
    const pinned: number[] = [];
    while (pinned.length < 5 && !cursor[call](keyOf(target), LATEST)) {
      await cursor.load();
      pinned.push(blocks.filter((block) => block.isPinned).length);
    }
    assert.deepEqual(pinned, [1, 1]);
    assert.deepEqual(entryAt(cursor)?.key, keyOf(found));
  });
}
