import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request, type ClientRequest, type IncomingMessage } from 'node:http';
import { test, type TestContext } from 'node:test';
import { memoryAccess, peopledAccess, type MemoryAccess } from '../../../database/access/memory-access.ts';
import { startApi, type Api } from './every-route.ts';

/** A request whose headers the node has, and the end of whose body it has not. */
class HeldRequest {
  readonly #request: ClientRequest;
  readonly #rest: string;

  private constructor(sent: ClientRequest, rest: string) {
    this.#request = sent;
    this.#rest = rest;
  }

  static async begin(t: TestContext, url: string, method: string, body: unknown, token = ''): Promise<HeldRequest> {
    const text = JSON.stringify(body);
    const sent = request(url, {
      method,
      agent: false,
      headers: {
        'Content-Type': 'application/json',
        'Content-Length': text.length,
        ...(token !== '' && { Authorization: `Bearer ${token}` }),
      },
    });
    t.after(() => sent.destroy());
    await new Promise<void>((resolve) => sent.write(text.slice(0, 2), () => resolve()));
    return new HeldRequest(sent, text.slice(2));
  }

  async end(): Promise<number> {
    this.#request.end(this.#rest);
    return this.answer();
  }

  async answer(): Promise<number> {
    const [answer] = (await once(this.#request, 'response')) as [IncomingMessage];
    answer.resume();
    return answer.statusCode!;
  }
}

/** The node has read what was sent before: both ports belong to one event loop, which takes input in turn. */
async function headersRead({ data, managementPort }: Api): Promise<void> {
  for (let i = 0; i < 2; i++) {
    await (await data.fetch('/api/v1/kv/x')).text();
    await (await fetch(`http://127.0.0.1:${managementPort}/livez`)).text();
  }
}

function makeAdministrator(access: MemoryAccess): void {
  const user = { name: 'root', password: 'hash of x', isReset: false };
  access.apply({ what: 'administrator', ...user, key: access.access.newKey() });
}

test('a request from before the first administrator does not make another one', async (t) => {
  const access = memoryAccess();
  const api = await startApi(t, { accessCalls: access });
  const url = `http://127.0.0.1:${api.managementPort}/api/v1/auth/users/eve`;
  const held = await HeldRequest.begin(t, url, 'PUT', { password: 'correct horse', roles: ['admin'] });
  await headersRead(api);
  makeAdministrator(access);
  assert.equal(await held.end(), 401);
  assert.deepEqual(
    access.known.set?.users.map(({ name }) => name),
    ['root'],
  );
});

test('a request from before the first administrator does not begin a backup', async (t) => {
  const access = memoryAccess();
  const api = await startApi(t, { accessCalls: access });
  const url = `http://127.0.0.1:${api.managementPort}/api/v1/backup`;
  const held = await HeldRequest.begin(t, url, 'PUT', { address: '/stolen' });
  await headersRead(api);
  makeAdministrator(access);
  assert.equal(await held.end(), 401);
  assert.deepEqual(api.changes, []);
});

test('a request from before authentication was turned on needs a token too', async (t) => {
  const access = memoryAccess();
  const api = await startApi(t, { accessCalls: access });
  const held = await HeldRequest.begin(t, `http://127.0.0.1:${api.data.port}/api/v1/kv/batch/get`, 'POST', {
    keys: ['secret'],
  });
  await headersRead(api);
  makeAdministrator(access);
  access.apply({ what: 'enabled', isEnabled: true });
  assert.equal(await held.end(), 401);
});

test('a token that is revoked, or loses its right, does not count for a body that comes later', async (t) => {
  const access = peopledAccess();
  access.apply({ what: 'user', name: 'ben', password: 'x', roles: ['admin'] });
  const api = await startApi(t, { accessCalls: access });
  const management = `http://127.0.0.1:${api.managementPort}/api/v1`;
  const [root, ben] = [access.tokenOf('root'), access.tokenOf('ben')];
  const nodes = [`${management}/cluster/nodes`, 'POST', { id: 'n1', weight: 2 }] as const;
  const held = await Promise.all([
    HeldRequest.begin(t, `${management}/auth/users/ann`, 'PUT', { roles: ['admin'] }, root),
    HeldRequest.begin(t, ...nodes, root),
    HeldRequest.begin(t, ...nodes, ben),
  ]);
  await headersRead(api);
  const { tokenId } = access.known.identify(root).proof;
  access.apply({ what: 'no-token', id: tokenId, nowMs: access.now, expiresAtMs: access.now + 1000 });
  access.apply({ what: 'user', name: 'ben', roles: [] });
  assert.deepEqual(await Promise.all(held.map((each) => each.end())), [401, 401, 403]);
  assert.deepEqual(api.changes, []);
});

test('who has no token of a data directory can not hold back the body of an initialization', async (t) => {
  const api = await startApi(t, { accessCalls: memoryAccess() });
  const url = `http://127.0.0.1:${api.managementPort}/api/v1/auth/init`;
  const held = await HeldRequest.begin(t, url, 'POST', { user: 'eve', password: 'correct horse' }, 'x');
  assert.equal(await held.answer(), 401);
});

test('a login has a small body', async (t) => {
  const api = await startApi(t, { accessCalls: peopledAccess() });
  const url = `http://127.0.0.1:${api.data.port}/api/v1/auth/login`;
  const held = await HeldRequest.begin(t, url, 'POST', { user: 'a'.repeat(20_000), password: 'x' });
  assert.equal(await held.answer(), 413);
});

test('a token that is revoked while its request waits for the hash of a password creates no user', async (t) => {
  const access = peopledAccess();
  const api = await startApi(t, { accessCalls: access });
  const token = access.tokenOf('root');
  access.logins.hash = async () => {
    const { tokenId: id, expiresAtMs } = access.known.identify(token).proof;
    access.apply({ what: 'no-token', id, nowMs: access.now, expiresAtMs });
    return 'hash';
  };
  const answer = await fetch(`http://127.0.0.1:${api.managementPort}/api/v1/auth/users/eve`, {
    method: 'PUT',
    headers: { Authorization: `Bearer ${token}` },
    body: JSON.stringify({ password: 'correct horse', roles: ['admin'] }),
  });
  assert.deepEqual([answer.status, access.logins.knows('eve')], [401, false]);
});

test('an old password does not replace one that an administrator sets at the same time', async (t) => {
  const access = peopledAccess();
  const api = await startApi(t, { accessCalls: access });
  const { logins } = access;
  const hash = logins.hash.bind(logins);
  logins.hash = (password) => {
    access.apply({ what: 'user', name: 'ann', password: 'hash of the new one' });
    return hash(password);
  };
  const answer = await fetch(`http://127.0.0.1:${api.managementPort}/api/v1/auth/users/ann`, {
    method: 'PUT',
    headers: { Authorization: `Bearer ${access.tokenOf('ann')}` },
    body: JSON.stringify({ password: 'password of a thief', currentPassword: 'correct horse' }),
  });
  assert.equal(answer.status, 401);
  assert.equal(access.known.set?.users.find(({ name }) => name === 'ann')?.password, 'hash of the new one');
});
