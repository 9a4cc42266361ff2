import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { test, type TestContext } from 'node:test';
import type { CairnError } from '../../../src/base/errors.ts';
import { userField } from '../../../src/base/principal.ts';
import { JwtKeys } from '../../../src/platform/secrets/jwt-keys.ts';
import { LogLines } from '../../server/api/log-lines.ts';
import { afterwards, until } from '../../integration/data-directory.ts';
import { IssuerKey, startJwksServer, type JwksServer } from './jwks-server.ts';
import { peopledAccess, type MemoryAccess } from './memory-access.ts';
import { AUDIENCE, ISSUER, made } from './strange-tokens.ts';

const first = new IssuerKey('first');
const second = new IssuerKey('second');
const ORDER = Buffer.from('orders/1');

interface Staged {
  readonly access: MemoryAccess;
  readonly server: JwksServer;
  readonly log: LogLines;
  /** Why the token is not allowed to read an order, or null. */
  readonly refusalOf: (token: string) => CairnError | null;
  /** Lets a minute pass, and waits for the read of the keys and the next tick. */
  readonly nextRead: () => Promise<void>;
  readonly untilRead: () => Promise<void>;
}

/** A node that trusts `first`, and has the user `zoe` of that issuer. */
async function staged(t: TestContext, rolesClaim?: string): Promise<Staged> {
  const server = await startJwksServer(t, first);
  const log = new LogLines();
  let due: (() => void) | null = null;
  const setTimer = (_: number, callback: () => void): { cancel(): void } => {
    due = callback;
    return { cancel: () => void (due = null) };
  };
  const keys = await JwtKeys.open(server.url, log, { monotonicMs: () => access.now, setTimer });
  afterwards(t, () => keys.close());
  const issuer = { issuer: ISSUER, audience: AUDIENCE, ...(rolesClaim !== undefined && { rolesClaim }) };
  const access: MemoryAccess = peopledAccess({
    foreign: { ...issuer, keys: () => keys.keys, refresh: () => keys.refresh() },
  });
  access.apply({ what: 'user', name: `${ISSUER}#zoe`, roles: ['clerk'] });
  const untilRead = async (): Promise<void> => {
    await until('the keys were read', () => due !== null);
    access.known.tick();
  };
  const nextRead = (): Promise<void> => {
    access.now += 60_000;
    due!();
    return untilRead();
  };
  const refusalOf = (token: string): CairnError | null => {
    try {
      return access.known.identify(token).keyRefusal('read', ORDER);
    } catch (error) {
      return error as CairnError;
    }
  };
  return { access, server, log, refusalOf, nextRead, untilRead };
}

const weakKey = generateKeyPairSync('rsa', { modulusLength: 1024 }).publicKey.export({ format: 'jwk' });
for (const [what, keys] of Object.entries({
  'another key': [second.jwk],
  'no key': [],
  'only a key for encryption': [{ ...second.jwk, use: 'enc' }],
  'only a weak key': [weakKey],
  'only entries that are no keys': [null, 7, { kty: 'RSA' }],
})) {
  test(`a withdrawn key ends known tokens, their watches and new tokens when the JWKS has ${what}`, async (t) => {
    const { access, server, refusalOf, nextRead } = await staged(t);
    const token = first.token({});
    assert.equal(refusalOf(token), null);
    const zoe = access.known.identify(token);
    const ends: string[] = [];
    zoe.follow({ watch: { isClosed: false, end: ({ code }) => void ends.push(code) }, refusal: () => zoe.refusal() });
    server.body = { keys };
    await nextRead();
    assert.deepEqual(ends, ['unauthenticated']);
    assert.match(refusalOf(token)!.message, /its issuer has withdrawn the key/);
    assert.notEqual(refusalOf(first.token({ jti: 'new' })), null);
  });
}

test('the keys stay while the issuer answers with no JWKS', async (t) => {
  const { server, log, refusalOf, nextRead } = await staged(t);
  const answers = [
    { status: 500 },
    { status: 200, body: { error: 'later' } },
    { body: { keys: ['x'.repeat(1 << 20)] } },
  ];
  for (const [i, answer] of answers.entries()) {
    Object.assign(server, answer);
    await nextRead();
    assert.equal(refusalOf(first.token({ jti: `j${i}` })), null);
  }
  assert.deepEqual(
    log.all.map(({ reason }) => reason),
    [
      'the server at --jwt-keys answered with status 500',
      'the JSON is not a key set (JWKS): it lacks the list "keys"',
      'the key set exceeds the limit of 1048576 bytes',
    ],
  );
});

test('no token is verified again while the JWKS is the same', async (t) => {
  const { access, nextRead } = await staged(t);
  await nextRead();
  const { version } = access.known;
  await nextRead();
  assert.equal(access.known.version, version);
});

