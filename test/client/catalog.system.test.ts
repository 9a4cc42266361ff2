import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { runCli } from '../cli/run-cli.ts';
import { peopledAccess } from '../database/access/memory-access.ts';
import { afterwards } from '../integration/data-directory.ts';
import { startServer } from '../server/api/binary/harness.ts';
import { memoryIndexes } from '../server/api/http/memory-indexes.ts';
import { memorySchemas } from '../server/api/http/memory-schemas.ts';
import { GuardedNode } from '../server/node/guarded-node.ts';
import { WatchedNode } from '../server/node/watched-node.ts';

const node = await WatchedNode.shared();
const definition = { prefix: 'orders/', fields: ['status'] };

test('a program creates an index at every start, waits for it, lists it and deletes it', async (t) => {
  const cairn = node.client(t);
  await cairn.put('orders/1', { status: 'open' });
  await Promise.all([cairn.createIndex('by-status', definition), cairn.createIndex('by-status', definition)]);
  const ready = { name: 'by-status', ...definition, state: 'ready', readyPartitions: 4, partitions: 4 };
  assert.deepEqual(await cairn.waitForIndex('by-status'), ready);
  assert.deepEqual([await cairn.createIndex('by-status', definition), await cairn.listIndexes()], [ready, [ready]]);
  assert.equal((await cairn.count({ prefix: 'orders/', filter: { status: 'open' }, index: 'by-status' })).count, 1);
  await assert.rejects(cairn.createIndex('by-status', { ...definition, fields: ['n'] }), { code: 'index_refused' });
  await assert.rejects(cairn.createIndex('a', { ...definition, unique: true } as never), { code: 'invalid_query' });
  for (const deleted of [true, false]) assert.equal((await cairn.deleteIndex('by-status')).deleted, deleted);
  await assert.rejects(cairn.waitForIndex('by-status'), { code: 'index_not_found' });
});

test('a program sets, lists and deletes a schema', async (t) => {
  const cairn = node.client(t);
  const schema = { type: 'object', requried: ['name'] };
  const { version, unchecked } = await cairn.setSchema('user:', schema);
  assert.match(unchecked!.join(), /requried/);
  assert.equal((await cairn.setSchema('user:', schema)).version, version);
  assert.deepEqual(await cairn.listSchemas(), [{ prefix: 'user:', version, mode: 'enforce', schema }]);
  await assert.rejects(cairn.put('user:1', 1), { name: 'SchemaError' });
  await cairn.setSchema('user:', Buffer.from(' false '), { mode: 'warn' });
  await cairn.put('user:1', 1);
  await assert.rejects(cairn.setSchema('', schema), { code: 'invalid_key' });
  await assert.rejects(cairn.setSchema('user:', Buffer.from('{')), { code: 'invalid_json' });
  for (const wrong of [{ type: 5 }, { value: schema }])
    await assert.rejects(cairn.setSchema('user:', wrong), { code: 'invalid_schema' });
  for (const deleted of [true, false]) assert.equal((await cairn.deleteSchema('user:')).deleted, deleted);
});

test('concurrent changes of the catalog all succeed, and `close` waits for them', async (t) => {
  const cairn = node.client(t);
  const prefixes = ['c1:', 'c2:', 'c3:', 'c4:'];
  await Promise.all(prefixes.map((prefix) => cairn.setSchema(`old-${prefix}`, true)));
  const changes = Promise.all(
    prefixes.flatMap((prefix, i) => [
      cairn.deleteSchema(`old-${prefix}`),
      cairn.setSchema(prefix, true),
      cairn.setSchema('same:', { minProperties: i }),
    ]),
  );
  await Promise.all([changes, cairn.close()]);
  const other = node.client(t);
  const listed = (await other.listSchemas()).map(({ prefix }) => prefix);
  assert.deepEqual(listed, [...prefixes, 'same:']);
  for (const prefix of listed) await other.deleteSchema(prefix);
});

test('a validator in a schema is refused, and its conversion to draft-07 is enforced', async (t) => {
  const cairn = node.client(t);
  const $schema = 'http://json-schema.org/draft-07/schema#';
  await cairn.setSchema('zod:', { $schema, properties: { parse: { type: 'string' } } });
  await assert.rejects(cairn.put('zod:1', { parse: 5 }), { name: 'SchemaError' });
  const validator = { properties: { name: { def: { type: 'string' }, parse: String } } };
  await assert.rejects(cairn.setSchema('zod:', validator), { name: 'TypeError', message: /"zod:".*z\.toJSONSchema/ });
});

