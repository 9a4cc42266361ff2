import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { WatchedNode } from '../server/node/watched-node.ts';

const node = await WatchedNode.shared();
const DONE = { done: true, value: undefined };

test('a client is closed at the end of its block, after its pending calls', async (t) => {
  const cairn = node.client(t);
  let put: Promise<unknown>;
  {
    await using held = cairn;
    put = held.put('closing', 1);
  }
  await put;
  await assert.rejects(cairn.get('closing'), { name: 'UnavailableError' });
});

test('a lock without a function is held until its block ends, also by an error', async (t) => {
  const [cairn, rival] = [node.client(t), node.client(t)];
  let token = 0;
  await assert.rejects(async () => {
    await using lock = await cairn.lock('block');
    ({ token } = lock);
    assert.equal((await cairn.get(lock.key))!.revision, token);
    await assert.rejects(rival.lock('block', { waitSeconds: 0 }), { name: 'LockHeldError' });
    throw new Error('the work failed');
  }, /the work failed/);
  await using next = await rival.lock('block', { waitSeconds: 0 });
  assert.ok(next.token > token);
  await next.release();
  assert.equal(await cairn.get(next.key), null);
});

test('a function that is undefined takes no lock', async (t) => {
  const cairn = node.client(t);
  await assert.rejects(cairn.lock('mistake', {}, undefined as never), /work: expected a function/);
  await assert.rejects(cairn.lock('mistake', (() => 1) as never), /options: expected an object/);
  assert.equal(await cairn.leader('mistake'), null);
});

test('the end of a block ends a loop that waits', async (t) => {
  const cairn = node.client(t);
  const { signal } = new AbortController();
  await using _rival = await cairn.lock('office');
  const loops: [AsyncGenerator<unknown, void, undefined>, firstItems: number][] = [
    [cairn.watch({ prefix: 'quiet:', initial: true }), 1],
    [cairn.watchRaw({ prefix: 'quiet:', initial: true, signal }), 1],
    [cairn.watch({ prefix: 'quiet:' }), 0],
    [cairn.leaders('office', { signal }), 1],
    [cairn.elect('office', 'me', { signal }), 0],
  ];
  for (const [loop, firstItems] of loops) {
    let waiting: Promise<unknown>;
    {
      await using items = loop;
      for (let i = 0; i < firstItems; i++) await items.next();
      waiting = items.next();
      await cairn.ping();
    }
    assert.deepEqual([await waiting, await loop.next()], [DONE, DONE]);
  }
  assert.equal(getEventListeners(signal, 'abort').length, 0);
});

test("the caller's signal still ends a watch with its reason", async (t) => {
  const cairn = node.client(t);
  const [stop, reason] = [new AbortController(), new Error('enough')];
  const waiting = cairn.watch({ prefix: 'quiet:', signal: stop.signal }).next();
  stop.abort(reason);
  await assert.rejects(waiting, (error) => error === reason);
  await assert.rejects(cairn.watch({ prefix: 'quiet:', signal: stop.signal }).next(), (error) => error === reason);
});

test('a leader that resigns by leaving its loop sees no abort', async (t) => {
  let held: AbortSignal | undefined;
  for await (const { signal } of node.client(t).elect('resigning', 'me')) {
    held = signal;
    break;
  }
  assert.equal(held!.aborted, false);
});
