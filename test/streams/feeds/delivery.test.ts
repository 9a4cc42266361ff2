import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { isoTime, revisionToMs } from '../../../src/base/times.ts';
import { put, putOperation, remove, write } from '../../../sim/writing.ts';
import { FeedWorld } from './feed-world.ts';

test('a batch has the changes of the prefix as a watch shows them', async (t) => {
  const world = await FeedWorld.start(t);
  const { service } = world.nodes[0]!;
  const full = await world.create('full', { prefix: 'a/', prev: true });
  const keys = await world.create('keys', { prefix: 'a/', keysOnly: true });
  const first = await world.write('a/1', { n: 1 });
  await world.write('b/1', 'other');
  const raw = await world.run(put(service, 'a/1', 'hi', { contentType: 'text/plain' }));
  const gone = await world.run(remove(service, 'a/1'));
  await world.delivered('full', gone.revision);
  await world.delivered('keys', gone.revision);
  const text = { valueBase64: 'aGk=', contentType: 'text/plain' };
  assert.deepEqual(full.handled, [
    { type: 'put', key: 'a/1', value: { n: 1 }, revision: first },
    { type: 'put', key: 'a/1', ...text, revision: raw.revision, previous: { n: 1 } },
    { type: 'delete', key: 'a/1', revision: gone.revision, previous: text },
  ]);
  assert.deepEqual(
    keys.handled,
    full.handled.map(({ type, key, revision }) => ({ type, key, revision })),
  );
  const { type, timestamp, data } = JSON.parse(full.attempts.at(-1)!.body) as Record<string, object>;
  assert.deepEqual([type, timestamp], ['cairn.changes', isoTime(revisionToMs(gone.revision))]);
  const { feedId, after } = full.batches.at(-1)!;
  assert.deepEqual(
    { ...data, changes: [] },
    { feed: 'full', feedId, run: 1, after, revision: gone.revision, changes: [] },
  );
  const { batches, changes, bytes, failures } = world.feeds.counters[0]!;
  const sentBytes = full.attempts.reduce((sum, { body }) => sum + body.length, 0);
  assert.deepEqual([batches, changes, bytes, failures], [full.batches.length, 3, sentBytes, 0]);
  await world.runFor(2000);
  assert.equal((await world.run(world.feeds.get('full'))).lagSeconds, 0);
});

test('a filter gives the first state, put, leave and expire of the values that match', async (t) => {
  const world = await FeedWorld.start(t);
  await world.write('old', { open: true });
  await world.write('closed', { open: false });
  const receiver = await world.create('f', { filter: '{"open":true}', initial: true });
  await world.write('closed', { open: false });
  await world.write('old', { open: false });
  await world.run(put(world.nodes[0]!.service, 'brief', '{"open":true}', { ttlSeconds: 1 }));
  await world.staged.until('the key has expired', () => receiver.handled.length === 4);
  assert.deepEqual(
    receiver.handled.map(({ type, key }) => `${type} ${key}`),
    ['state old', 'leave old', 'put brief', 'expire brief'],
  );
});

test('a transaction is one batch whatever maxBytes is, and an empty first state says that it is complete', async (t) => {
  const world = await FeedWorld.start(t);
  const receiver = await world.create('f', { maxBytes: 1, initial: true });
  const keys = [...world.staged.keysOf(0, 2), ...world.staged.keysOf(1, 2)];
  const success = keys.map((key) => putOperation(2, key, '1'));
  await world.run(write(world.nodes[0]!.service, { kind: 'txn', compares: [], success, failure: [] }));
  await world.delivered('f', await world.write('last', 1, 2));
  assert.deepEqual(
    receiver.batches.map(({ changes }) => changes.length),
    [0, 4, 1, 1],
  );
  assert.ok(receiver.batches[0]!.revision > 0);
});

