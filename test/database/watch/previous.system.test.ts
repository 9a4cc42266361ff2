import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytesOfChange, LIST_BYTES } from '../../../src/database/watch/change.ts';
import { Watch } from '../../../src/database/watch/watch.ts';
import { WatchedNode } from '../../server/node/watched-node.ts';

const node = await WatchedNode.shared();
const VALUE_BYTES = 300_000;

test('Rule watches-in-order: the previous values of one revision come in parts, and only the last makes it whole', async (t) => {
  const client = node.client(t);
  const keys = Array.from({ length: 16 }, (_, i) => `file/${i}`);
  const valueOf = (key: string): string => key.padEnd(VALUE_BYTES, '.');
  let since = 0;
  for (const key of keys) ({ revision: since } = await client.put(key, valueOf(key)));
  await client.txn({ success: keys.map((key) => ({ delete: key })) });
  const { mock } = t.mock.method(Watch.prototype, 'next');
  const previous = new Map<string, unknown>();
  for await (const event of client.watch({ prefix: 'file/', since, previous: true })) {
    assert.ok(!previous.has(event.key));
    if (previous.set(event.key, event.previous).size === keys.length) break;
  }
  assert.deepEqual(previous, new Map(keys.map((key) => [key, valueOf(key)])));
  const news = await Promise.all(mock.calls.map(({ result }) => result!));
  const parts = news.filter((each) => each?.kind === 'changes');
  for (const [i, { changes, isWhole }] of parts.entries()) {
    const bytes = changes.reduce((sum, change) => sum + bytesOfChange(change), 0);
    assert.ok(bytes < LIST_BYTES + 2 * VALUE_BYTES, `${bytes} bytes at once`);
    assert.equal(isWhole, i === parts.length - 1);
  }
  assert.ok(parts.length >= 4);
});
