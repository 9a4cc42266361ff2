import assert from 'node:assert/strict';
import { CairnError } from '../../../../src/base/errors.ts';
import { test, type TestContext } from 'node:test';
import { memoryAccess, peopledAccess, type MemoryAccess } from '../../../database/access/memory-access.ts';
import {
  AUDIENCE,
  FOREIGN_KEYS,
  foreignToken,
  ISSUER,
  strangeTokens,
} from '../../../database/access/strange-tokens.ts';
import { send, startApi, type Api, type Call } from './every-route.ts';

const FOREIGN = { issuer: ISSUER, audience: AUDIENCE, keys: () => FOREIGN_KEYS };
const JSON_BODY = { 'Content-Type': 'application/json' };
/** Those that need no token. */
const OPEN = /^(?:GET|HEAD) \/(?:livez|readyz|api\/v1\/ports|openapi\.json|console\/\{file\})?$|auth\/(?:login|init)$/;

async function secureApi(t: TestContext): Promise<{ api: Api; access: MemoryAccess; guarded: readonly Call[] }> {
  const access = peopledAccess({ foreign: FOREIGN });
  const api = await startApi(t, { accessCalls: access });
  return { api, access, guarded: api.calls.filter(({ name }) => !OPEN.test(name)) };
}

function bearing(token: string): { headers: Record<string, string> } {
  return token === '' ? { headers: {} } : { headers: { Authorization: `Bearer ${token}` } };
}

test('no call lets anybody in with a token that is missing, wrong, expired, foreign or weakly signed', async (t) => {
  const { api, access, guarded } = await secureApi(t);
  assert.ok(guarded.length > 30);
  for (const [what, token] of Object.entries(strangeTokens(access))) {
    for (const call of guarded) {
      const { status, headers } = await send(call, bearing(token));
      assert.equal(status, 401, `${call.name} with ${what}`);
      assert.match(headers['www-authenticate'] ?? '', /^Bearer /, call.name);
    }
  }
  assert.deepEqual(api.changes, []);
  assert.equal(access.known.epoch, 4);
});

test('an administrator may make every call, and a user without roles none that has a right', async (t) => {
  const { access, guarded } = await secureApi(t);
  const [root, ann] = [access.tokenOf('root'), access.tokenOf('ann')];
  for (const call of guarded) {
    // The first administrator goes on: these calls would take something from him.
    if (/^(?:DELETE|PUT|POST) \/api\/v1\/auth/.test(call.name)) continue;
    const { status } = await send(call, bearing(root));
    assert.ok(status !== 401 && status !== 403, `${call.name}: ${status}`);
  }
  // Of all calls, these are about what every user may see.
  const forAll =
    /\/auth(?:\/can-i|\/cookie|\/tokens)?$|\/mirror$|\/history-window$|\/schemas|^(?:GET|HEAD) \/api\/v1\/indexes|^HEAD \/api\/v1\/watch/;
  for (const call of guarded) {
    if (forAll.test(call.name)) continue;
    const { status, detail } = await send(call, bearing(ann));
    const isOwn = /auth\/(?:tokens|users\/\{name\}$)/.test(call.name) && /PUT|POST|DELETE/.test(call.name);
    assert.ok(status === 403 || isOwn, `${call.name}: ${status} ${detail}`);
    if (!isOwn && call.method !== 'HEAD') assert.match(detail, /user "ann" is not allowed to/, call.name);
  }
});

test('a token of another issuer counts for the user that is named after it', async (t) => {
  const { api, access } = await secureApi(t);
  const path = '/api/v1/kv/range?prefix=orders/';
  for (const alg of ['EdDSA', 'RS256', 'ES256']) {
    const headers = bearing(foreignToken(access, 'zoe', alg));
    assert.equal((await api.data.fetch(path, headers)).status, 401, alg);
  }
  access.apply({ what: 'user', name: `${ISSUER}#zoe`, roles: ['clerk'] });
  for (const alg of ['EdDSA', 'RS256', 'ES256']) {
    const headers = bearing(foreignToken(access, 'zoe', alg));
    assert.equal((await api.data.fetch(path, headers)).status, 200, alg);
  }
});

test('a browser gets its token as a cookie that no script sees, and other sites can not use it', async (t) => {
  const { api } = await secureApi(t);
  const login = await api.data.fetch('/api/v1/auth/login', {
    method: 'POST',
    headers: JSON_BODY,
    body: JSON.stringify({ user: 'ann', password: 'correct horse', cookie: true }),
  });
  assert.equal(login.status, 200);
  const cookie = login.headers.get('set-cookie')!;
  assert.match(cookie, /^__Host-cairn=[\w.-]+; Path=\/; Max-Age=43200; Secure; HttpOnly; SameSite=Strict$/);
  assert.equal('token' in ((await login.json()) as object), false);
  const headers = { Cookie: `other=1; ${cookie.split(';')[0]!}` };
  assert.equal((await api.data.fetch('/api/v1/kv/orders/1', { headers })).status, 404);
  const strange = { ...headers, Origin: 'https://evil.example' };
  assert.equal((await api.data.fetch('/api/v1/kv/orders/1', { headers: strange })).status, 403);
  const logout = await api.data.fetch('/api/v1/auth/login', { method: 'DELETE' });
  assert.equal(logout.status, 200);
  assert.match(logout.headers.get('set-cookie')!, /^__Host-cairn=; Path=\/; Max-Age=0; Secure;/);
});

