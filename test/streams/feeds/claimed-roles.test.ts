import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { AccessChange } from '../../../src/database/access/auth-config.ts';
import { Authenticator } from '../../../src/database/access/authenticator.ts';
import { Identity } from '../../../src/database/access/identity.ts';
import { FeedWorld, sinkOf } from './feed-world.ts';

const ISSUER = 'https://login.example';
const ANN = `${ISSUER}#ann`;
const REVOKE: AccessChange = { what: 'no-token', id: 'first', nowMs: 0, expiresAtMs: Number.MAX_SAFE_INTEGER };
const READER: AccessChange = { what: 'role', role: { name: 'reader', allow: [{ prefix: '', rights: ['read'] }] } };

/** Ann has created a feed with the role that her token `first` claims. With `storedRoles` she is a stored user too. */
async function withFeed(t: TestContext, storedRoles?: string[]) {
  const world = await FeedWorld.start(t);
  const { access } = world.nodes[0]!;
  const issuer = { isTrusted: true };
  t.mock.method(access.known, 'takesClaimsOf', () => issuer.isTrusted);
  const change = (each: AccessChange): Promise<unknown> => world.run(access.change('', each));
  await change({ what: 'administrator', name: 'root', password: 'x', isReset: false, key: access.newKey() });
  await change(READER);
  if (storedRoles) await change({ what: 'user', name: ANN, roles: storedRoles });
  const ann = (tokenId: string): Identity => {
    const identity = new Identity(access.known, ANN, { tokenId, expiresAtMs: Infinity, roles: ['reader'] });
    assert.equal(identity.refusal(), null);
    return identity;
  };
  const receiver = world.receiver('f');
  await world.run(world.feeds.put(ann('first'), 'f', { prefix: '', sink: sinkOf('f') }));
  await world.delivered('f', await world.write('k', 1));
  return { world, change, issuer, ann, root: access.known.ofUser('root'), receiver };
}

type Withdraw = (scene: Awaited<ReturnType<typeof withFeed>>) => unknown;
const WITHDRAWALS: readonly (readonly [string, Withdraw, RegExp, storedRoles?: string[]])[] = [
  ['its token is revoked', ({ change }) => change(REVOKE), /the token was revoked/],
  ['its stored user is gone', ({ change }) => change({ what: 'no-user', name: ANN }), /was deleted/, []],
  ['a user who was never stored is deleted', ({ world }) => world.run(world.feeds.pauseOfDeletedUser(ANN)), /deleted/],
  ['its role is deleted', ({ change }) => change({ what: 'no-role', name: 'reader' }), /none of its roles/],
  ['its issuer is removed', ({ issuer }) => (issuer.isTrusted = false), /--jwt-roles-claim/],
];

for (const [when, withdraw, reason, storedRoles] of WITHDRAWALS) {
  test(`Rule feeds-read-as-their-user: a feed with a claimed role pauses when ${when}`, async (t) => {
    const scene = await withFeed(t, storedRoles);
    const { world, change, issuer, ann, root, receiver } = scene;
    await withdraw(scene);
    const last = await world.write('k', 2);
    assert.match((await world.becomes('f', 'paused')).error!, reason);
    await assert.rejects(world.run(world.feeds.resume(root, 'f')), { code: 'feed_refused' });
    assert.deepEqual(receiver.values, [1]);
    issuer.isTrusted = true;
    await change(READER);
    await world.run(world.feeds.resume(ann('second'), 'f'));
    await world.delivered('f', last);
  });
}

test('a feed whose stored roles suffice outlives its token, but not a user who is deleted and created again', async (t) => {
  const { world, change, receiver } = await withFeed(t, ['reader']);
  await change(REVOKE);
  await world.delivered('f', await world.write('k', 2));
  await change({ what: 'no-user', name: ANN });
  await world.run(world.feeds.pauseOfDeletedUser(ANN));
  await change({ what: 'user', name: ANN, roles: ['reader'] });
  await world.write('k', 3);
  await world.runFor(2000);
  assert.deepEqual(receiver.values, [1, 2]);
});

test('the feed that replaces one whose user may not read misses nothing', async (t) => {
  const { world, change, root } = await withFeed(t);
  await change(REVOKE);
  const last = await world.write('k', 2, 3);
  await world.compact();
  const refusal = await world.run(world.feeds.resume(root, 'f').then(() => '', String));
  const since = Number(/create another feed with since (\d+) and then delete/.exec(refusal)![1]);
  const receiver = await world.create('next', { since });
  await world.run(world.feeds.delete(root, 'f'));
  await world.delivered('next', last);
  assert.deepEqual(receiver.values, [2, 3]);
});

test('a node takes claims only from its own issuer, and only with --jwt-roles-claim', () => {
  const clock = { wallMs: () => 0, monotonicMs: () => 0 };
  const options = { clusterId: 'c', clock, isForced: false, maxAgeMs: 1, isBehind: false };
  const plain = { issuer: ISSUER, audience: 'cairn', keys: () => [] };
  const claiming = { ...plain, rolesClaim: 'roles' };
  const issuers = [claiming, { ...claiming, issuer: 'https://login' }, plain, null];
  assert.deepEqual(
    issuers.map((foreign) => new Authenticator({ ...options, foreign }).takesClaimsOf(ANN)),
    [true, false, false, false],
  );
});