test('only an administrator changes indexes and schemas, and others see those of their keys', async (t) => {
  const access = peopledAccess();
  const catalog = { indexes: memoryIndexes(), schemas: memorySchemas() };
  const { server } = await startServer(t, {}, new NodeClock(), { access: access.known, catalog });
  const [root, ann] = ['root', 'ann'].map(
    (user) => new CairnClient({ endpoints: [`127.0.0.1:${server.port}`], token: access.tokenOf(user) }),
  ) as [CairnClient, CairnClient];
  afterwards(t, () => Promise.all([root.close(), ann.close()]));
  for (const name of ['orders', 'secret']) {
    await root.createIndex(name, { ...definition, prefix: `${name}/` });
    await root.setSchema(`${name}/`, true);
  }
  const changes = [
    ann.createIndex('a', definition),
    ann.deleteIndex('orders'),
    ann.setSchema('orders/', false),
    ann.deleteSchema('orders/'),
  ];
  await Promise.all(changes.map((change) => assert.rejects(change, { code: 'forbidden' })));
  assert.deepEqual(
    [...(await ann.listIndexes()), ...(await ann.listSchemas())].map(({ prefix }) => prefix),
    ['orders/', 'orders/'],
  );
  await assert.rejects(ann.waitForIndex('secret'), { code: 'index_not_found' });
});

test('a reader may repeat an identical index or schema, and other users cannot tell that it exists', async (t) => {
  const guarded = await GuardedNode.start(t);
  const { clientPort, httpPort } = guarded.running;
  const clientOf = (token: string): CairnClient => node.client(t, { endpoints: [`127.0.0.1:${clientPort}`], token });
  const token = await guarded.addUser('ann', { allow: [{ prefix: 'orders/', rights: ['read'] }] });
  const [ann, root] = [clientOf(token), clientOf(await guarded.tokenOf('root'))];
  const bob = clientOf(await guarded.addUser('bob', { allow: [{ prefix: 'other/', rights: ['read'] }] }));
  const schema = { $schema: 'http://json-schema.org/draft-07/schema#', type: 'object', format: 'x' };
  const declare = (cairn: CairnClient): Promise<unknown[]> =>
    Promise.all(
      [cairn.createIndex('a', definition), cairn.setSchema('orders/', schema)].map((call) => call.catch(String)),
    );
  const hidden = await declare(bob);
  for (const error of [...hidden, ...(await declare(ann))]) assert.match(String(error), /the right "admin"/);
  const { version } = await root.setSchema('orders/', schema);
  await root.createIndex('a', definition);
  const [index, set] = [await root.waitForIndex('a'), await ann.setSchema('orders/', schema)];
  assert.deepEqual([set.version, set.unchecked, set.revision! > 0], [version, ['/format'], true]);
  assert.deepEqual([await declare(ann), await declare(bob)], [[index, set], hidden]);
  const changes = [
    ann.createIndex('a', { ...definition, fields: ['n'] }),
    ann.setSchema('orders/', { ...schema, type: 'array' }),
    ann.setSchema('orders/', schema, { mode: 'warn' }),
  ];
  await Promise.all(changes.map((change) => assert.rejects(change, { code: 'forbidden' })));
  const environment = { CAIRN_URL: `http://127.0.0.1:${httpPort}`, CAIRN_TOKEN: token };
  const reordered = JSON.stringify(schema, Object.keys(schema).reverse(), 2);
  for (const line of ['index create a orders/ status', 'schema set orders/']) {
    assert.equal((await runCli(line.split(' '), reordered, environment)).code, 0, line);
  }
  for (const line of ['index create b orders/ status', 'schema set orders/ --warn', 'schema check orders/']) {
    assert.match((await runCli(line.split(' '), reordered, environment)).err, /the right "admin"/, line);
  }
});

test('the wait for an index outlasts the deadline of the client, and ends by its own deadline or signal', async (t) => {
  let polls = 0;
  const building = { name: 'a', ...definition, state: 'building', readyPartitions: 1, partitions: 4 } as const;
  const indexes = {
    ...memoryIndexes(),
    get: async () => ({ ...building, ...(++polls === 9 && { state: 'ready' as const }) }),
  };
  const { server } = await startServer(t, {}, new NodeClock(), { catalog: { indexes, schemas: memorySchemas() } });
  const cairn = node.client(t, { endpoints: [`127.0.0.1:${server.port}`], deadlineMs: 1000 });
  assert.equal((await cairn.waitForIndex('a')).state, 'ready');
  await assert.rejects(cairn.waitForIndex('a', { deadlineMs: 100 }), { name: 'DeadlineError' });
  await assert.rejects(cairn.waitForIndex('a', { signal: AbortSignal.timeout(30) }), { name: 'TimeoutError' });
});
