// Each test reads the error of a feed, and does what that error says.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { Matcher } from '../../../src/encoding/json/filter/matcher.ts';
import { FeedWorld } from './feed-world.ts';

const FILES = { type: 'files', address: '/lake' };

test('a resume since a revision that is too large skips only that revision', async (t) => {
  const world = await FeedWorld.start(t, { tuning: { maxRevisionBytes: 1000 } });
  const since = await world.write('k', 0);
  const last = await world.write('k', 1, 'x'.repeat(2000), 2);
  const receiver = await world.create('f', { since });
  const [, large] = /to skip them, resume the feed with --since (\d+)/.exec(
    (await world.becomes('f', 'paused')).error!,
  )!;
  await world.run(world.feeds.resume(null, 'f', { since: Number(large) }));
  await world.delivered('f', last);
  assert.deepEqual(receiver.values, [1, 2]);
});

test('the remedy for a value that is too slow for the filter brings the keys that changed just before it', async (t) => {
  const world = await FeedWorld.start(t);
  t.mock.method(Matcher.prototype, 'matches', (_: Uint8Array, start: number, end: number) => {
    if (end - start > 100) throw new CairnError('query_too_slow', 'too many steps');
    return true;
  });
  const since = await world.write('a', 0);
  await world.write('a', 1);
  await world.write('b', 'x'.repeat(200));
  const receiver = await world.create('f', { since, filter: '{"":{"$gt":0}}' });
  assert.match((await world.becomes('f', 'paused')).error!, /change or delete that value.*resume f --initial/);
  const last = await world.write('b', 2);
  await world.run(world.feeds.resume(null, 'f', { initial: true }));
  await world.delivered('f', last);
  assert.deepEqual(receiver.values.slice(-2), [1, 2]);
});

test('a lost feed of files is told to resume since now, because files take no first state', async (t) => {
  const world = await FeedWorld.start(t, { tuning: { historyMs: 1000 } });
  await world.create('f', { sink: FILES });
  await world.run(world.feeds.pause(null, 'f'));
  await world.write('k', 1, 2);
  await world.compact();
  assert.match((await world.becomes('f', 'lost')).error!, /resume f --since now.*cairn export/);
  await world.run(world.feeds.resume(null, 'f', { since: await world.write('k', 3) }));
  await world.delivered('f', await world.write('k', 4));
});

test('a feed whose marker file is gone delivers after an update to the same address', async (t) => {
  const world = await FeedWorld.start(t);
  await world.create('f', { sink: FILES });
  world.files.clear();
  const last = await world.write('k', 1);
  assert.match((await world.becomes('f', 'retrying')).error!, /cairn feed update f --to \/lake/);
  await world.create('f', { sink: FILES });
  await world.delivered('f', last);
});
