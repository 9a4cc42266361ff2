import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { AuthError, CairnClient, InvalidRequestError, type ClientOptions } from '../../src/client/index.ts';
import { KeyvCairn } from '../../src/client/keyv.ts';
import { cairnDriver } from '../../src/client/unstorage.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { peopledAccess, type MemoryAccess } from '../database/access/memory-access.ts';
import { startServer } from '../server/api/binary/harness.ts';
import { GuardedNode } from '../server/node/guarded-node.ts';
import { proxy } from './proxy.ts';

type Token = Exclude<ClientOptions['token'], string | undefined>;

const HOUR_MS = 3_600_000;

function expire(access: MemoryAccess): void {
  access.now += 2 * HOUR_MS;
  access.known.tick();
}

/** A client of one node, and how many connections it has made. */
async function connected(
  t: TestContext,
  access: MemoryAccess,
  options: Partial<ClientOptions> = {},
): Promise<{ client: CairnClient; connections: () => number }> {
  const { server } = await startServer(t, {}, new NodeClock(), { access: access.known });
  const way = await proxy(t, () => server.port);
  const client = new CairnClient({ endpoints: [`127.0.0.1:${way.port}`], routing: false, backoffMs: 1, ...options });
  t.after(() => client.close());
  return { client, connections: way.connections };
}

/** A function that logs in, and how often it was called. */
function logins(access: MemoryAccess, user = 'root'): { token: Token; count: () => number } {
  let count = 0;
  const token = async (): Promise<string> => {
    count++;
    // As a file has it.
    return `${access.tokenOf(user)}\n`;
  };
  return { token, count: () => count };
}

test('a function is asked for a new token when the old one has expired, and no call fails', async (t) => {
  const access = peopledAccess();
  const { token, count } = logins(access);
  const { client, connections } = await connected(t, access, { token });
  const { revision } = await client.put('a', 1);
  for (let round = 2; round < 5; round++) {
    expire(access);
    const calls = [client.put('a', round), ...Array.from({ length: 20 }, () => client.get('a'))];
    await Promise.all(calls);
    assert.deepEqual([count(), connections()], [round, round]);
  }
  const entry = await client.get('a');
  assert.equal(entry?.value, 4);
  assert.equal(entry.revision, revision + 3, 'each write took effect once');
});

test('a string that has expired is an AuthError, after one more connection', async (t) => {
  const access = peopledAccess();
  const { client, connections } = await connected(t, access, { token: access.tokenOf('root') });
  await client.put('a', 1);
  expire(access);
  await assert.rejects(client.put('a', 2), AuthError);
  assert.equal(connections(), 2);
});

test('a client that has its token already goes on when authentication is turned on', async (t) => {
  const access = peopledAccess();
  access.apply({ what: 'enabled', isEnabled: false });
  const { client } = await connected(t, access, { token: access.tokenOf('root') });
  const { client: stranger } = await connected(t, access);
  for (const each of [client, stranger]) await each.put('a', 1);
  access.apply({ what: 'enabled', isEnabled: true });
  await client.put('a', 2);
  await assert.rejects(stranger.put('a', 3), AuthError);
});

test('what a user may not do is an AuthError at once, on the same connection', async (t) => {
  const access = peopledAccess();
  const { token, count } = logins(access, 'ann');
  const { client, connections } = await connected(t, access, { token });
  assert.equal(await client.get('orders/1'), null);
  await assert.rejects(client.put('orders/1', 1), (error) => error instanceof AuthError && error.code === 'forbidden');
  assert.deepEqual([count(), connections()], [1, 1]);
});

test('a fresh token that a node refuses is an AuthError at once, and not tried at every endpoint', async (t) => {
  const access = peopledAccess();
  const { token, count } = logins(peopledAccess());
  const ways = await Promise.all(
    [1, 2, 3].map(async () => {
      const { server } = await startServer(t, {}, new NodeClock(), { access: access.known });
      return proxy(t, () => server.port);
    }),
  );
  const client = new CairnClient({ endpoints: ways.map(({ port }) => `127.0.0.1:${port}`), token });
  t.after(() => client.close());
  await assert.rejects(client.get('a'), AuthError);
  assert.equal(count(), 1);
  assert.equal(
    ways.reduce((sum, way) => sum + way.connections(), 0),
    1,
  );
});

const WRONG: Readonly<Record<string, () => unknown>> = {
  'throws an error': () => {
    throw new Error('no such file');
  },
  rejects: () => Promise.reject(new Error('no such file')),
  'returns nothing': () => undefined,
  'returns a number': () => 42,
  'returns an object': () => ({ token: 'secret' }),
  'never settles': () => new Promise(() => undefined),
};
for (const [what, token] of Object.entries(WRONG)) {
  test(`a function for tokens that ${what} rejects the call with an AuthError`, async (t) => {
    const { client, connections } = await connected(t, peopledAccess(), {
      token: token as Token,
      connectTimeoutMs: 50,
    });
    await assert.rejects(client.get('a'), (error) => {
      assert.ok(error instanceof AuthError);
      assert.match(error.message, /^options\.token: expected .*, found /);
      assert.doesNotMatch(error.message, /secret/);
      return true;
    });
    assert.equal(connections(), 0);
  });
}

