import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { withReports } from '../../../src/streams/feeds/checkpoints.ts';
import type { Feed } from '../../../src/streams/feeds/definition.ts';
import { SinkError } from '../../../src/ports/sink.ts';
import { FeedWorld } from './feed-world.ts';

/** The owner dies while the sink fails: first amid the state, then amid the changes. */
async function takeovers(t: TestContext, nodes: number): Promise<void> {
  const world = await FeedWorld.start(t, { nodes });
  for (const key of ['a', 'b', 'c', 'd']) await world.write(key, key);
  const receiver = world.receiver('f');
  let limit = 2;
  receiver.answer = () => (receiver.batches.length < limit ? null : new SinkError('the receiver is full'));
  await world.create('f', { initial: true, maxBytes: 1 });
  const last = await world.write('d', 1, 2, 3);
  for (const next of [5, Infinity]) {
    await world.runFor(600);
    await world.restart(world.leader, () => (limit = next));
  }
  await world.delivered('f', last);
  assert.deepEqual(receiver.values, ['a', 'b', 'c', 'd', 1, 2, 3], 'changes are missing');
  assert.deepEqual(
    receiver.batches.slice(0, 4).map(({ revision }) => revision > 0),
    [false, false, false, true],
  );
}

test('Rule feeds-skip-nothing: the next owner goes on at the first key or change that was not confirmed', (t) =>
  takeovers(t, 3));

async function replays(t: TestContext): Promise<void> {
  const world = await FeedWorld.start(t);
  await world.create('holder');
  const { revision: since } = await world.run(world.feeds.pause(null, 'holder'));
  const receiver = await world.create('f');
  await world.delivered('f', await world.write('k', 1, 2));
  await world.runFor(1500);
  assert.equal((await world.run(world.feeds.resume(null, 'f', { since }))).run, 2);
  await world.runFor(1500);
  assert.deepEqual(receiver.values, [1, 2, 1, 2], 'a replay is missing');

  const { feeds } = world;
  await world.run(feeds.delete(null, 'f'));
  receiver.batches.length = 0;
  await world.create('f', { since });
  await world.runFor(1500);
  assert.deepEqual(
    receiver.batches.flatMap(({ run, changes }) => changes.map(({ value }) => [run, value])),
    [
      [1, 1],
      [1, 2],
    ],
  );
}

test('Rule feeds-are-fenced: a checkpoint counts neither for a replay nor for a new feed of the name', (t) =>
  replays(t));

test('Rule feeds-are-fenced: a former owner neither lowers nor drops a checkpoint', () => {
  const feed = { name: 'f', id: 'x', run: 2, from: 10, initial: false } as Feed;
  const at = (run: number, revision: number) =>
    ({ name: 'f', id: 'x', run, position: { revision, batchRevision: 10, stateFrom: null }, error: null }) as const;
  const stored = { epoch: 9, definitionsEpoch: 5, feeds: [at(2, 20)] };
  const definitions = { epoch: 5, feeds: [feed] };
  assert.equal(withReports(stored, definitions, [{ ...at(2, 15), error: 'old' }]), null);
  assert.equal(withReports(stored, definitions, [at(1, 99)]), null);
  assert.equal(withReports(stored, { epoch: 4, feeds: [{ ...feed, run: 1 }] }, [at(1, 99)]), null);
  assert.deepEqual(withReports(stored, definitions, [at(2, 21)])?.feeds, [at(2, 21)]);
});

/** The owner gets 410 and wants to pause the feed, but a user's resume is stored first. */
async function lateHalt(t: TestContext): Promise<void> {
  const world = await FeedWorld.start(t);
  const receiver = await world.create('f');
  const definitions = world.nodes[0]!.settings.all.find(({ definition }) => definition.name === 'feeds')!;
  const update = definitions.update.bind(definitions);
  const halt = t.mock.method(definitions, 'update', async (next: Parameters<typeof update>[0]) => {
    halt.mock.restore();
    receiver.mend();
    await world.feeds.resume(null, 'f');
    await update(next);
  });
  receiver.fail({ isGone: true });
  await world.write('k', 1);
  await world.runFor(3000);
  assert.equal(halt.mock.callCount(), 1);
  assert.equal((await world.run(world.feeds.get('f'))).state, 'running', 'the resume is undone');
  assert.deepEqual(receiver.values, [1]);
}

test('Rule feeds-are-fenced: a halt that comes late undoes no resume', (t) => lateHalt(t));

test('the job moves to the node that may reach the sink, and every node tells the status', async (t) => {
  const world = await FeedWorld.start(t, { nodes: 3 });
  const receiver = await world.create('f');
  const able = world.staged.cluster.hosts.find((host) => host !== world.leader)!;
  world.isAllowed = (node) => node === able.name;
  const revision = await world.write('k', 1);
  await world.delivered('f', revision);
  assert.deepEqual(receiver.values, [1]);
  for (const { feeds } of world.nodes) {
    const status = await world.run(feeds!.get('f'));
    assert.deepEqual([status.node, status.state, status.revision >= revision], [able.name, 'running', true]);
  }
  world.staged.cutOff(able);
  assert.equal((await world.run(world.feeds.list()))[0]!.node, null);
});
