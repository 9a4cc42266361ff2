// The same HTTP requests go to the JSON gateways of etcd and of Cairn, and the statuses and bodies must agree.
// differential.test.ts covers the meaning of the calls, so these cases concentrate on their JSON.

import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { afterwards, SMALL, temporaryDirectory } from '../../integration/data-directory.ts';
import { startInProcess } from '../../integration/node-in-process.ts';
import { enableKeyspace } from '../../server/api/etcd/etcd-node.ts';
import { base64, callJson, linesOf, openJson } from '../../server/api/etcd/gateway-client.ts';
import { projectRoot } from '../../tidy/source-tree.ts';
import { missing } from '../tool.ts';
import { startEtcd } from './start-etcd.ts';

type Case = readonly [path: string, body: object | string];

/** Debian's packages are installed for this Python. */
const PYTHON = '/usr/bin/python3';
const [a, b, c] = ['a', 'b', 'c'].map(base64);
const ALL = { key: 'AA==', range_end: 'AA==' };
const LEASE = '9223372036854775807';
/** Only the type of these members must agree. */
const OWN_VALUES = /revision$|^(?:rev|cluster_id|member_id|raft_term)$/;

const CALLS: readonly Case[] = [
  ['kv/range', { key: a }],
  ['kv/put', { key: a, value: '+/8=' }],
  ['kv/put', { key: a, value: b, prevKv: true, lease: 0, unknown: [{}] }],
  ['kv/put', { key: b, value: null }],
  ['kv/put', `\n{ "key": "${c}",\r\n "value": "1234567890123456\\n78\\/0" } and more`],
  ['kv/range', ALL],
  ['kv/range', { key: a, rangeEnd: c, keysOnly: true }],
  ['kv/range', { ...ALL, sort_order: 'DESCEND', sort_target: 'VALUE', limit: '2' }],
  ['kv/range', { ...ALL, sort_order: 2, sort_target: 3, limit: 1 }],
  ['kv/range', { ...ALL, count_only: true, revision: -1 }],
  ['lease/grant', `{"ID":${LEASE},"TTL":600}`],
  ['lease/leases', ''],
  ['kv/lease/leases', {}],
  ['lease/grant', { ID: -2, TTL: '600' }],
  ['kv/put', `{"key":"${b}","value":"1234567890123456","lease": ${LEASE}}`],
  ['kv/put', { key: c, lease: '-2' }],
  ['kv/range', ALL],
  ['lease/timetolive', { ID: LEASE, keys: true }],
  ['kv/lease/timetolive', { ID: 5 }],
  ['lease/keepalive', `{"ID":${LEASE}}`],
  ['lease/keepalive', { ID: 5 }],
  ['kv/txn', { compare: [{ key: b, target: 'LEASE', lease: LEASE }], success: [{ requestRange: { key: b } }] }],
  ['kv/txn', { compare: [{ key: a, target: 'CREATE', createRevision: 0 }], failure: [{ request_put: { key: a } }] }],
  ['kv/txn', { compare: [{ key: a, result: 'NOT_EQUAL', target: 3, value: c }], success: [] }],
  ['kv/txn', { success: [{ request_delete_range: { key: a, prev_kv: true } }] }],
  ['kv/lease/revoke', { ID: -2 }],
  ['kv/deleterange', { ...ALL, prev_kv: true }],
  ['kv/put', ''],
  ['kv/put', { key: a, lease: 5 }],
  ['kv/put', { key: a, value: base64('x'.repeat(1_600_000)) }],
  ['kv/range', { key: a, revision: LEASE }],
  ['kv/compaction', { revision: LEASE }],
  ['lease/grant', { ID: LEASE, TTL: 600 }],
  ['lease/revoke', { ID: 5 }],
];

/** The texts of these errors come from the JSON parsers, and differ. */
const MALFORMED: readonly Case[] = [
  ...['{', '[]', 'key=a', "{'key':1}", '{"key":"YQ==",}'].map((body): Case => ['kv/put', body]),
  ...['foo', 'a b=', '-_8=', 'YQ==YQ==', 5, {}].map((key): Case => ['kv/put', { key }]),
  ...['', 'x', 1.5, true, '9223372036854775808'].map((limit): Case => ['kv/range', { key: a, limit }]),
  ['kv/range', { key: a, sort_order: 'descend' }],
  ['kv/range', { key: a, keys_only: 1 }],
  ['kv/txn', { compare: {} }],
];

