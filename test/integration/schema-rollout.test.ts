import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { SILENT_LOGGER, type LogFields } from '../../src/base/logger.ts';
import { CairnClient } from '../../src/client/index.ts';
import { runCli, type Ran } from '../cli/run-cli.ts';
import { GuardedNode } from '../server/node/guarded-node.ts';
import { afterwards, SMALL, temporaryDirectory, until } from './data-directory.ts';
import { startSourceAndEdge } from './mirror-processes.ts';
import { startInProcess } from './node-in-process.ts';

function schemaWith(...names: string[]): object {
  return { additionalProperties: false, properties: Object.fromEntries(names.map((name) => [name, true])) };
}

const [FIRST, SECOND] = [schemaWith('name'), schemaWith('name', 'phone')];

interface Stage {
  readonly root: CairnClient;
  /** Has no right `admin`, and may read and write under the prefix. */
  readonly userOf: (name: string, prefix: string) => Promise<CairnClient>;
  readonly cairn: (line: string, schema?: object) => Promise<Ran>;
  readonly put: (query: string) => Promise<Response>;
  /** The node's log lines about schemas and indexes. */
  readonly logged: readonly LogFields[];
}

async function stage(t: TestContext): Promise<Stage> {
  const logged: LogFields[] = [];
  const info = (fields: LogFields, message: string): void => {
    if (/^(a schema|an index) was changed$/.test(message)) logged.push(fields);
  };
  const directory = temporaryDirectory(t);
  const running = await startInProcess(directory, [...SMALL, '--partitions', '4'], { ...SILENT_LOGGER, info });
  afterwards(t, () => running.stop());
  const node = await GuardedNode.guard({ running, directory });
  const clientOf = (token: string): CairnClient => {
    const client = new CairnClient({ endpoints: [`127.0.0.1:${running.clientPort}`], token, strict: true });
    afterwards(t, () => client.close());
    return client;
  };
  const token = await node.tokenOf('root');
  const http = ['--http', `127.0.0.1:${running.httpPort}`];
  const management = ['--management', `127.0.0.1:${running.managementPort}`];
  const portsOf = (line: string): string[] => {
    if (line.startsWith('restore')) return [...http, ...management, '--endpoints', `127.0.0.1:${running.clientPort}`];
    return line.startsWith('backup') ? management : http;
  };
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  return {
    root: clientOf(token),
    userOf: async (name, prefix) =>
      clientOf(await node.addUser(name, { allow: [{ prefix, rights: ['read', 'write'] }] })),
    cairn: (line, schema) =>
      runCli([...line.split(' '), ...portsOf(line)], JSON.stringify(schema ?? null), { CAIRN_TOKEN: token }),
    put: (query) => fetch(`http://${http[1]}/api/v1/schemas/user:?${query}`, { method: 'PUT', headers, body: '{}' }),
    logged,
  };
}

async function stored(client: CairnClient): Promise<unknown[]> {
  return (await client.listSchemas()).flatMap(({ schemaVersion, mode, schema }) => [schemaVersion, mode, schema]);
}

test('a restart of the old release does not put its schema back', async (t) => {
  const { root } = await stage(t);
  await root.setSchema('user:', FIRST, { schemaVersion: 1 });
  const { version } = await root.setSchema('user:', SECOND, { schemaVersion: 2 });
  await root.put('user:1', { name: 'Ann', phone: '555' });
  const kept = await root.setSchema('user:', FIRST, { schemaVersion: 1 });
  assert.deepEqual([kept.version, kept.schemaVersion], [version, 2]);
  await root.put('user:2', { name: 'Bob', phone: '556' });
  await root.patch('user:1', { name: 'Anna' });
  await assert.rejects(root.put('user:3', { age: 1 }), { code: 'schema_violation' });
});

test('both releases restart at each step of a rollout with --warn, with and without the right admin', async (t) => {
  const { root, userOf, cairn } = await stage(t);
  const app = await userOf('app', 'user:');
  await root.setSchema('user:', FIRST, { schemaVersion: 1 });
  for (const [flags, mode] of [
    [' --schema-version 2 --warn', 'warn'],
    ['', 'enforce'],
    [' --warn', 'warn'],
  ]) {
    const { out, err } = await cairn(`schema set user:${flags}`, SECOND);
    assert.match(out, new RegExp(`^PREFIX +VERSION +MODE +SCHEMA-VERSION\nuser: +\\d +${mode} +2\n$`), err);
    for (const client of [root, app]) {
      await client.setSchema('user:', FIRST, { schemaVersion: 1 });
      await client.setSchema('user:', SECOND, { schemaVersion: 2 });
      await client.setSchema('user:', SECOND, { schemaVersion: 2, mode: 'warn' });
    }
    assert.deepEqual(await stored(app), [2, mode, SECOND]);
  }
  assert.match((await cairn('schema set user: --schema-version 1', FIRST)).err, /higher schema version 2/);
  assert.match((await cairn('schema set user: --schema-version 2', SECOND)).err, /the mode stays warn/);
  assert.match((await cairn('schema get')).out, /MODE +SCHEMA-VERSION +SCHEMA\nuser: +4 +warn +2 /);
  assert.equal((await cairn('schema get -o raw')).out, `user:\t4\twarn\t${JSON.stringify(SECOND)}\t2\n`);
});

