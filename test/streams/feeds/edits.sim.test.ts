import assert from 'node:assert/strict';
import { test } from 'node:test';
import { settingsOf } from '../../../src/streams/backup/backups.ts';
import type { FeedRequest } from '../../../src/streams/feeds/definition.ts';
import type { WebhookSpec } from '../../../src/ports/sink.ts';
import { FeedWorld, sinkOf } from './feed-world.ts';

const FILES = { type: 'files', address: '/lake' };

test('a request that is wrong names the member, and makes no feed', async (t) => {
  const world = await FeedWorld.start(t);
  const { feeds } = world;
  const cases: readonly (readonly [FeedRequest, string, RegExp])[] = [
    [{ prefix: undefined }, 'invalid_request', /needs a prefix/],
    [{ sink: undefined }, 'invalid_request', /needs a sink/],
    [{ prefix: '\ud800' }, 'invalid_request', /prefix: expected Unicode/],
    [{ prefix: 'x'.repeat(4097) }, 'invalid_request', /prefix: expected at most 4096/],
    [{ maxBytes: 0 }, 'invalid_request', /maxBytes/],
    [{ maxBytes: (4 << 20) + 1 }, 'invalid_request', /maxBytes/],
    [{ prev: true, keysOnly: true }, 'invalid_request', /prev and keysOnly/],
    [{ since: 5, initial: true }, 'invalid_request', /since and initial/],
    [{ since: 2 ** 52 }, 'invalid_request', /since: revision \d+ is in the future/],
    [{ since: 5 }, 'history_gone', /before this store began/],
    [{ filter: '{"a":{"$nope":1}}' }, 'invalid_query', /\$nope/],
    [{ sink: FILES, initial: true }, 'invalid_request', /not support initial; .*cairn export/],
    [{ sink: FILES, prev: true }, 'invalid_request', /not support prev/],
  ];
  for (const [request, code, message] of cases) await assert.rejects(world.create('f', request), { code, message });
  await assert.rejects(world.create('a"b'), { code: 'invalid_request', message: /^name:/ });
  world.isAllowed = () => false;
  await assert.rejects(world.create('f'), { code: 'feed_refused' });
  for (const call of ['pause', 'resume', 'delete'] as const) {
    await assert.rejects(world.run<unknown>(feeds[call](null, 'f')), { code: 'name_not_found' });
  }
  await assert.rejects(world.run(feeds.get('f')), { code: 'name_not_found' });
  assert.deepEqual([await world.run(feeds.list()), world.files.size], [[], 0]);
});

test('a second PUT changes only the sink and maxBytes, keeps the cursor, and shows no secret', async (t) => {
  const world = await FeedWorld.start(t);
  const { feeds } = world;
  const [first, second] = [world.receiver('first'), world.receiver('second')];
  const request = { prefix: 'k', filter: '{"a b":1}', sink: sinkOf('first') };
  const { isNew, secret } = await world.run(feeds.put(null, 'f', request));
  assert.ok(isNew && secret?.startsWith('whsec_'));
  await world.delivered('f', await world.write('k1', { 'a b': 1 }));
  first.fail();
  const last = await world.write('k2', { 'a b': 1 });
  await world.becomes('f', 'retrying');
  for (const other of [{ prefix: '' }, { prev: true }, { initial: true }, { since: last }, { filter: '{"ab":1}' }]) {
    const message = new RegExp(`the request changes ${Object.keys(other)[0]}`);
    await assert.rejects(world.run(feeds.put(null, 'f', { ...request, ...other })), { code: 'feed_refused', message });
  }

  const newSecret = `whsec_${Buffer.alloc(32, 7).toString('base64')}`;
  const sink = { ...sinkOf('second'), secret: newSecret };
  const changed = await world.run(feeds.put(null, 'f', { ...request, filter: '{ "a b": 1 }', sink, maxBytes: 999 }));
  assert.deepEqual([changed.isNew, changed.secret, changed.status.run, changed.status.maxBytes], [false, null, 1, 999]);
  await world.delivered('f', last);
  assert.deepEqual(
    [first, second].map(({ handled }) => handled.map(({ key }) => key)),
    [['k1'], ['k2']],
  );
  const signing = second.attempts[0]!.spec as WebhookSpec;
  assert.deepEqual([signing.secret, signing.previous?.secret], [newSecret, secret]);

  const shown = JSON.stringify([changed, await world.run(feeds.list()), feeds.known, feeds.counters]);
  assert.doesNotMatch(shown, /whsec_/);
  assert.doesNotMatch(settingsOf(world.nodes[0]!.settings), /whsec_|hooks|feed/);
});

test('of requests at the same time one creates the feed, and each replay raises run by one', async (t) => {
  const world = await FeedWorld.start(t, { nodes: 3 });
  world.receiver('f');
  const all = world.nodes.map(({ feeds }) => feeds!);
  const puts = await world.run(
    Promise.all(all.map((feeds) => feeds.put(null, 'f', { prefix: '', sink: sinkOf('f') }))),
  );
  assert.equal(puts.filter(({ isNew, secret }) => isNew || secret !== null).length, 1);
  const replays = await world.run(Promise.all(all.map((feeds) => feeds.resume(null, 'f', { initial: true }))));
  assert.deepEqual(
    replays.map(({ run }) => run).sort((a, b) => a - b),
    [2, 3, 4],
  );
});

test('a cluster has 32 feeds at most, and without feeds it watches, holds and stores nothing', async (t) => {
  const world = await FeedWorld.start(t);
  const names = Array.from({ length: 32 }, (_, i) => `f${i}`);
  for (const name of names) await world.create(name);
  await assert.rejects(world.create('one-more'), { code: 'feed_refused', message: /at most 32 feeds/ });
  await world.create('f0', { maxBytes: 100 });
  const revision = await world.write('k', 1);
  for (const name of names) await world.delivered(name, revision);
  assert.deepEqual(
    names.flatMap((name) => world.receiver(name).values),
    Array(32).fill(1),
  );

  for (const name of names) await world.run(world.feeds.delete(null, name));
  const { watches, host } = world.nodes[0]!;
  const last = await world.write('k', 2);
  assert.ok((await world.compact())[0]! >= last);
  // The node renews its timeline once more behind the last deliveries.
  await world.runFor(3000);
  const before = [watches.feed.rounds, host.meta.appliedIndex];
  await world.runFor(3000);
  assert.deepEqual([watches.feed.rounds, host.meta.appliedIndex], before);
  assert.deepEqual([watches.count, watches.recent.bytes, world.feeds.counters], [0, 0, []]);
});
