import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScriptedCluster } from './scripted-cluster.ts';

test('deleteRange needs one request for the keys of an earlier batch that its snapshot has missed', async () => {
  const cluster = new ScriptedCluster({ routing: false });
  await cluster.warmUp();
  cluster.respond = ({ range }) => (range ? { rangePage: { revision: 1, done: true, items: [] } } : undefined);
  const batch = cluster.client.batch(Array.from({ length: 100 }, (_, i) => ({ put: `a:${i}`, value: i })));
  const [{ deleted }] = await cluster.scheduler.run(Promise.all([cluster.client.deleteRange({ prefix: 'a:' }), batch]));
  assert.equal(deleted, 100);
  const keys = cluster.requests[2]!.deleteUnchanged!.keys!.map((key) => Buffer.from(key).toString());
  assert.deepEqual(keys, keys.toSorted());
  assert.deepEqual(
    cluster.requests.map(({ body }) => body),
    ['batch', 'range', 'deleteUnchanged'],
  );
  assert.deepEqual({ revision: cluster.requests[2]!.deleteUnchanged!.upTo, deleted: false }, (await batch)[0]);
});