test('an option `token` of another type is refused', () => {
  for (const token of [42, {}, ['a'], Promise.resolve('a')]) {
    const options = { endpoints: ['127.0.0.1:1'], token } as unknown as ClientOptions;
    assert.throws(() => new CairnClient(options), /^TypeError: options\.token: expected a string or a function/);
  }
  const half = { endpoints: ['127.0.0.1:1'], tls: { cert: 'a' } };
  assert.throws(() => new CairnClient(half), InvalidRequestError);
});

test('a range goes on with a new token where it was', async (t) => {
  const access = peopledAccess();
  const { token, count } = logins(access);
  const { client } = await connected(t, access, { token });
  const keys = Array.from({ length: 50 }, (_, i) => `k${String(i).padStart(2, '0')}`);
  await client.batch(keys.map((put) => ({ put, value: 1 })));
  const seen: string[] = [];
  for await (const { key } of client.range({ prefix: 'k', pageItems: 5 })) {
    if (seen.push(key) === 12) expire(access);
  }
  assert.deepEqual(seen, keys);
  assert.equal(count(), 2);
});

test('a watch goes on with a new token, and tells each change once', async (t) => {
  const node = await GuardedNode.start(t);
  const given: string[] = [];
  const token = async (): Promise<string> => {
    const { id, token: text } = await node.admin('POST', 'tokens', { ttl: 60 });
    given.push(id as string);
    return text as string;
  };
  const endpoints = [`127.0.0.1:${node.running.clientPort}`];
  const client = new CairnClient({ endpoints, routing: false, backoffMs: 1, token });
  t.after(() => client.close());
  const { revision: since } = await client.put('w', 0);
  await client.put('w', 1);
  const seen: unknown[] = [];
  for await (const { value } of client.watch({ key: 'w', since })) {
    if (seen.push(value) === 5) break;
    await node.admin('DELETE', `tokens/${given.at(-1)}`);
    await client.put('w', seen.length + 1);
  }
  assert.deepEqual(seen, [1, 2, 3, 4, 5]);
  assert.equal(given.length, 5);
});

test('the watches of strangers end when authentication is turned on', async (t) => {
  const node = await GuardedNode.start(t);
  await node.admin('PUT', '', { enabled: false });
  const { clientPort, httpPort } = node.running;
  const { token } = await node.admin('POST', 'tokens', { ttl: 60 });
  const [stranger, root] = [{}, { token: token as string }].map((options) => {
    const client = new CairnClient({ endpoints: [`127.0.0.1:${clientPort}`], backoffMs: 1, ...options });
    t.after(() => client.close());
    return client.watch({ prefix: '', progress: true });
  });
  await Promise.all([stranger!.next(), root!.next()]);
  const events = await fetch(`http://127.0.0.1:${httpPort}/api/v1/watch?prefix=`);
  assert.equal(events.status, 200);
  await node.admin('PUT', '', { enabled: true });
  assert.match(await events.text(), /unauthenticated/);
  await assert.rejects(async () => {
    while (!(await stranger!.next()).done);
  }, AuthError);
  for (let i = 0; i < 3; i++) assert.equal((await root!.next()).value?.type, 'progress');
  await root!.return();
});

test('the adapters for Keyv and unstorage pass the token on', async (t) => {
  const access = peopledAccess();
  const { server } = await startServer(t, {}, new NodeClock(), { access: access.known });
  const { token } = logins(access);
  const options = { endpoints: [`127.0.0.1:${server.port}`], token };
  const [keyv, driver] = [new KeyvCairn(options), cairnDriver({ ...options, base: 'app' })];
  t.after(() => Promise.all([keyv.disconnect(), driver.dispose()]));
  await keyv.set('a', '"x"');
  await driver.setItem('a', 'x');
  assert.deepEqual([await keyv.get('a'), await driver.getItem('a')], ['"x"', 'x']);
});

test('a token goes to another machine without TLS only if the program says so', async () => {
  const remote = { endpoints: ['localhost:9090', 'db.invalid:9090'] };
  const refused = { name: 'InvalidRequestError', message: /db\.invalid:9090 as plain text.*tls: false/ };
  for (const token of ['t', () => 't']) assert.throws(() => new CairnClient({ ...remote, token }), refused);
  const local = { endpoints: ['[::1]:9090'], token: 't' };
  for (const options of [remote, local, { ...remote, token: 't', tls: false }, { ...remote, token: 't', tls: true }]) {
    await new CairnClient(options).close();
  }
});
