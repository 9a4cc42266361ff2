import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { FeedWorld, type Receiver } from './feed-world.ts';

async function longPause(t: TestContext, nodes: number): Promise<void> {
  const world = await FeedWorld.start(t, { nodes });
  const [paused] = [await world.create('paused'), await world.create('running')];
  const { revision } = await world.run(world.feeds.pause(null, 'paused'));
  const last = await world.write('k', 1, 2, 3);
  assert.ok(
    (await world.compact()).every((floor) => floor <= revision),
    'the history is gone',
  );
  assert.deepEqual(paused.values, []);
  await world.run(world.feeds.resume(null, 'paused'));
  await world.delivered('paused', last);
  assert.deepEqual(paused.values, [1, 2, 3]);
  await world.write('k', 4);
  assert.ok((await world.compact()).every((floor) => floor > last));
}

test('Rule consumers-keep-their-history: every node holds the history of a paused feed, until it is delivered', (t) =>
  longPause(t, 3));

test('a feed that is far behind is warned of, then lost, and a resume needs a new begin', async (t) => {
  const world = await FeedWorld.start(t, { tuning: { warnMs: 3000, historyMs: 5000 } });
  const warn = t.mock.method(SILENT_LOGGER, 'warn');
  const [paused, down] = [await world.create('paused'), await world.create('down')];
  down.fail();
  const { revision } = await world.run(world.feeds.pause(null, 'paused'));
  await world.write('k', 1, 2);
  await world.runFor(4500);
  const warnings = warn.mock.calls.filter(({ arguments: [, text] }) => String(text).includes('far behind'));
  assert.deepEqual(warnings.map(({ arguments: [fields] }) => (fields as { feed: string }).feed).sort(), [
    'down',
    'paused',
  ]);
  await world.compact();
  await world.becomes('down', 'lost');
  assert.match((await world.becomes('paused', 'lost')).error!, /cairn feed resume paused --initial/);
  assert.equal((await world.run(world.feeds.pause(null, 'paused'))).state, 'lost');
  for (const start of [{}, { since: revision }]) {
    await assert.rejects(world.run(world.feeds.resume(null, 'paused', start)), { code: 'history_gone' });
  }
  await world.run(world.feeds.resume(null, 'paused', { initial: true }));
  await world.delivered('paused', await world.write('k', 3));
  assert.deepEqual([paused.values, paused.batches[0]!.run], [[2, 3], 2]);
});

test('a feed whose history a full disk has taken is lost when it reads', async (t) => {
  const world = await FeedWorld.start(t, { nodes: 2, tuning: { minReserves: Infinity } });
  const receiver = await world.create('f');
  await world.run(world.feeds.pause(null, 'f'));
  await world.runFor(600);
  await world.write('k', 1, 2);
  await world.compact();
  await world.run(world.feeds.resume(null, 'f'));
  await world.becomes('f', 'lost');
  assert.deepEqual(receiver.attempts, []);
});

async function afterLongShutdown(t: TestContext): Promise<{ world: FeedWorld; receiver: Receiver; last: number }> {
  const historyMs = 600_000;
  const world = await FeedWorld.start(t, { tuning: { historyMs } });
  const receiver = await world.create('f');
  receiver.fail();
  const last = await world.write('k', 1, 2);
  const { cluster } = world.staged;
  const host = world.leader;
  cluster.kill(host, 'power-loss');
  await world.runFor(2 * historyMs);
  await world.run(cluster.start(host));
  await world.compact();
  return { world, receiver, last };
}

test('a feed goes on after its cluster was shut down for longer than the limit of the hold', async (t) => {
  const { world, receiver, last } = await afterLongShutdown(t);
  receiver.mend();
  await world.delivered('f', last);
  await world.delivered('f', await world.write('k', 3));
  assert.deepEqual(receiver.values, [1, 2, 3]);
});

test('a start keeps the history of a feed beyond the limit only for a short time', async (t) => {
  const { world } = await afterLongShutdown(t);
  await world.runFor(6000);
  await world.compact();
  await world.becomes('f', 'lost');
});