test('an unknown key makes the node read the JWKS, once in 10 s', async (t) => {
  const { access, server, refusalOf, untilRead } = await staged(t);
  server.body = { keys: [first.jwk, second.jwk] };
  const token = second.token({});
  for (let i = 0; i < 20; i++) assert.equal(refusalOf(token)?.code, 'unavailable');
  await untilRead();
  assert.deepEqual([refusalOf(token), server.requests], [null, 2]);
  const unknown = new IssuerKey('third').token({});
  access.now += 9999;
  assert.equal(refusalOf(unknown)?.code, 'unauthenticated');
  assert.match(refusalOf(unknown)!.message, /the token has the "kid" "third"/);
  access.now += 1;
  assert.equal(refusalOf(unknown)?.code, 'unavailable');
  await untilRead();
  assert.deepEqual([refusalOf(unknown)?.code, server.requests], ['unauthenticated', 3]);
});

test('a refused token says why', async (t) => {
  const { access, server, refusalOf } = await staged(t);
  const now = access.now / 1000;
  const reasons: readonly (readonly [string, RegExp])[] = [
    ['opaque', /it is not a signed JWT/],
    [first.token({ more: 'x'.repeat(8192) }), /at most 8192 bytes/],
    [made({ alg: 'PS256' }, {}, () => Buffer.from('x')), /EdDSA, ES256, RS256 in "alg", found "PS256"/],
    [first.token({ iss: `${ISSUER}/` }), /or of --jwt-issuer, but the token was issued by "https:\/\/login.example\/"/],
    [first.token({ iss: 'cairn:c2' }), /issued by another cluster/],
    [new IssuerKey('first').token({}), /not signed by the key "first" \(EdDSA\) that it names: the signature is wrong/],
    [first.token({ aud: ['account'] }), /expected "cairn" in "aud" \(--jwt-audience\), found \["account"\]/],
    [first.token({ exp: undefined }), /a number in the claim "exp", found none/],
    [first.token({ exp: now - 100 }), /expired 100 s ago/],
    [first.token({ nbf: now + 100 }), /valid in 100 s/],
    [first.token({ sub: 's'.repeat(256) }), /255 in "sub", found 21 and 256 characters/],
    [first.token({ sub: 'zoe\nadmin' }), /expected printable ASCII/],
    [first.token({ sub: 'eve', roles: ['clerk'] }), /^there is no user "https:\/\/login.example#eve" in this cluster$/],
  ];
  for (const [token, reason] of reasons) {
    assert.equal(refusalOf(token)?.code, 'unauthenticated', String(reason));
    assert.match(refusalOf(token)!.message, reason);
  }
  assert.equal(server.requests, 1);
});

test('a claim gives roles, wherever the issuer puts it', async (t) => {
  const cases: readonly (readonly [claim: string, claims: object, isAllowed: boolean])[] = [
    ['roles', { roles: ['unknown', 7, 'clerk'] }, true],
    ['roles', { roles: 'clerk' }, true],
    ['realm_access.roles', { realm_access: { roles: ['clerk'] } }, true],
    ['resource_access.db.example.roles', { resource_access: { 'db.example': { roles: ['clerk'] } } }, true],
    ['https://app.example/roles', { 'https://app.example/roles': ['clerk'] }, true],
    ['scope', { scope: 'openid clerk' }, true],
    ['roles', { roles: 'former clerk' }, false],
    ['roles', { roles: ['former clerk'] }, false],
    ['roles', { groups: ['clerk'] }, false],
    ['realm_access.roles', { realm_access: null }, false],
  ];
  for (const [claim, claims, isAllowed] of cases) {
    const { refusalOf } = await staged(t, claim);
    const refusal = refusalOf(first.token({ sub: 'eve', ...claims }));
    assert.equal(refusal === null, isAllowed, JSON.stringify(claims));
    if (refusal !== null) assert.match(refusal.message, /names none of its roles \(--jwt-roles-claim\)/);
  }
});

test('roles of a claim belong to the one token, add to stored ones, and follow changes on every node', async (t) => {
  const { access } = await staged(t, 'roles');
  const { known } = access;
  access.apply({ what: 'role', role: { name: 'writer', allow: [{ prefix: 'orders/', rights: ['write'] }] } });
  const writer = known.identify(first.token({ roles: ['writer', 'unknown'] }));
  assert.deepEqual([writer.keyRefusal('write', ORDER), writer.keyRefusal('read', ORDER)], [null, null]);
  assert.equal(known.identify(first.token({})).keyRefusal('write', ORDER)?.code, 'forbidden');
  const forwarded = known.ofUser(writer.principal);
  assert.deepEqual([forwarded.user, forwarded.keyRefusal('write', ORDER)], [writer.user, null]);
  // What a node sees whose version knows no roles of tokens.
  assert.equal(known.ofUser(userField(writer.principal)!).keyRefusal('write', ORDER)?.code, 'forbidden');
  access.apply({ what: 'no-role', name: 'writer' });
  for (const each of [writer, forwarded]) assert.equal(each.keyRefusal('write', ORDER)?.code, 'forbidden');
});
