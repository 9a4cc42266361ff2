// A real etcd is the oracle of the etcd API. The same calls go to etcd and to Cairn, and all responses, errors and
// watch events must agree. CAIRN_TEST_FIRST_SEED and CAIRN_TEST_SEEDS choose other random calls.
//
// Wherever the files of this folder avoid or ignore an intended difference, a comment names its row in the guide.

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { RequestOp } from '../../../src/encoding/codec/etcd-messages.ts';
import type { Fields } from '../../../src/encoding/codec/etcd-protocol.ts';
import { read, tableRows } from '../../docs/pages.ts';
import { Cluster } from '../../integration/cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { call, member } from '../../integration/http-call.ts';
import { EtcdClient } from '../../../bench/runner/etcd-client.ts';
import { projectRoot } from '../../tidy/source-tree.ts';
import { compareElections, compareLocks } from './concurrency-calls.ts';
import { missing } from '../tool.ts';
import { bytes } from './random-requests.ts';
import { runSeed } from './random-run.ts';
import { startEtcd } from './start-etcd.ts';
import { ALL_KEYS, isUnavailable, shown, StorePair } from './store-pair.ts';

const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 3);
const MAX_ATTEMPTS = 3;

/** The keyspace has three replicas, so the nodes are a leader, two followers, and a node without a replica. */
async function startCairn(t: TestContext): Promise<string[]> {
  const options = { members: ['n1', 'n2', 'n3', 'n4'], partitions: 4, environment: { CAIRN_ETCD_PORT: '0' } };
  const cluster = await Cluster.start(temporaryDirectory(t), options);
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  const servers = cluster.names.map((name) => cluster.servers.get(name)!);
  for (const { managementPort } of servers) {
    await until('the new cluster has levelled its replicas', async () => {
      const { body } = await call(cluster.agent, managementPort, 'GET', '/api/v1/cluster', undefined, cluster.host);
      const members = member(body, 'members') as { waiting: number; moving: number } | null;
      return members?.waiting === 0 && members.moving === 0;
    });
  }
  const enabled = await call(
    cluster.agent,
    servers[0]!.managementPort,
    'POST',
    '/api/v1/etcd/enable',
    '{}',
    cluster.host,
  );
  assert.equal(enabled.status, 200, enabled.body);
  const announcements = servers.map(({ lines }) => lines.find((line) => line.includes('"msg":"listening"'))!);
  return announcements.map((line) => member(line, 'etcd') as string);
}

function puts(count: number, prefix: string): Fields<RequestOp>[] {
  return Array.from({ length: count }, (_, i) => ({
    requestPut: { key: bytes(`${prefix}/${i}`), value: bytes(`${i}`) },
  }));
}

async function sendRequestsAtLimits(stores: StorePair): Promise<void> {
  const key = bytes('key');
  for (const count of [127, 128, 129]) {
    await stores.call('Txn', { success: puts(count, 'flat') });
    await stores.call('Txn', { failure: [{ requestTxn: { success: puts(count, 'nested') } }] });
    await stores.call('Txn', { compare: Array.from({ length: count }, () => ({ key })) });
  }
  for (const kibibytes of [1535, 1537]) await stores.call('Put', { key, value: Buffer.alloc(kibibytes << 10, 'v') });
  await stores.call('Range', { key });
  await stores.call('Range', { key: Buffer.alloc(5000, 'g'), rangeEnd: Buffer.alloc(5000, 'z'), keysOnly: true });
  await stores.call('DeleteRange', { key: Buffer.alloc(5000, 'k') });
}

async function listInPages(stores: StorePair): Promise<void> {
  for (let i = 0; i < 40; i++) await stores.call('Txn', { success: puts(128, `list/${i}`) });
  const revision = stores.revisions.current;
  await stores.call('DeleteRange', { key: bytes('list/2'), rangeEnd: bytes('list/3'), prevKv: true });
  for (let key = ALL_KEYS.key, more = true; more;) {
    const page = (await stores.call('Range', { ...ALL_KEYS, key, revision, limit: 500 }))!;
    key = Buffer.concat([page.kvs.at(-1)!.key, bytes('\0')]);
    more = page.more;
  }
}

