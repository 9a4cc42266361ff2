// What programs do with the client and the command of a release. The node is one of today's build,
// and alone: it never loses its leadership, so every call has one right answer.
import assert from 'node:assert/strict';
import type { CairnClient } from '../../src/client/index.js';
import { hasFeature, TODAY, type Build } from './builds.js';
import { FIXTURE_KEY_NAME } from './encryption.js';
import type { Nodes } from './nodes.js';
import { LATER } from './stored-state.js';

export async function runOldClient(nodes: Nodes, build: Build): Promise<void> {
  const client = nodes.client(build);
  const prefix = `${LATER}client:`;
  const [a, b, c] = ['a', 'b', 'c'].map((name) => prefix + name) as [string, string, string];
  const first = await client.put(a, { n: 1 }, { ifAbsent: true });
  const { revision } = await client.put(a, { n: 2 }, { ifRevision: first.revision });
  await assert.rejects(client.put(a, 0, { ifRevision: first.revision }), { currentRevision: revision });
  assert.deepEqual(await client.get(a, { at: first.revision }), { value: { n: 1 }, revision: first.revision });
  assert.deepEqual((await client.get(a, { consistency: 'stale' }))?.value, { n: 2 });
  const results = await client.batch([{ put: b, value: 2, ttlSeconds: 3600 }, { delete: c }]);
  assert.deepEqual(
    results.map(({ error }) => error),
    [undefined, undefined],
  );
  const [, expiring, none] = await client.getMany([a, b, c]);
  assert.ok(expiring?.expiresAt instanceof Date);
  assert.equal(none, null);
  const keys = [];
  for await (const { key } of client.range({ prefix, reverse: true, pageItems: 1 })) keys.push(key);
  assert.deepEqual(keys, [b, a]);
  assert.equal((await client.delete(b, { ifExists: true })).deleted, true);
  await runCallsOfVersion5(client, prefix, revision);
  if (hasFeature(build, 'indexes')) await runQueries(client, `${LATER}query:`);
  if (hasFeature(build, 'expiring-increments')) await runWebCalls(client, `${LATER}web:`);
}

async function runWebCalls(client: CairnClient, prefix: string): Promise<void> {
  await client.setSchema(prefix, { type: 'object' });
  assert.ok((await client.listSchemas()).some((schema) => schema.prefix === prefix));
  await client.createIndex('by-visits', { prefix, fields: ['stats.visits'] });
  for (const by of [1, 2, 3]) {
    assert.equal(await client.increment(prefix + by, { path: 'stats.visits', by, ttlSeconds: 3600 }), by);
  }
  assert.equal((await client.waitForIndex('by-visits')).state, 'ready');
  assert.equal((await client.count({ prefix, filter: { 'stats.visits': { $gt: 1 } } })).count, 2);
  const range = { prefix, limit: 2 };
  const query = { ...range, sort: ['-stats.visits'] };
  const secondPages = [
    await client.rangePage({ ...range, after: (await client.rangePage(range)).cursor }),
    await client.queryPage({ ...query, after: (await client.queryPage(query)).cursor }),
  ];
  assert.deepEqual(
    secondPages.map(({ items }) => items.map(({ key }) => key)),
    [[`${prefix}3`], [`${prefix}1`]],
  );
  assert.equal((await client.deleteIndex('by-visits')).deleted, true);
  assert.equal((await client.deleteSchema(prefix)).deleted, true);
}

