import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../src/base/errors.ts';
import { CairnClient, QueryError, type ClientOptions, type QueryOptions } from '../../src/client/index.ts';
import { startServer } from '../server/api/binary/harness.ts';
import { heldQueries } from '../server/api/held-queries.ts';
import { until } from '../integration/data-directory.ts';
import { WatchedNode } from '../server/node/watched-node.ts';
import { proxy } from './proxy.ts';

const node = await WatchedNode.shared();
const EMPTY_PAGE = '{"items":[],"revision":1,"plan":{"index":null}}';

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

function clientOf(t: TestContext, port: number, options: Partial<ClientOptions> = {}): CairnClient {
  return node.client(t, { endpoints: [`127.0.0.1:${port}`], routing: false, ...options });
}

test('a query goes through its pages at one instant, also after a lost connection, and limit counts them all', async (t) => {
  const relay = await proxy(t, () => node.running.clientPort);
  const [cairn, other] = [clientOf(t, relay.port), node.client(t)];
  await other.batch(Array.from({ length: 20 }, (_, n) => ({ put: `page:${n}`, value: { n, isEven: n % 2 === 0 } })));
  const options = { prefix: 'page:', filter: { isEven: true }, sort: ['-n'], pageItems: 3 };
  const numbers: number[] = [];
  for await (const { value } of cairn.query<{ n: number }>({ ...options, limit: 7 })) {
    numbers.push(value.n);
    relay.cut();
    await other.delete(`page:${value.n - 6}`);
  }
  assert.deepEqual(numbers, [18, 16, 14, 12, 10, 8, 6]);
  assert.deepEqual(await all(cairn.query({ ...options, limit: 0 })), []);
});

test('items are those of a range: with their expiry, any key, and raw with every digit', async (t) => {
  const cairn = node.client(t);
  const text = '{ "id": 12345678901234567891 }';
  const key = Buffer.concat([Buffer.from('item:'), Buffer.of(0xff)]);
  const { revision } = await cairn.putRaw(key, Buffer.from(text), {
    contentType: 'application/json',
    ttlSeconds: 3600,
  });
  await cairn.putRaw('item:"\n', Buffer.from('{"id":12345678901234567890}'), { contentType: 'application/json' });
  const options = { prefix: 'item:' };
  assert.deepEqual(await all(cairn.queryRaw(options)), await all(cairn.rangeRaw(options)));
  assert.deepEqual(await all(cairn.query(options)), await all(cairn.range(options)));
  const [found, ...others] = await all(
    cairn.query({ ...options, filter: { id: 12345678901234567891n }, keysOnly: true }),
  );
  assert.deepEqual(
    [Object.keys(found!), Buffer.from(found!.keyBytes), others],
    [['key', 'keyBytes', 'revision', 'expiresAt'], key, []],
  );
  assert.equal((await all(cairn.query({ ...options, at: revision }))).length, 1);
  const compute = { sum: { $sum: 'id' } };
  assert.match(
    Buffer.from(await cairn.aggregateRaw({ ...options, compute })).toString(),
    /"sum":24691357802469135781\}/,
  );
  assert.equal((await cairn.aggregate({ ...options, at: 0 })).groups[0]!.count, 2);
  for (const more of [{}, { compute }]) assert.equal((await cairn.explain({ ...options, ...more })).plan.index, null);
});

test('a page gives the items of a range, whether or not some of its values have a large integer', async (t) => {
  const cairn = node.client(t);
  const keys = ['\uFEFFé😀', '"\n', 'x'.repeat(100)].map((key) => Buffer.from(`mixed:${key}`));
  const values = [
    'null',
    ' [ 1.0, 1e300 ] ',
    '"Zoë\\n\\ud800"',
    '{"__proto__":1,"a":1,"a":2}',
    '{"\\\\":1}',
    '{"\\n":1}',
  ];
  const store = (key: Buffer, text: string, options = {}) =>
    cairn.putRaw(key, Buffer.from(text), { contentType: 'application/json', ...options });
  for (const key of keys) await store(key, '1');
  await store(Buffer.from('mixed:\xff', 'latin1'), '{}', { ttlSeconds: 3600 });
  for (const [i, text] of values.entries()) await store(Buffer.from(`mixed:${i}`), text);
  const options = { prefix: 'mixed:' };
  for (const id of ['1', '-12345678901234567891']) {
    await store(Buffer.from('mixed:3a'), `{"ids":[${id}]}`);
    const expected = await all(cairn.range(options));
    assert.deepEqual(await all(cairn.query(options)), expected);
    assert.deepEqual((await cairn.queryPage(options)).items, expected);
  }
  // An item that the caller keeps must not keep its page in memory.
  for (const { keyBytes } of await all(cairn.query(options))) assert.equal(keyBytes.buffer.byteLength, keyBytes.length);
});