function comparable(json: string): unknown {
  return JSON.parse(json, function (this: object, name, value: unknown) {
    // The remaining time of a lease depends on the moment of the call.
    return OWN_VALUES.test(name) || (name === 'TTL' && 'grantedTTL' in this) ? typeof value : value;
  });
}

async function outcomeOf(url: string, [path, body]: Case): Promise<[status: string, body: unknown]> {
  const response = await callJson(`${url}/v3/${path}`, body);
  // Debian builds etcd with an old grpc-gateway, which has the status 412 for FailedPrecondition. It is 400 today.
  return [response.slice(0, 3).replace('412', '400'), comparable(response.slice(4))];
}

async function watchEvents(url: string): Promise<unknown[]> {
  const found: string[] = [];
  for (const [options, count] of [
    [{ prev_kv: true }, 2],
    [{ filters: ['NOPUT'], watch_id: 7 }, 1],
    [{ filters: [1] }, 1],
  ] as const) {
    const response = await openJson(`${url}/v3/watch`, { create_request: { key: a, ...options } });
    const next = linesOf(response);
    found.push(await next());
    await callJson(`${url}/v3/kv/put`, { key: a, value: b });
    if (count === 2) found.push(await next());
    await callJson(`${url}/v3/kv/deleterange`, { key: a });
    found.push(await next());
    response.destroy();
  }
  return found.map(comparable);
}

async function lockAndElection(url: string): Promise<unknown[]> {
  const call = (path: string, body: object): Promise<string> => callJson(`${url}/v3/${path}`, body);
  await call('lease/grant', { ID: 77, TTL: 600 });
  const lock = await call('lock/lock', { name: a, lease: 77 });
  const found = [lock, await call('lock/unlock', JSON.parse(lock.slice(4)) as object)];
  const campaign = await call('election/campaign', { name: b, lease: 77, value: a });
  const { leader } = JSON.parse(campaign.slice(4)) as { leader: object };
  const observer = await openJson(`${url}/v3/election/observe`, { name: b });
  const next = linesOf(observer);
  const observed = [await next()];
  found.push(campaign, await call('election/proclaim', { leader, value: c }));
  observed.push(await next());
  observer.destroy();
  for (const method of ['leader', 'resign', 'leader'])
    found.push(await call(`election/${method}`, { name: b, leader }));
  return [...found.map((response) => [response.slice(0, 3), comparable(response.slice(4))]), observed.map(comparable)];
}

async function startNode(t: TestContext): Promise<string> {
  const node = await startInProcess(temporaryDirectory(t), [...SMALL, '--partitions', '1', '--etcd-port', '0']);
  afterwards(t, () => node.stop());
  await enableKeyspace(`http://127.0.0.1:${node.managementPort}`);
  return `http://127.0.0.1:${node.etcdPort}`;
}

test("the JSON gateway responds like etcd's", { skip: missing('etcd') }, async (t) => {
  const [etcd, cairn] = await Promise.all([startEtcd(t), startNode(t)]);
  const compare = (name: string, run: (url: string) => Promise<unknown>): Promise<void> =>
    t.test(name.slice(0, 120), async () => assert.deepEqual(await run(cairn), await run(etcd)));
  for (const call of CALLS) await compare(JSON.stringify(call), (url) => outcomeOf(url, call));
  for (const call of MALFORMED) {
    await compare(JSON.stringify(call), async (url) => {
      const [status, body] = await outcomeOf(url, call);
      return [status, (body as { code: number }).code];
    });
  }
  await compare('watches', watchEvents);
  await compare('a lock and an election', lockAndElection);
});

const skip =
  spawnSync(PYTHON, ['-c', 'import etcd3gw']).status !== 0 &&
  'etcd3gw is not installed (Debian: apt-get install python3-etcd3gw)';

test('etcd3gw uses keys, leases, locks and watches', { skip }, async (t) => {
  const script = join(projectRoot(), 'test/deploy/etcd/etcd3gw-program.py');
  await promisify(execFile)(PYTHON, [script, new URL(await startNode(t)).port], { env: {}, timeout: 120_000 });
});