async function runQueries(client: CairnClient, prefix: string): Promise<void> {
  const { revision } = await client.txn({ success: [1, 2, 3].map((n) => ({ put: prefix + n, value: { n } })) });
  const filter = { n: { $gt: 1 } };
  const values = [];
  for await (const { value } of client.query({ prefix, filter, sort: ['-n'], pageItems: 1 })) values.push(value);
  assert.deepEqual(values, [{ n: 3 }, { n: 2 }]);
  const { groups } = await client.aggregate({ prefix, filter, compute: { sum: { $sum: 'n' } } });
  assert.deepEqual(groups[0]?.values, { sum: 5 });
  assert.match(JSON.stringify(await client.explain({ prefix: 'log:doc:', filter: { a: 7 }, index: true })), /log-by-a/);
  await client.put(`${prefix}3`, { n: 0 });
  for await (const { type, key } of client.watch({ prefix, filter, since: revision })) {
    assert.deepEqual([type, key], ['leave', `${prefix}3`]);
    break;
  }
}

/** The key `a` below the prefix has `{"n":2}` from `revision` on. */
async function runCallsOfVersion5(client: CairnClient, prefix: string, revision: number): Promise<void> {
  const key = `${prefix}a`;
  await client.patch(key, { m: 1 });
  await client.lock(prefix, {}, () =>
    client.transaction(async (tx) => tx.put(`${prefix}copy`, (await tx.get(key))?.value)),
  );
  assert.deepEqual((await client.get(`${prefix}copy`))?.value, { n: 2, m: 1 });
  for await (const { type, value, previous } of client.watch({ key, since: revision, previous: true })) {
    assert.deepEqual({ type, value, previous }, { type: 'put', value: { n: 2, m: 1 }, previous: { n: 2 } });
    break;
  }
  await assert.rejects(client.put(`log:user:${LATER}`, {}), { code: 'schema_violation' });
  assert.equal((await client.count({ prefix })).count, 2);
  assert.equal((await client.deleteRange({ prefix })).deleted, 2);
}

export async function runOldCommand(nodes: Nodes, build: Build): Promise<void> {
  const cairn = async (args: string[], code = 0, input = ''): Promise<string> => {
    const ended = await nodes.cairn(build, [...args, '--timeout-ms', '120000'], input);
    assert.equal(ended.code, code, `cairn ${args.join(' ')}: ${ended.out}${ended.err}`);
    return ended.out;
  };
  const prefix = `${LATER}command:`;
  await cairn(['put', `${prefix}a`, '{"n":1}']);
  await cairn(['put', `${prefix}a`, '2', '--if-absent'], 4);
  assert.deepEqual(JSON.parse(await cairn(['get', `${prefix}a`, '-o', 'raw'])), { n: 1 });
  await cairn(['batch'], 0, `{"key":"${prefix}b","value":2,"ttl":3600}\n{"delete":"${prefix}a"}\n`);
  await cairn(['get', `${prefix}a`], 3);
  const { key, value } = JSON.parse(await cairn(['range', prefix])) as { key: string; value: unknown };
  assert.deepEqual([key, value], [`${prefix}b`, 2]);
  assert.match(await cairn(['cluster', 'status']), /^(?:a +)?n1 +serving /m);
  assert.match(await cairn(['schema', 'get', 'log:user:']), /"required"/);
  assert.match(await cairn(['user', 'list']), /^ann +clerk/m);
  assert.match(await cairn(['export', prefix]), /"done":true,"count":1/);
  if (!hasFeature(build, 'mirrors')) return;
  assert.match(await cairn(['index', 'list']), /log-by-a/);
  assert.match(await cairn(['feed', 'list']), /accounts.*paused/);
  assert.match(await cairn(['key', 'status']), new RegExp(FIXTURE_KEY_NAME));
  assert.match(await cairn(['mirror', 'status']), /source/);
  if (!hasFeature(build, 'splits')) return;
  assert.match(await cairn(['cluster', 'split']), /partition/);
  // With escapes, this value would exceed the size limit, and commands up to 0.6.0 store escapes.
  const indented = Buffer.from(`[${'\n\t\t1,'.repeat(140_000)}\n1]`);
  await nodes.client(TODAY).putRaw(`${prefix}indented`, indented, { contentType: 'application/json' });
  await cairn(['import'], 0, await cairn(['export', prefix]));
}