test('the cookie counts for pages of the node and of named origins, never for "*" or "null"', async (t) => {
  const access = peopledAccess();
  const [named, token] = ['https://app.example', access.tokenOf('ann')];
  const { data } = await startApi(t, { accessCalls: access, corsOrigins: [named, '*', 'null'] });
  const read = async (headers: Record<string, string>): Promise<unknown[]> => {
    const response = await data.fetch('/api/v1/kv/orders/1', {
      headers: { Cookie: `__Host-cairn=${token}`, ...headers },
    });
    return [response.status, response.headers.get('access-control-allow-credentials')];
  };
  assert.deepEqual(await read({ Origin: named }), [404, 'true']);
  assert.deepEqual(await read({ Origin: `http://127.0.0.1:${data.port}` }), [404, null]);
  for (const Origin of ['https://other.example', 'https://app.example:8443', 'null', '*']) {
    assert.deepEqual(await read({ Origin }), [401, null], Origin);
    assert.deepEqual(await read({ Origin, Authorization: `Bearer ${token}` }), [404, null], Origin);
  }
  assert.deepEqual(await read({ 'Sec-Fetch-Site': 'cross-site' }), [401, null], 'a link or an image on another site');
});

test('only a named origin of another site gets a cookie that other sites can send, and it is partitioned', async (t) => {
  const { data } = await startApi(t, { accessCalls: peopledAccess(), corsOrigins: ['https://app.example', '*'] });
  const body = JSON.stringify({ user: 'ann', password: 'correct horse', cookie: true });
  for (const [Origin, site, scope] of [
    ['https://app.example', 'cross-site', 'SameSite=None; Partitioned'],
    ['https://app.example', 'same-site', 'SameSite=Strict'],
    ['https://other.example', 'cross-site', 'SameSite=Strict'],
  ] as const) {
    const headers = { ...JSON_BODY, Origin, 'Sec-Fetch-Site': site };
    for (const request of [{ method: 'POST', body }, { method: 'DELETE' }]) {
      const response = await data.fetch('/api/v1/auth/login', { ...request, headers });
      assert.equal(response.headers.get('set-cookie')!.split('HttpOnly; ')[1], scope);
    }
  }
});

test('wrong passwords are answered alike, whoever they are for, and then their sender has to wait', async (t) => {
  const { api, access } = await secureApi(t);
  const login = async (user: string, password: string): Promise<Response> =>
    api.data.fetch('/api/v1/auth/login', {
      method: 'POST',
      headers: JSON_BODY,
      body: JSON.stringify({ user, password }),
    });
  const answers: unknown[] = [];
  for (const user of ['ann', 'nobody', 'ann', 'nobody']) {
    const answer = await login(user, `secret-of-mine ${answers.length}`);
    const { requestId: _, ...problem } = (await answer.json()) as Record<string, unknown>;
    answers.push(problem);
    assert.equal(answer.status, 401);
  }
  assert.equal(new Set(answers.map((each) => JSON.stringify(each))).size, 1);
  assert.doesNotMatch(JSON.stringify(answers), /secret/);
  const late = await login('ann', 'correct horse');
  assert.deepEqual([late.status, late.headers.get('retry-after')], [429, '1']);
  access.now += 1000;
  assert.equal((await login('ann', 'correct horse')).status, 200);
});

test('nobody becomes an administrator without the token of a data directory, and only one does with it', async (t) => {
  const access = memoryAccess({ isForced: true });
  const api = await startApi(t, { accessCalls: access });
  const init = async (token: string, user = 'root'): Promise<number> => {
    const response = await fetch(`http://127.0.0.1:${api.managementPort}/api/v1/auth/init`, {
      method: 'POST',
      body: JSON.stringify({ user, password: 'correct horse' }),
      ...bearing(token),
    });
    return response.status;
  };
  assert.deepEqual([await init(''), await init('x')], [401, 401]);
  assert.equal(access.known.hasUsers, false);
  assert.equal(await init('first-token'), 200);
  assert.equal(access.known.isEnabled, true);
  assert.equal(await init('first-token', 'eve'), 409);
});

test('the first administrator is told where a backup goes that a stranger may have begun', async (t) => {
  const status = {
    address: '/elsewhere',
    keep: '7d',
    baseEveryMs: 1,
    node: null,
    endpoint: null,
    warning: null,
    progress: null,
  };
  const api = await startApi(t, { accessCalls: memoryAccess(), backupStatus: async () => status });
  const response = await fetch(`http://127.0.0.1:${api.managementPort}/api/v1/auth/init`, {
    method: 'POST',
    body: JSON.stringify({ user: 'root', password: 'correct horse' }),
    ...bearing('first-token'),
  });
  const { warning } = (await response.json()) as { readonly warning: string };
  assert.equal(warning, 'a backup is being written to /elsewhere; if you did not start it, run `cairn backup stop`');
});

test('an administrator is made though a node is away, and told that authentication is not on yet', async (t) => {
  const memory = memoryAccess({ isForced: true });
  const { change } = memory.access;
  const access: typeof memory.access = {
    ...memory.access,
    change: async (by, wanted) => {
      if (wanted.what === 'enabled')
        throw new CairnError('access_refused', 'n2 has not confirmed that it knows the users');
      return change(by, wanted);
    },
  };
  const api = await startApi(t, { accessCalls: { ...memory, access } });
  const response = await fetch(`http://127.0.0.1:${api.managementPort}/api/v1/auth/init`, {
    method: 'POST',
    body: JSON.stringify({ user: 'root', password: 'correct horse' }),
    ...bearing('first-token'),
  });
  const { name, warning } = (await response.json()) as { readonly name: string; readonly warning: string };
  assert.deepEqual([response.status, name, memory.known.isEnabled], [200, 'root', false]);
  assert.match(warning, /n2 has not confirmed/);
});