test('the first page is larger if its items have no whole values', async (t) => {
  const { server, service } = await startServer(t);
  const limits: unknown[] = [];
  service.query = async (request?: { limit: number }) => {
    limits.push(request?.limit);
    return Buffer.from(EMPTY_PAGE);
  };
  const cairn = clientOf(t, server.port);
  for (const options of [{}, { fields: ['n'] }, { keysOnly: true }, { keysOnly: true, pageItems: 5 }])
    await all(cairn.query({ prefix: '', ...options }));
  assert.deepEqual(limits, [1000, 2000, 2000, 5]);
});

test('a mistake in a request rejects it, and says where it is', async (t) => {
  const cairn = node.client(t);
  const query = (options: unknown): Promise<unknown> => all(cairn.query(options as QueryOptions));
  await assert.rejects(query({ prefix: '', filter: { a: { $size: 'x' } } }), {
    name: 'QueryError',
    path: '/filter/a/$size',
  });
  await assert.rejects(query({ prefix: '', index: 'none' }), { name: 'QueryError', code: 'index_not_found' });
  for (const options of [
    undefined,
    {},
    { prefix: '', where: {} },
    { prefix: '', filter: null },
    { prefix: '', filter: { a: undefined } },
  ]) {
    await assert.rejects(query(options), TypeError);
    await assert.rejects(cairn.aggregate(options as never), TypeError);
    await assert.rejects(cairn.explain(options as never), TypeError);
  }
});

test('a query is sent again to a busy node, and not after query_too_slow', async (t) => {
  const { server, service } = await startServer(t);
  const held = heldQueries(service);
  const suggestedIndex = { prefix: 'a', fields: ['b'] };
  const failed = clientOf(t, server.port)
    .aggregate({ prefix: 'a' })
    .catch((error: unknown) => error);
  (await held.next()).reject(new CairnError('overloaded', 'busy'));
  (await held.next()).reject(new CairnError('query_too_slow', 'slow', { extra: { suggestedIndex } }));
  const error = await failed;
  assert.ok(error instanceof QueryError);
  assert.deepEqual([error.code, error.suggestedIndex, held.count], ['query_too_slow', suggestedIndex, 2]);
});

test('the deadline of the client ends a query on the node, but does not cut its timeout', async (t) => {
  const { server, service } = await startServer(t);
  const held = heldQueries(service);
  const cairn = clientOf(t, server.port, { deadlineMs: 50, silenceMs: 60_000 });
  await cairn.connect();
  const patient = all(cairn.query({ prefix: 'a', timeout: 300 }));
  const first = await held.next();
  await assert.rejects(all(cairn.query({ prefix: 'b' })), { name: 'DeadlineError' });
  await cairn.ping({ deadlineMs: 60_000 });
  assert.deepEqual(held.openPrefixes(), ['a']);
  first.resolve(EMPTY_PAGE);
  assert.deepEqual(await patient, []);
});

test('a signal ends a query on the node', async (t) => {
  const { server, service } = await startServer(t);
  const held = heldQueries(service);
  const stop = new AbortController();
  const call = clientOf(t, server.port).aggregate({ prefix: 'a', signal: stop.signal });
  await held.next();
  stop.abort(new Error('enough'));
  await assert.rejects(call, /enough/);
  await until('the query has ended', () => held.openPrefixes().length === 0);
});

test('an answer that is no page is an error, and not the end of the items', async (t) => {
  const { server, service } = await startServer(t);
  const held = heldQueries(service);
  const cairn = clientOf(t, server.port);
  const items = ['{}]}', 'null]}', '{"key":1,"revision":1}]}', '],"cursor":1}', '{"key":"a","revision":1}'];
  for (const text of ['', 'null', '{}', ...items.map((rest) => `{"items":[${rest}`)]) {
    for (const query of [cairn.query({ prefix: '' }), cairn.queryRaw({ prefix: '' })]) {
      const refused = assert.rejects(all<unknown>(query), { code: 'protocol_error' }, text);
      (await held.next()).resolve(text);
      await refused;
    }
  }
});
