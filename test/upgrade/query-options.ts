// Release 0.2.0 has no projections, array positions, sorted groups or writes by a filter. A node that ignored one of
// these options would return a wrong result, or delete a whole prefix.
import assert from 'node:assert/strict';
import type { CairnClient } from '../../src/client/index.js';
import { TODAY } from './builds.js';
import type { Nodes } from './nodes.js';

const prefix = 'options:';
const VALUES = Array.from({ length: 12 }, (_, n) => ({ n, loc: [n % 3, 9] }));
const filter = { n: { $gte: 4 } };
const POSITION = '$.loc[0]';
const READS: readonly (readonly [read: (client: CairnClient) => Promise<unknown>, expected: unknown])[] = [
  [(client) => firstValue(client.query({ prefix, sort: ['-n'], fields: ['n'] })), { n: 11 }],
  [(client) => firstValue(client.query({ prefix, sort: ['n'], filter: { [POSITION]: 1 } })), VALUES[1]],
  [(client) => firstValue(client.query({ prefix, sort: [`-${POSITION}`, 'n'] })), VALUES[2]],
  [async (client) => (await client.aggregate({ prefix, groupBy: [POSITION] })).groups.length, 3],
  [async (client) => (await client.aggregate({ prefix, groupBy: ['n'], limit: 2 })).groups.length, 2],
  [async (client) => (await client.aggregate({ prefix, groupBy: ['n'], sort: ['-n'] })).groups[0]?.by, [11]],
];

/** The first node runs the release. */
export async function checkReleaseRejectsQueryOptions(nodes: Nodes): Promise<void> {
  await withValues(nodes, async (client) => {
    for (const [read] of READS) await assert.rejects(read(client), { code: /^(?:invalid_query|not_implemented)$/ });
    await assert.rejects(client.patchMany({ prefix, filter, patch: { n: 0 } }), { code: 'not_implemented' });
    await assert.rejects(client.deleteMany({ prefix, filter }), { code: 'not_implemented' });
    assert.equal((await nodes.call('http', 'POST', '/query/delete', { body: { prefix, filter } })).status, 404);
    const { code, err } = await nodes.cairn(TODAY, ['del', '--prefix', prefix, '--filter', '{n: 1}', '--yes']);
    assert.notEqual(code, 0);
    assert.match(err, /runs an older release/);
    assert.deepEqual(await storedValues(client), VALUES);
  });
}

/** The first node runs today's build and has all partitions. The other nodes run the release. */
export async function checkQueryOptionsInMixedCluster(nodes: Nodes): Promise<void> {
  await withValues(nodes, async (client) => {
    for (const [read, expected] of READS) assert.deepEqual(await read(client), expected);
    const index = await nodes.call('http', 'PUT', '/indexes/early', { body: { prefix, fields: [POSITION] } });
    assert.equal(index.status, 501);
    await client.patchMany({ prefix, filter, patch: { isOld: true } });
    await client.deleteMany({ prefix, filter: { isOld: true } });
    assert.deepEqual(await storedValues(client), VALUES.slice(0, 4));
  });
}

async function withValues(nodes: Nodes, check: (client: CairnClient) => Promise<void>): Promise<void> {
  const client = nodes.client(TODAY, nodes.token, nodes.endpoints.slice(0, 1));
  await Promise.all(VALUES.map((value) => client.put(prefix + value.n.toString(16), value)));
  await check(client);
  await client.deleteRange({ prefix });
}

async function firstValue(items: AsyncIterable<{ readonly value: unknown }>): Promise<unknown> {
  for await (const { value } of items) return value;
  return undefined;
}

async function storedValues(client: CairnClient): Promise<unknown[]> {
  const values = [];
  for await (const { value } of client.range({ prefix })) values.push(value);
  return values;
}
