import assert from 'node:assert/strict';
import test from 'node:test';
import { Spool } from '../../../../src/cli/commands/transfer/spool.ts';

test('a spool gives its items back in order, from its file and from memory, more than once', async (t) => {
  const spool = new Spool<object>();
  t.after(() => spool.close());
  const items = Array.from({ length: 700 }, (_, i) => ({ bytes: Buffer.alloc(1000, i), at: new Date(i) }));
  for (const item of items) await spool.add(item, 1000);
  for (let pass = 0; pass < 2; pass++) {
    const found = [];
    for await (const item of spool.items()) found.push(item);
    assert.deepEqual(found, items);
    assert.notEqual(found[0], items[0], 'expected that the first item has left the memory');
  }
});
