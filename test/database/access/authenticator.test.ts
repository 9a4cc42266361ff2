import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import type { AuthConfig } from '../../../src/database/access/auth-config.ts';
import type { Identity } from '../../../src/database/access/identity.ts';
import { memoryAccess, peopledAccess } from './memory-access.ts';
import { AUDIENCE, FOREIGN_KEYS, foreignToken, ISSUER } from './strange-tokens.ts';

const key = (text: string): Uint8Array => Buffer.from(text);

test('rights are joined from all roles, and prefixes that are neighbours count as one range', () => {
  const access = peopledAccess();
  access.apply({
    what: 'role',
    role: {
      name: 'more',
      allow: [
        { prefix: 'a', rights: ['read'] },
        { prefix: 'b', rights: ['read', 'write'] },
        { key: 'config', rights: ['write'] },
      ],
    },
  });
  access.apply({ what: 'user', name: 'ann', roles: ['clerk', 'more'] });
  const ann = access.known.identify(access.tokenOf('ann'));
  assert.equal(ann.keyRefusal('read', key('orders/7')), null);
  assert.equal(ann.keyRefusal('write', key('config')), null);
  assert.equal(ann.rangeRefusal('read', { startKey: key('a1'), endKey: key('b9') }), null);
  for (const name of ['orders', 'orders0', 'config', '']) {
    const refusal = ann.keyRefusal('read', key(name));
    assert.deepEqual([refusal?.code, refusal?.extra], ['forbidden', { user: 'ann', right: 'read' }], name);
  }
  assert.equal(ann.keyRefusal('write', key('config2'))?.code, 'forbidden');
  for (const [start, end, words] of [
    ['', null, 'all keys:'],
    ['a', null, 'all keys from "a" on:'],
    ['users/', 'users0', 'all keys with the prefix "users/":'],
    ['x', 'z', 'all keys from "x" to "z":'],
  ] as const) {
    const refusal = ann.rangeRefusal('read', { startKey: key(start), endKey: end === null ? null : key(end) });
    assert.equal(refusal?.code, 'forbidden');
    assert.ok(refusal.message.startsWith(`user "ann" is not allowed to read ${words}`), refusal.message);
  }
  assert.equal(ann.clusterRefusal('metrics')?.code, 'forbidden');
});

test('an identity follows every change: rights, password, revoked tokens, a new key, the end of its user', () => {
  const access = peopledAccess();
  const ann = access.known.identify(access.tokenOf('ann'));
  const other = access.known.identify(access.tokenOf('ann'));
  const read = (): string | undefined => ann.keyRefusal('read', key('orders/1'))?.code;
  access.apply({ what: 'user', name: 'ann', roles: [] });
  assert.equal(read(), 'forbidden');
  access.apply({ what: 'user', name: 'ann', roles: ['clerk'] });
  assert.equal(read(), undefined);
  const { tokenId } = ann.proof;
  access.apply({ what: 'no-token', id: tokenId, nowMs: access.now, expiresAtMs: access.now + 1000 });
  assert.equal(read(), 'unauthenticated');
  assert.equal(other.refusal(), null);
  access.apply({ what: 'user', name: 'ann', password: 'new' });
  assert.equal(other.refusal()?.code, 'unauthenticated');
  const again = access.known.identify(access.tokenOf('ann'));
  access.apply({ what: 'key', key: access.access.newKey(), isOnly: false });
  assert.equal(again.refusal(), null);
  access.apply({ what: 'key', key: access.access.newKey(), isOnly: true });
  assert.equal(again.refusal()?.code, 'unauthenticated');
  const last = access.known.identify(access.tokenOf('ann'));
  access.apply({ what: 'no-user', name: 'ann' });
  assert.equal(last.refusal()?.code, 'unauthenticated');
});

/** Why a login is refused after its user was deleted and another person got the name, or undefined. */
function refusalOfFormerUser(): string | undefined {
  const access = peopledAccess();
  const token = access.tokenOf('ann');
  access.apply({ what: 'no-user', name: 'ann' });
  access.apply({ what: 'user', name: 'ann', password: 'of another person', roles: ['clerk'] });
  return access.known.identify(token).keyRefusal('read', key('orders/1'))?.code;
}

test('a login stays ended when its user was deleted and there is a new user with that name', () => {
  assert.equal(refusalOfFormerUser(), 'unauthenticated');
});

