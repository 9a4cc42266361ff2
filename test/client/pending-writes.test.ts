import assert from 'node:assert/strict';
import { test } from 'node:test';
import { prefixRange } from '../../src/base/key-ranges.js';
import { PendingWrites } from '../../src/client/pending-writes.js';

test('many deletions list the keys of a pending batch once, and wait for it only if it has a key in their range', async () => {
  const writes = new PendingWrites();
  const versions = ['m:1', 'a:1', 'z:1', 'c:1', 'c:2'].map((key) => ({ key: Buffer.from(key), revision: 1 }));
  const lists = { pending: 0, ended: 0 };
  const versionsOf = (result: unknown) => {
    lists[result === undefined ? 'pending' : 'ended']++;
    return versions;
  };
  writes.add({ promise: Promise.resolve('result'), versionsOf, sortedKeys: null });
  const counts = [];
  for (const prefix of ['0', 'a:', 'b:', 'c:', 'm:1', 'm:2', 'z:', '~'])
    counts.push((await writes.observe(prefixRange(prefix))()).earlier.length);
  assert.deepEqual(counts, [0, 1, 0, 2, 1, 0, 1, 0]);
  assert.deepEqual(lists, { pending: 1, ended: 4 });
});