test('the first schema version of an unchanged schema needs no right admin, and changes nothing', async (t) => {
  const { root, userOf } = await stage(t);
  const app = await userOf('app', 'user:');
  await root.setSchema('user:', FIRST);
  await app.setSchema('user:', FIRST, { schemaVersion: 1 });
  await assert.rejects(app.setSchema('user:', FIRST, { schemaVersion: 1, mode: 'warn' }), { code: 'forbidden' });
  await assert.rejects(app.setSchema('user:', SECOND, { schemaVersion: 1 }), { code: 'forbidden' });
  assert.deepEqual(await stored(app), [undefined, 'enforce', FIRST]);
});

test('a schema version belongs to one schema, and ends with that schema', async (t) => {
  const { root } = await stage(t);
  await root.setSchema('user:', SECOND);
  await root.setSchema('user:', SECOND, { schemaVersion: 2 });
  await assert.rejects(root.setSchema('user:', FIRST, { schemaVersion: 2 }), { code: 'invalid_schema' });
  const reordered = Object.fromEntries(Object.entries(SECOND).reverse());
  await root.setSchema('user:', reordered, { schemaVersion: 2 });
  await root.setSchema('user:', reordered);
  assert.deepEqual(await stored(root), [2, 'enforce', SECOND]);
  await root.setSchema('user:', FIRST);
  assert.deepEqual(await stored(root), [undefined, 'enforce', FIRST]);
  await root.setSchema('user:', SECOND, { schemaVersion: Number.MAX_SAFE_INTEGER });
  assert.deepEqual(await stored(root), [Number.MAX_SAFE_INTEGER, 'enforce', SECOND]);
  await root.deleteSchema('user:');
  assert.equal((await root.setSchema('user:', FIRST, { schemaVersion: 1 })).schemaVersion, 1);
});

test('a schema version is a whole number from 1', async (t) => {
  const { root, put, cairn } = await stage(t);
  for (const text of ['', '0', '-1', '1.5', 'x', String(2 ** 53)])
    assert.equal((await put(`schemaVersion=${text}`)).status, 400, text);
  await assert.rejects(root.setSchema('user:', FIRST, { schemaVersion: 0 }), /schemaVersion/);
  assert.equal((await cairn('schema set user: --schema-version 0', FIRST)).code, 2);
  assert.deepEqual(await stored(root), []);
});

test('without the right admin, a higher version is forbidden, and a hidden schema looks like a missing one', async (t) => {
  const { root, userOf } = await stage(t);
  const [app, stranger] = [await userOf('app', 'user:'), await userOf('stranger', 'other:')];
  const probe = (): Promise<unknown[]> =>
    Promise.all([1, 2, 3].map((schemaVersion) => stranger.setSchema('user:', SECOND, { schemaVersion }).catch(String)));
  const missing = await probe();
  assert.match(String(missing[0]), /the right "admin"/);
  await root.setSchema('user:', SECOND, { schemaVersion: 2 });
  assert.deepEqual(await probe(), missing);
  await assert.rejects(app.setSchema('user:', SECOND, { schemaVersion: 3 }), { code: 'forbidden' });
  await assert.rejects(app.setSchema('user:', FIRST, { schemaVersion: 2 }), { code: 'forbidden' });
});

test('the log has one line for each change of a schema or an index, with its caller', async (t) => {
  const { root, cairn, logged } = await stage(t);
  const twice = (call: () => Promise<unknown>): Promise<unknown> => Promise.all([call(), call()]);
  await twice(() => root.setSchema('user:', FIRST, { schemaVersion: 2 }));
  await root.setSchema('user:', SECOND, { schemaVersion: 1 });
  await twice(() => cairn('schema set user: --warn', FIRST));
  await twice(() => cairn('schema del user:'));
  await twice(() => cairn('index create a user: name'));
  await twice(() => root.deleteIndex('a'));
  const changes = logged.map(({ user, address, requestId, ...change }) => {
    assert.deepEqual([user, address, typeof requestId], ['root', '127.0.0.1', 'string']);
    return change;
  });
  assert.deepEqual(changes, [
    { prefix: 'user:', change: 'set', version: 1, mode: 'enforce', schemaVersion: 2 },
    { prefix: 'user:', change: 'set', version: 2, mode: 'warn', schemaVersion: 2 },
    { prefix: 'user:', change: 'deleted', version: 3 },
    { index: 'a', change: 'created', prefix: 'user:', fields: ['name'] },
    { index: 'a', change: 'deleted' },
  ]);
});

test('a restore brings back the schema version of the backup, even over a higher one', async (t) => {
  const { root, cairn } = await stage(t);
  const folder = temporaryDirectory(t);
  await root.setSchema('user:', FIRST, { schemaVersion: 1 });
  await root.put('user:1', { name: 'Ann' });
  assert.equal((await cairn(`backup start ${folder}`)).code, 0);
  await until('the backup has the schema', async () =>
    (await cairn(`restore ${folder} --to newest --all --dry-run`)).err.includes('set the schemas'),
  );
  await cairn('backup stop');
  await root.setSchema('user:', SECOND, { schemaVersion: 2 });
  const { code, err } = await cairn(`restore ${folder} --to newest --all`);
  assert.deepEqual([code, await stored(root)], [0, [1, 'enforce', FIRST]], err);
});

test('a mirror has the schema version of its source, and accepts a lower one', async (t) => {
  const { source, edge } = await startSourceAndEdge(t);
  await source.api('PUT', 'schemas/user:?schemaVersion=2', SECOND);
  await until('the edge has the schema', async () => (await edge.api('GET', 'schemas/user:')).status === 200);
  assert.equal((await edge.api('PUT', 'schemas/user:?schemaVersion=1', FIRST)).status, 200);
  assert.equal((await edge.api('PUT', 'schemas/user:?schemaVersion=3', FIRST)).status, 409);
});