test('a token ends at its time, and a watch that was opened with it too', () => {
  const access = peopledAccess();
  const { known } = access;
  const ann = known.identify(access.tokenOf('ann'));
  let ended: CairnError | null = null;
  const watch = {
    get isClosed() {
      return ended !== null;
    },
    end: (error: CairnError) => void (ended = error),
  };
  ann.follow({ watch, refusal: () => ann.refusal() });
  access.now += 3_599_000;
  known.tick();
  assert.equal(ended, null);
  access.now += 1000;
  known.tick();
  assert.equal((ended as CairnError | null)?.code, 'unauthenticated');
});

test('a node that can not hear of changes refuses requests after --auth-max-age, and serves them again later', () => {
  const access = peopledAccess({ maxAgeMs: 60_000 });
  const { known } = access;
  const ann = known.identify(access.tokenOf('ann'));
  known.confirmed(access.now);
  access.now += 60_000;
  known.tick();
  assert.equal(ann.refusal(), null);
  access.now += 1000;
  known.tick();
  assert.equal(ann.refusal()?.code, 'unavailable');
  assert.equal(known.problem?.code, 'unavailable');
  known.confirmed(access.now);
  assert.equal(ann.refusal(), null);
  assert.equal(known.problem, null);
});

test('the last administrator stays, a role in use stays, and nobody makes users before there is one', () => {
  const access = memoryAccess();
  const refused = (change: Parameters<typeof access.apply>[0]): void =>
    assert.throws(
      () => access.apply(change),
      (error: unknown) => error instanceof CairnError && error.code === 'access_refused',
    );
  refused({ what: 'user', name: 'eve', password: 'x', roles: [] });
  refused({ what: 'enabled', isEnabled: true });
  const peopled = peopledAccess();
  Object.assign(access, { apply: peopled.apply });
  refused({ what: 'no-user', name: 'root' });
  refused({ what: 'user', name: 'root', roles: [] });
  refused({ what: 'role', role: { name: 'admin', allow: [] } });
  refused({ what: 'no-role', name: 'clerk' });
  const key = peopled.access.newKey();
  refused({ what: 'administrator', name: 'eve', password: 'x', isReset: false, key });
  assert.ok(peopled.apply({ what: 'administrator', name: 'eve', password: 'x', isReset: true, key }) !== null);
});

test('a certificate ends on a connection that is open', () => {
  const access = peopledAccess();
  const identity = access.known.ofCertificate('ann', access.now + 1000);
  assert.equal(identity.refusal(), null);
  access.now += 1000;
  access.known.tick();
  assert.equal(identity.refusal()?.code, 'unauthenticated');
});

test('what is stored keeps a year of tokens valid, and forgets what has expired', () => {
  const access = peopledAccess();
  const day = 24 * 3_600_000;
  const token = (): Parameters<typeof access.apply>[0] => ({
    what: 'token',
    token: { id: `t-${access.now}`, user: 'ann', note: '', createdAtMs: access.now, expiresAtMs: access.now + day },
  });
  access.apply(token());
  for (let i = 0; i < 10; i++) {
    access.now += 90 * day;
    access.apply({ what: 'key', key: access.access.newKey(), isOnly: false });
  }
  const set = access.apply(token())!;
  assert.equal(set.tokens.length, 1);
  assert.ok(set.keys.length >= 5 && set.keys.length <= 7, String(set.keys.length));
});

test('a clock that was ahead for a moment ends no token', () => {
  const access = peopledAccess();
  const ann = access.known.identify(access.tokenOf('ann'));
  access.now += 24 * 3_600_000;
  access.known.tick();
  assert.equal(ann.refusal()?.code, 'unauthenticated');
  access.now -= 24 * 3_600_000;
  access.known.tick();
  assert.equal(ann.refusal(), null);
});

test('a node whose clock is a day ahead ends no token of others, and no revocation', () => {
  const access = peopledAccess();
  const day = 24 * 3_600_000;
  const expiresAtMs = access.now + day / 2;
  const token = (id: string, createdAtMs: number): Parameters<typeof access.apply>[0] => ({
    what: 'token',
    token: { id, user: 'ann', note: '', createdAtMs, expiresAtMs },
  });
  access.apply(token('t-1', access.now));
  access.apply({ what: 'no-token', id: 'l-1', nowMs: access.now, expiresAtMs });
  access.apply(token('t-2', access.now + day));
  const { tokens, revoked } = access.apply({ what: 'no-token', id: 'l-2', nowMs: access.now + day, expiresAtMs })!;
  assert.deepEqual(
    [tokens, revoked].flat().map(({ id }) => id),
    ['t-1', 't-2', 'l-1', 'l-2'],
  );
});

