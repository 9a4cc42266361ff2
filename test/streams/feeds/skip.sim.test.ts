import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { putOperation, write } from '../../../sim/writing.ts';
import { FeedWorld, type SentBatch } from './feed-world.ts';

test('Rule feeds-skip-nothing: a skip through any node passes the named batch for good, and no other', async (t) => {
  const world = await FeedWorld.start(t, { nodes: 3 });
  const warn = t.mock.method(SILENT_LOGGER, 'warn');
  const receiver = await world.create('f', { maxBytes: 1 });
  receiver.refuse('poison');
  await world.write('k', 1);
  const revision = await world.write('private', 'poison');
  const last = await world.write('k', 2, 'poison', 3);
  const { id, ...batch } = (await world.becomes('f', 'retrying')).failedBatch!;
  const bytes = receiver.attempts.at(-1)!.body.length;
  assert.deepEqual(batch, { firstRevision: revision, lastRevision: revision, changes: 1, bytes, keys: ['private'] });
  const logged = JSON.stringify(warn.mock.calls.map((call) => call.arguments));
  assert.ok(logged.includes(`"batch":"${id}","firstRevision":${revision}`) && !logged.includes('private'));

  const other = world.nodes.find(({ feeds }) => feeds !== world.feeds)!.feeds!;
  await world.run(other.skip(null, 'f', id));
  assert.equal(world.feeds.counters[0]!.skipped, 1);
  await world.restart(world.leader);
  await world.runFor(10_000);
  const second = (await world.run(other.get('f'))).failedBatch!;
  await assert.rejects(world.run(other.skip(null, 'f', id)), { code: 'feed_refused', message: new RegExp(second.id) });
  assert.equal((await world.run(other.skip(null, 'f', second.id))).run, 1);
  await world.delivered('f', last);
  assert.deepEqual(receiver.values, [1, 2, 3]);
  await assert.rejects(world.run(other.skip(null, 'f', second.id)), { message: /has no failed batch/ });
});

for (const type of ['state', 'expire']) {
  test(`a skip among many changes of type ${type} at one revision keeps the rest of them`, async (t) => {
    const world = await FeedWorld.start(t);
    const keys = Array.from({ length: 30 }, (_, i) => `k${i}`);
    const success = keys.map((key) => ({ ...putOperation(2, key, '1'), expiry: { ttlSeconds: 2, expiresAtMs: 0 } }));
    await world.run(write(world.nodes[0]!.service, { kind: 'txn', compares: [], success, failure: [] }));
    world.receiver('f').refuse(`"${type}","key":"k17"`);
    const receiver = await world.create('f', { maxBytes: 500, initial: true });
    const { id, keys: skipped } = (await world.becomes('f', 'retrying')).failedBatch!;
    const { data } = JSON.parse(receiver.attempts.at(-1)!.body) as { data: SentBatch };
    assert.deepEqual(
      skipped,
      data.changes.map(({ key }) => key),
    );
    await world.runFor(10_000);
    await world.run(world.feeds.skip(null, 'f', id));
    await world.delivered('f', await world.write('last', 1));
    const arrived = receiver.handled.filter((change) => change.type === type).map(({ key }) => key);
    assert.deepEqual([...arrived, ...skipped].sort(), keys.sort());
  });
}

test('a lower maxBytes narrows a refused batch down to one revision', async (t) => {
  const world = await FeedWorld.start(t);
  const since = await world.write('k', 0);
  const last = await world.write('k', 1, 'poison', 2);
  world.receiver('f').refuse('poison');
  const receiver = await world.create('f', { since });
  assert.equal((await world.becomes('f', 'retrying')).failedBatch!.changes, 3);
  await world.create('f', { maxBytes: 1 });
  const { failedBatch } = await world.becomes('f', 'retrying');
  await world.run(world.feeds.skip(null, 'f', failedBatch!.id));
  await world.delivered('f', last);
  assert.deepEqual(receiver.values, [1, 2]);
});
