import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { AccessChange } from '../../../src/database/access/auth-config.ts';
import type { Identity } from '../../../src/database/access/identity.ts';
import type { Feed } from '../../../src/streams/feeds/definition.ts';
import { feedStatusOf, shownTo } from '../../../src/streams/feeds/status.ts';
import { FeedWorld, sinkOf } from './feed-world.ts';

const ROLE = { name: 'shop', allow: [{ prefix: 'shop/', rights: ['read'] }, { cluster: ['feeds'] }] } as const;

/** A cluster with the administrator root, and with ann and bob, who may read `shop/`. */
async function withUsers(t: TestContext) {
  const world = await FeedWorld.start(t);
  const { access } = world.nodes[0]!;
  const change = (each: AccessChange): Promise<unknown> => world.run(access.change('', each));
  await change({ what: 'administrator', name: 'root', password: 'x', isReset: false, key: access.newKey() });
  await change({ what: 'role', role: ROLE });
  for (const name of ['ann', 'bob']) await change({ what: 'user', name, roles: ['shop'] });
  const [root, ann, bob] = ['root', 'ann', 'bob'].map((name) => access.known.ofUser(name)) as [
    Identity,
    Identity,
    Identity,
  ];
  const create = (by: Identity, prefix: string): Promise<unknown> =>
    world.run(world.feeds.put(by, 'f', { prefix, sink: sinkOf('f') }));
  return { world, change, create, root, ann, bob, receiver: world.receiver('f') };
}

test('a feed needs read on its prefix, and only its user or an administrator changes it', async (t) => {
  const { world, create, root, ann, bob } = await withUsers(t);
  const { feeds } = world;
  await assert.rejects(create(ann, 'sho'), { code: 'forbidden', message: /is not allowed to read/ });
  await create(ann, 'shop/');
  const refused = { code: 'forbidden', message: /only user "ann" or an administrator may/ };
  await assert.rejects(create(bob, 'shop/'), refused);
  for (const call of ['pause', 'resume', 'delete'] as const)
    await assert.rejects(world.run<unknown>(feeds[call](bob, 'f')), refused);
  await world.run(feeds.pause(ann, 'f'));
  assert.equal((await world.run(feeds.resume(root, 'f'))).user, 'ann');
  await world.run(feeds.delete(root, 'f'));
});

async function revocation(t: TestContext, revoke: AccessChange): Promise<void> {
  const { world, change, create, root, ann, receiver } = await withUsers(t);
  await create(ann, 'shop/');
  receiver.fail();
  await world.write('shop/1', 1);
  await world.becomes('f', 'retrying');
  await change(revoke);
  receiver.mend();
  const last = await world.write('shop/1', 2);
  await world.runFor(3000);
  assert.deepEqual(receiver.values, [], 'it has read without the right');
  assert.match((await world.becomes('f', 'paused')).error!, /user "ann"/);
  await assert.rejects(world.run(world.feeds.resume(root, 'f')), { code: 'feed_refused', message: /cannot read/ });
  await change({ what: 'user', name: 'ann', roles: ['shop'] });
  await world.run(world.feeds.resume(ann, 'f'));
  await world.delivered('f', last);
  assert.deepEqual(receiver.values, [1, 2]);
}

test('Rule feeds-read-as-their-user: a feed pauses when its user loses read, also with a batch in hand', (t) =>
  revocation(t, { what: 'user', name: 'ann', roles: [] }));

test('a feed pauses when its user is gone', (t) => revocation(t, { what: 'no-user', name: 'ann' }));

test('a feed without a user pauses when authentication is turned on, until an administrator takes it', async (t) => {
  const { world, change, root, ann } = await withUsers(t);
  await world.create('f');
  await change({ what: 'enabled', isEnabled: true });
  assert.match((await world.becomes('f', 'paused')).error!, /has no user/);
  await assert.rejects(world.run(world.feeds.resume(ann, 'f')), { code: 'forbidden' });
  await world.run(world.feeds.resume(root, 'f'));
  await world.runFor(2000);
  const { state, user } = await world.run(world.feeds.get('f'));
  assert.deepEqual([state, user], ['running', 'root']);
});

test('only a reader of the prefix sees the keys of a failed batch, and another user may not skip it', async (t) => {
  const { world, create, root, ann, receiver } = await withUsers(t);
  await create(root, '');
  receiver.fail();
  await world.write('private', 1);
  const status = await world.becomes('f', 'retrying');
  assert.deepEqual(shownTo(root, status).failedBatch!.keys, ['private']);
  assert.doesNotMatch(JSON.stringify(shownTo(ann, status)), /private/);
  await assert.rejects(world.run(world.feeds.skip(ann, 'f', status.failedBatch!.id)), { code: 'forbidden' });
});

test("a stored error does not show the webhook's path", () => {
  const halt = { state: 'paused', error: 'https://hooks.example/unshown: the webhook responded with status 410' };
  const feed = { name: 'f', run: 1, prefix: '', filter: null, sink: sinkOf('unshown'), halt, from: 1 };
  const { error } = feedStatusOf(feed as unknown as Feed, [], null, 1);
  assert.equal(error, 'https://hooks.example/(hidden): the webhook responded with status 410');
});