async function outage(t: TestContext): Promise<void> {
  const world = await FeedWorld.start(t, { tuning: { firstRetryMs: 100, lastRetryMs: 800 } });
  const [down, up] = [await world.create('down'), await world.create('up')];
  down.fail();
  await world.delivered('up', await world.write('k', 1, 2));
  await world.staged.until('six attempts have failed', () => down.attempts.length === 6);
  const last = await world.write('k', 3, 4);
  await world.delivered('up', last);
  await world.compact();
  const status = await world.run(world.feeds.get('down'));
  const attempts = [...down.attempts];
  const watches = world.nodes[0]!.watches.count;
  down.mend();
  await world.delivered('down', last);
  assert.deepEqual([down.values, up.values], Array(2).fill([1, 2, 3, 4]), 'changes are missing');

  assert.deepEqual([status.state, status.error, watches], ['retrying', 'the receiver has failed', 1]);
  assert.ok(status.lagSeconds > 2);
  assert.equal(new Set(attempts.map(({ body }) => body)).size, 1);
  for (let i = 1; i < attempts.length; i++) {
    const [pauseMs, longestMs] = [attempts[i]!.atMs - attempts[i - 1]!.atMs, Math.min(800, 100 * 2 ** i)];
    assert.ok(pauseMs >= longestMs / 2 && pauseMs <= longestMs + 20, `pause ${i} is ${pauseMs} ms`);
  }
  assert.equal((await world.run(world.feeds.get('down'))).state, 'running');
}

test('Rule feeds-skip-nothing: a sink that is down gets the same batch ever later, then all, and delays no other', (t) =>
  outage(t));

test('Retry-After delays the next attempt, and 410 pauses the feed at the batch that was refused', async (t) => {
  const world = await FeedWorld.start(t);
  const receiver = await world.create('f');
  receiver.fail({ retryAfterMs: 3000 });
  const revision = await world.write('k', 1);
  await world.becomes('f', 'retrying');
  receiver.fail({ isGone: true });
  assert.equal((await world.becomes('f', 'paused')).error, 'the receiver has failed');
  const [first, second, ...more] = receiver.attempts;
  assert.ok(second!.atMs - first!.atMs >= 3000 && more.length === 0);
  receiver.mend();
  await world.run(world.feeds.resume(null, 'f'));
  await world.delivered('f', revision);
  assert.deepEqual(receiver.values, [1]);
});

test('files have the lines of a backup, and their names leave no gap over a quiet time and a restart', async (t) => {
  const world = await FeedWorld.start(t, { tuning: { fileMs: 2000 } });
  const sink = { type: 'files', address: '/lake' };
  const { status } = await world.run(world.feeds.put(null, 'f', { prefix: '', sink }));
  const a = await world.write('k', 'a');
  await world.delivered('f', a);
  const b = await world.write('k', 'b');
  await world.runFor(1000);
  const c = await world.write('k', 'c');
  await world.runFor(4000);
  await world.restart(world.leader);
  const { revision: gone } = await world.run(remove(world.nodes[0]!.service, 'k'));
  await world.delivered('f', gone);
  const files = [...world.files].filter(([name]) => name.includes('changes/'));
  const line = (value: string, revision: number): string => `${JSON.stringify({ key: 'k', value, revision })}\n`;
  assert.deepEqual(
    files.map(([name, text]) => [Number(/-(\d+)/.exec(name)![1]), text]),
    [
      [a, line('a', a)],
      [c, line('b', b) + line('c', c)],
      [gone, `{"delete":"k","revision":${gone}}\n`],
    ],
  );
  const [first, ...others] = files.map(([name]) => Number(/(\d+)-/.exec(name)![1]));
  assert.ok(first! <= status.revision);
  assert.deepEqual([others, status.maxBytes], [[a, c], 4 << 20]);
});

test('a replay and a feed that is created again send the same change with other bytes, and so with another id', async (t) => {
  const world = await FeedWorld.start(t);
  const since = await world.write('k', 1);
  const last = await world.write('k', 2);
  for (let created = 0; created < 2; created++) {
    await world.create('f', { since });
    await world.delivered('f', last);
    await world.run(world.feeds.resume(null, 'f', { since }));
    await world.delivered('f', last);
    await world.run(world.feeds.delete(null, 'f'));
  }
  assert.equal(new Set(world.receiver('f').attempts.map(({ body }) => body)).size, 4);
});