/** On a busy machine the lease may expire before its keys are attached, so each store runs by itself. */
async function eventsOfExpiry(client: EtcdClient): Promise<object> {
  const stream = client.stream('Watch');
  stream.send({ createRequest: { ...ALL_KEYS, filters: [0], prevKv: true } });
  await stream.next();
  for (let attempt = 1; ; attempt++) {
    const { ID, TTL } = await client.call('LeaseGrant', { TTL: -1 });
    const success = ['b', 'c', 'a'].map((key) => ({ requestPut: { key: bytes(key), lease: ID } }));
    const failure = await client.call('Txn', { success }).then(() => null, String);
    if (failure !== null && attempt < MAX_ATTEMPTS) continue;
    assert.equal(failure, null);
    const { header, events } = await stream.next();
    stream.close();
    return {
      isIdPositive: BigInt.asIntN(64, ID) > 0n,
      events: events.map(({ type, kv, prevKv }) => [
        type,
        kv.key,
        kv.modRevision === header.revision,
        prevKv?.lease === ID,
      ]),
      ttls: [
        TTL,
        (await client.call('LeaseKeepAlive', { ID })).TTL,
        (await client.call('LeaseTimeToLive', { ID })).TTL,
      ],
    };
  }
}

test('Cairn responds as etcd does', { skip: missing('etcd') }, async (t) => {
  const [etcdUrl, cairnUrls] = await Promise.all([startEtcd(t), startCairn(t)]);
  const etcd = await EtcdClient.connect(etcdUrl);
  const nodes = await Promise.all(cairnUrls.map((url) => EtcdClient.connect(url)));
  afterwards(t, () => [etcd, ...nodes].forEach((client) => client.close()));

  const compare = (title: string, run: (stores: StorePair) => Promise<void>): Promise<void> =>
    t.test(title, async () => {
      for (let attempt = 1; ; attempt++) {
        const stores = new StorePair(etcd, nodes);
        try {
          await stores.clear();
          return await run(stores);
        } catch (error) {
          const lastCall = `${title}, call ${stores.requests.length}: ${shown(stores.requests.at(-1))}`;
          const report = `${lastCall}\n"actual" is Cairn, and "expected" is etcd. ${String(error)}`;
          if (!isUnavailable(error) || attempt === MAX_ATTEMPTS) assert.fail(report);
          t.diagnostic(`${title} begins again after ${String(error)}`);
        }
      }
    });

  const totals = { calls: 0, events: 0 };
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    await compare(`random calls with CAIRN_TEST_FIRST_SEED=${seed}`, async (stores) => {
      totals.events += await runSeed(stores, seed);
      totals.calls += stores.requests.length;
    });
  }
  t.diagnostic(`compared ${totals.calls} random calls and ${totals.events} watch events`);
  await compare('requests at the limits', sendRequestsAtLimits);
  await compare('locks', compareLocks);
  await compare('elections', compareElections);
  await compare('a list in pages, each from another node', listInPages);
  await compare('the expiry of a lease whose id the server has chosen', async (stores) => {
    stores.assertSame(...(await Promise.all([eventsOfExpiry(nodes[0]!), eventsOfExpiry(etcd)])));
  });
});

test('the guide lists each difference that this test allows', () => {
  const folder = 'test/deploy/etcd';
  const sources = readdirSync(join(projectRoot(), folder)).map((file) => read(join(folder, file)));
  const allowed = Array.from(sources.join('').matchAll(/Difference\s"(.+?)"/g), ([, name]) => name);
  const listed = tableRows('docs/reference/etcd-differences.md').map(([name]) => name);
  assert.ok(allowed.length > 0);
  assert.deepEqual(
    allowed.filter((name) => !listed.includes(name)),
    [],
  );
});