test('a user who revokes many logins leaves room for others, and no revoked login counts again', () => {
  const access = peopledAccess();
  const expiresAtMs = access.now + 3_600_000;
  const revoke = (login: Identity): AuthConfig => {
    const own = { id: login.proof.tokenId, user: login.user };
    return access.apply({ what: 'no-token', nowMs: access.now, expiresAtMs, ...own })!;
  };
  const logins = Array.from({ length: 251 }, () => access.known.identify(access.tokenOf('ann')));
  const root = access.known.identify(access.tokenOf('root'));
  revoke(root);
  const lengths = logins.map((login) => revoke(login).revoked.length);
  assert.deepEqual([Math.max(...lengths), lengths.at(-1)], [251, 1]);
  for (const login of [root, ...logins]) assert.equal(login.refusal()?.code, 'unauthenticated');
  assert.equal(access.known.identify(access.tokenOf('ann')).refusal(), null);
});

test('a token of another issuer ends with the key that has signed it', () => {
  let keys = FOREIGN_KEYS;
  const access = peopledAccess({ foreign: { issuer: ISSUER, audience: AUDIENCE, keys: () => keys } });
  access.apply({ what: 'user', name: `${ISSUER}#zoe`, roles: ['clerk'] });
  const zoe = access.known.identify(foreignToken(access, 'zoe', 'RS256'));
  access.known.tick();
  assert.equal(zoe.refusal(), null);
  keys = FOREIGN_KEYS.filter(({ algorithm }) => algorithm !== 'RS256');
  access.known.tick();
  assert.equal(zoe.refusal()?.code, 'unauthenticated');
});

test('a stranger who guesses passwords does not keep out a user where that user has logged in before', async () => {
  const access = peopledAccess();
  const login = (password: string, address: string): Promise<unknown> => access.logins.login('ann', password, address);
  await login('correct horse', 'home');
  for (let i = 0; i < 4; i++) await assert.rejects(login(`guess ${i}`, 'strange'), { code: 'unauthenticated' });
  await login('correct horse', 'home');
  for (let i = 0; i < 4; i++) await assert.rejects(login(`typo ${i}`, 'home'), { code: 'unauthenticated' });
  await assert.rejects(login('correct horse', 'home'), { code: 'rate_limited' });
});

test('a stranger who guesses passwords all the time does not keep out a user who comes from a new address', async () => {
  const access = peopledAccess();
  const login = (password: string, address: string): Promise<unknown> => access.logins.login('ann', password, address);
  for (let i = 0; i < 1200; i++) {
    await assert.rejects(login(`guess ${i}`, 'strange'));
    access.now += 50;
  }
  await login('correct horse', 'new');
});

test('a cluster with users may turn authentication on unheard, so a node that is cut off lets nobody in', () => {
  const access = peopledAccess({ maxAgeMs: 60_000 });
  const { known } = access;
  known.confirmed(access.now);
  access.apply({ what: 'enabled', isEnabled: false });
  assert.deepEqual([known.isRequired, known.strangerRefusal()], [false, null]);
  access.now += 61_000;
  known.tick();
  assert.deepEqual([known.isRequired, known.strangerRefusal()?.code], [true, 'unavailable']);
  known.confirmed(access.now);
  assert.equal(known.strangerRefusal(), null);
  const empty = memoryAccess({ maxAgeMs: 60_000 });
  empty.now += 61_000;
  empty.known.tick();
  assert.equal(empty.known.isRequired, false);
});

test('a node that may not know the newest rights refuses all, until it has heard of them', () => {
  const { known, now } = memoryAccess({ isBehind: true });
  known.tick();
  assert.equal(known.strangerRefusal()?.code, 'unavailable');
  assert.throws(() => known.identify(''), /does not know the rights of users yet/);
  known.confirmed(now);
  assert.equal(known.strangerRefusal(), null);
});

test('a node that has lost what it knew of users wants to hear of them first', () => {
  const { known, now } = memoryAccess();
  assert.equal(known.isRequired, false);
  known.forgot(false);
  assert.equal(known.isRequired, true);
  assert.match(known.problem!.message, /has just started/);
  known.forgot(true);
  assert.match(known.problem!.message, /tables is damaged/);
  known.confirmed(now);
  assert.equal(known.isRequired, false);
});

test('a revocation outlasts its login by the time in which keep-alives still accept that login', () => {
  const access = peopledAccess();
  const revoke = (id: string, leftMs: number) =>
    access.apply({ what: 'no-token', id, nowMs: access.now, expiresAtMs: access.now + leftMs })!.revoked;
  revoke('past-grace', -120_000);
  revoke('in-grace', -30_000);
  assert.deepEqual(
    revoke('valid', 1000).map(({ id }) => id),
    ['in-grace', 'valid'],
  );
});
