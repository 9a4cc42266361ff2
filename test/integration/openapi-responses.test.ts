import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { localPort } from '../../bench/runner/loopback.ts';
import { mediaTypeOf } from '../../src/base/media-type.ts';
import type { ClusterStatus } from '../../src/base/cluster-json.ts';
import type { FeedJson } from '../../src/base/feed-json.ts';
import type { MirrorStatusJson } from '../../src/base/mirror-json.ts';
import type { PluginsJson } from '../../src/base/plugin-json.ts';
import { CairnClient } from '../../src/client/index.ts';
import { keyLine } from '../../src/encoding/codec/encryption-keys.ts';
import { servedOpenApi } from '../../src/server/api/operations/openapi.ts';
import { testKey } from '../encoding/codec/test-keys.ts';
import { Cluster } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { differences, jsonRoutes, type OpenApi, type Route } from './described-responses.ts';
import { SingleNode, startSourceAndEdge } from './mirror-processes.ts';
import type { ServerProcess } from './server-process.ts';

const DOCUMENT = JSON.parse(JSON.stringify(servedOpenApi())) as OpenApi;
const ROUTES = jsonRoutes(DOCUMENT);
const OF_PLUGIN = 'the plugin defines the response';
/** The JSON routes whose responses this test does not check, with the reasons. */
const UNCHECKED: Readonly<Record<string, string>> = {
  getPluginRoute: OF_PLUGIN,
  postPluginRoute: OF_PLUGIN,
  putPluginRoute: OF_PLUGIN,
  patchPluginRoute: OF_PLUGIN,
  deletePluginRoute: OF_PLUGIN,
  restoreSetting: 'each setting of this release has its own way into a restored cluster, so the call never succeeds',
  openapi: 'the OpenAPI specification defines the response',
};
const PASSWORD = 'correct horse battery';
const PLUGIN = `export default ({ route, trigger }) => {
  route('GET', '/hello', () => 1);
  trigger('fails', { prefix: 'user:' }, () => { throw new Error('no'); });
};`;

interface Request {
  /** Replaces the variable of the path. */
  readonly name?: string;
  readonly query?: string;
  /** Bytes are sent as they are, and any other body as JSON. */
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  /** The default is any status of success. */
  readonly status?: number;
}

const called = new Set<string>();
const found = new Set<string>();

/** Calls the routes of one node by their operation ids, and compares each response with its schema. */
class Caller {
  token = '';
  readonly #url: string;

  constructor({ host, managementPort }: ServerProcess) {
    this.#url = `http://${host}:${managementPort}`;
  }

  async call<Json = Record<string, unknown>>(id: string, request: Request = {}): Promise<Json> {
    const { status } = request;
    const route = ROUTES.get(id)!;
    let response!: Response;
    let text = '';
    // On a busy machine, a cluster may lose its leader at any time.
    await until(`${id} is served`, async () => {
      response = await this.#send(route, request);
      text = await response.text();
      return response.status !== 503 || status === 503;
    });
    assert.ok(status === undefined ? response.ok : response.status === status, `${id}: ${response.status} ${text}`);
    const schema =
      route.responses[response.status]?.content?.[mediaTypeOf(response.headers.get('content-type')!)]?.schema;
    assert.ok(schema !== undefined, `${id} describes no JSON for the status ${response.status}`);
    const json: unknown = JSON.parse(text);
    for (const line of differences(DOCUMENT, schema, json, id)) found.add(line);
    called.add(id);
    return json as Json;
  }

  async callEach(...ids: string[]): Promise<void> {
    for (const id of ids) await this.call(id);
  }

  /** Repeats a call until its response is in the wanted state. */
  until<Json = Record<string, unknown>>(id: string, holds: (json: Json) => boolean, request?: Request): Promise<void> {
    return until(`${id}: ${String(holds)}`, async () => holds(await this.call<Json>(id, request)));
  }

  #send({ method, path }: Route, { name = '', query, body, headers }: Request): Promise<Response> {
    const isBytes = body instanceof Uint8Array;
    return fetch(`${this.#url}${path.replace(/\{\w+\}/, name)}${query ? `?${query}` : ''}`, {
      method,
      headers: {
        ...(body !== undefined && { 'content-type': isBytes ? 'image/png' : 'application/json' }),
        ...(this.token !== '' && { authorization: `Bearer ${this.token}` }),
        ...headers,
      },
      ...(body !== undefined && { body: isBytes ? body : JSON.stringify(body) }),
    });
  }
}

test('/openapi.json describes every member of the responses of real nodes', async (t) => {
  const folder = temporaryDirectory(t);
  const [plugin, keys] = [join(folder, 'plugin.mjs'), join(folder, 'keys')];
  writeFileSync(plugin, PLUGIN);
  writeFileSync(keys, keyLine(testKey(1)), { mode: 0o600 });
  const [webhook, etcdPort] = [await startFailingWebhook(t), await localPort(1)];
  const flags = {
    '--plugin': `shop=${plugin}`,
    '--encryption-key-file': keys,
    '--feed-allow': `${webhook},${folder}`,
    '--etcd-port': String(etcdPort),
    '--slow-request-ms': '1',
  };
  const node = await (await new SingleNode(t, Object.entries(flags).flat()).start()).ready();
  const api = new Caller(node.server);
  await api.until<PluginsJson>('listPlugins', ({ items }) => items[0]?.state === 'running');

  await t.test('keys', (t) => callKeys(t, api, node));
  await t.test('queries and indexes', () => callQueries(api));
  await t.test('schemas', () => callSchemas(api));
  await t.test('etcd', () => callEtcd(api, etcdPort));
  await t.test('users, roles and tokens', () => callAccess(api, node));
  await t.test('feeds', () => callFeeds(api, webhook, join(folder, 'feed')));
  await t.test('backups', () => callBackups(api, join(folder, 'backup')));
  await t.test('diagnosis', () => callDiagnosis(api));
  await t.test('the status of a node', () => callStatus(api));
  await t.test('a cluster with zones', callCluster);
  await t.test('an edge', callEdge);
  await t.test('a standby', callStandby);

  assert.deepEqual([...found].sort(), []);
  const notCalled = [...ROUTES.keys()].filter((id) => !called.has(id));
  assert.deepEqual(
    notCalled.sort(),
    Object.keys(UNCHECKED).sort(),
    'each JSON route is called, or listed in UNCHECKED',
  );
});

test('the comparison finds undescribed members at any depth, also in an object without properties', () => {
  const item = { type: 'object', properties: { id: { type: 'string' } }, required: ['id'] };
  const properties = { items: { type: 'array', items: item }, open: { type: 'object', additionalProperties: true } };
  const value = { items: [{ id: 1 }, { name: 'a' }], open: { bytes: 1 } };
  assert.deepEqual(differences(DOCUMENT, { type: 'object', properties }, value, '$'), [
    '$.items[].id cannot be 1',
    '$.items[].id is required, but absent',
    '$.items[].name is not described',
    '$.open.bytes is not described',
  ]);
});

async function startFailingWebhook(t: TestContext): Promise<string> {
  const server = createServer((_, response) => response.writeHead(500).end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  afterwards(t, () => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
}

async function callKeys(t: TestContext, api: Caller, node: SingleNode): Promise<void> {
  const headers = { prefer: 'return=representation' };
  const { revision } = await api.call('put', { name: 'a', body: { value: { n: 1 }, ttl: '1h' }, headers });
  await api.call('put', { name: 'dir/image', body: Uint8Array.of(0, 255), headers });
  await api.call('batchPut', { body: { mistake: { value: 1 } } });
  for (const body of [{ n: 2 }, { $ref: 'b' }])
    await api.call('patch', {
      name: 'a',
      body,
      headers: { ...headers, 'content-type': 'application/merge-patch+json' },
    });
  await api.call('batchPut', { body: { b: 1, c: 2, d: 3, e: 4 } });
  await api.call('batchPut', { body: { b: 2, c: 3 }, query: 'atomic=true' });
  await api.call('batchPut', { body: { b: 3, ['k'.repeat(5000)]: 1 }, status: 422 });
  await api.call('delete', { name: 'b' });
  const client = new CairnClient({ endpoints: [node.endpoint] });
  afterwards(t, () => client.close());
  await client.put(Uint8Array.of(255, 47, 1), 1);

  for (const query of ['', 'consistency=stale', 'versions=true', 'versions=true&limit=1'])
    await api.call('get', { name: 'a', query });
  for (const name of ['b', 'dir/image']) await api.call('get', { name, query: 'versions=true' });
  await api.call('batchGet', { body: { keys: ['a', 'dir/image', 'absent'] } });
  const filter = `filter=${encodeURIComponent(JSON.stringify({ age: 1 }))}`;
  for (const query of ['prefix=', 'limit=1', 'keysOnly=true', 'delimiter=/', 'startKey=b&endKey=b'])
    await api.call('range', { query });
  for (const query of ['prefix=', 'startKey=b&endKey=b', filter])
    await api.call('range', { query: `count=true&${query}` });

  const success = [
    { op: 'get', key: 'a' },
    { op: 'get', key: 'dir/image' },
    { op: 'get', key: 'absent' },
    { op: 'put', key: 'f', value: 1, ttl: 600 },
    { op: 'patch', key: 'a', patch: { n: 3 } },
    { op: 'update', key: 'a', update: { $set: { n: 3 } }, upsert: true },
    { op: 'increment', key: 'counter', ttl: 600 },
    { op: 'touch', key: 'c', ttl: 600 },
    { op: 'delete', key: 'e' },
  ];
  await api.call('txn', { body: { compare: [{ prefix: 'none:', unchangedSince: revision }], success } });
  for (const compare of [
    { key: 'a', exists: false },
    { prefix: 'a', unchangedSince: revision },
    { startKey: 'x', endKey: '', unchangedSince: revision },
  ]) {
    const { succeeded } = await api.call('txn', { body: { compare: [compare], failure: success.slice(0, 3) } });
    assert.equal(succeeded, false);
  }

  await api.call('batchDelete', { body: { keys: ['c', 'absent'] } });
  await api.call('batchDelete', { body: { keys: ['d'] }, query: 'atomic=true' });
  await api.call('batchDelete', { body: { keys: ['d', 'k'.repeat(5000)] }, status: 422 });
  for (const dryRun of [true, false]) await api.call('rangeDelete', { body: { prefix: 'f', dryRun } });
}

async function callQueries(api: Caller): Promise<void> {
  const prefix = 'user:';
  const users = Array.from({ length: 300 }, (_, i) => [`${prefix}${i}`, { age: i, city: `c${i % 3}` }] as const);
  await api.call('batchPut', { body: Object.fromEntries(users) });
  await api.call('query', { body: { prefix, filter: { age: 1 }, explain: true } });
  await api.call('createIndex', { name: 'age', body: { prefix, fields: ['age'] } });
  await api.until('getIndex', ({ state }) => state === 'ready', { name: 'age' });
  await api.call('listIndexes');
  const compute = { sum: { $sum: 'age' } };
  for (const filter of [{ age: { $lt: 9 } }, { $or: [{ age: 1 }, { age: 2 }] }, { city: 'c1' }]) {
    for (const explain of [false, true]) {
      await api.call('query', { body: { prefix, filter, explain, limit: 1, sort: ['city'] } });
      await api.call('aggregate', { body: { prefix, filter, explain, groupBy: ['city'], compute } });
    }
  }
  const failingPatch = [{ op: 'remove', path: '/absent' }];
  for (const dryRun of [true, false]) {
    for (const filter of [{ age: { $lt: 3 } }, { city: 'c1' }]) {
      await api.call('patchMany', { body: { prefix, filter, patch: { seen: true }, dryRun } });
      await api.call('deleteMany', { body: { prefix, filter, dryRun } });
    }
    const body = { prefix, filter: {}, patch: failingPatch, dryRun };
    await api.call('patchMany', { body, status: dryRun ? 200 : 422 });
  }
  for (const filter of [{}, { city: 'none' }])
    await api.call('updateOne', { body: { prefix, filter, sort: ['age'], update: { $set: { seen: true } } } });
  await api.call('updateOne', { body: { prefix, filter: {}, update: { $inc: { city: 1 } } }, status: 422 });
  await api.call('createIndex', { name: 'city', body: { prefix, fields: ['city'] } });
  await api.call('deleteIndex', { name: 'city' });
}

async function callSchemas(api: Caller): Promise<void> {
  const [name, body] = ['user:', { type: 'object', required: ['name'], properties: { name: { format: 'email' } } }];
  for (const query of ['dryRun=true', 'mode=warn', 'schemaVersion=2'])
    await api.call('setSchema', { name, body, query });
  await api.call('batchPut', { body: { 'user:new': {}, other: 1 }, status: 422 });
  await api.call('patchMany', { body: { prefix: name, filter: { age: 299 }, patch: { age: 1 } }, status: 422 });
  await api.call('getSchema', { name });
  await api.call('listSchemas');
  await api.call('deleteSchema', { name });
}

async function callEtcd(api: Caller, port: number): Promise<void> {
  await api.callEach('etcdStatus', 'enableEtcd', 'etcdStatus');
  for (const [path, body] of [
    ['lease/grant', { ID: 1, TTL: 600 }],
    ['kv/put', { key: btoa('a'), lease: 1 }],
    ['kv/put', { key: btoa('\xff'), lease: 1 }],
  ] as const) {
    const response = await fetch(`http://127.0.0.1:${port}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
    assert.equal(response.status, 200, await response.text());
  }
  await api.call('listEtcdLeases');
  await api.call('listEtcdLeaseKeys', { name: '1' });
}

/** Leaves access control on, and the caller logged in as an administrator. */
async function callAccess(api: Caller, node: SingleNode): Promise<void> {
  const root = { user: 'root', password: PASSWORD };
  await api.callEach('accessStatus', 'listUsers');
  api.token = readFileSync(join(node.dataDir, 'admin-token'), 'utf8').trim();
  await api.call('initAccess', { body: root });
  api.token = '';
  await api.call('login', { body: { ...root, cookie: true } });
  api.token = (await api.call<{ token: string }>('login', { body: root })).token;
  await api.call('enableAccess', { body: { enabled: true } });
  const allow = [{ prefix: 'user:', rights: ['read'] }];
  await api.call('setRole', { name: 'reader', body: { allow, rateLimit: '100/s' } });
  await api.call('setUser', { name: 'ann', body: { password: PASSWORD, roles: ['reader'] } });
  const { id } = await api.call<{ id: string }>('makeToken', { body: { user: 'ann', note: 'a job', ttl: '1h' } });
  await api.call('getRole', { name: 'reader' });
  await api.call('getUser', { name: 'ann' });
  for (const query of ['right=admin', 'user=ann&right=read&key=user:1', 'user=ann&right=write&prefix=a'])
    await api.call('canI', { query });
  await api.callEach('accessStatus', 'listUsers', 'listRoles', 'listTokens', 'setCookie');
  await api.call('revokeToken', { name: id });
  await api.call('deleteUser', { name: 'ann' });
  await api.call('deleteRole', { name: 'reader' });
  for (const ending of ['logout', 'replaceKeys']) {
    await api.call(ending);
    api.token = '';
    api.token = (await api.call<{ token: string }>('login', { body: root })).token;
  }
}

async function callFeeds(api: Caller, url: string, address: string): Promise<void> {
  const name = 'hook';
  const sink = { type: 'webhook', url, headers: { 'X-Team': 'shop' } };
  await api.call('putFeed', { name, body: { prefix: 'feed:', filter: { paid: true }, sink } });
  mkdirSync(address);
  await api.call('putFeed', { name: 'files', body: { prefix: 'feed:', sink: { type: 'files', address } } });
  await api.call('put', { name: 'feed:1', body: { value: { paid: true } } });
  await api.until<FeedJson>('getFeed', ({ failedBatch }) => failedBatch !== undefined, { name });
  const { items } = await api.call<{ items: FeedJson[] }>('listFeeds');
  const batch = items.find((feed) => feed.name === name)!.failedBatch!.id;
  await api.call('skipFeedBatch', { name, body: { batch } });
  for (const id of ['pauseFeed', 'resumeFeed', 'deleteFeed']) await api.call(id, { name });
}

async function callBackups(api: Caller, address: string): Promise<void> {
  mkdirSync(address);
  await api.call('backup');
  await api.call('startBackup', { body: { address, keep: '7d', baseEvery: '1d', key: 'plain' } });
  await api.until('backup', ({ restorableUntil }) => typeof restorableUntil === 'string');
  await api.call('stopBackup');
}

async function callDiagnosis(api: Caller): Promise<void> {
  let isObserved = true;
  const load = api.call('clusterLoad', { query: 'seconds=1' }).finally(() => (isObserved = false));
  const requests = until('the observation ends', async () => {
    await api.call('txn', { body: { compare: [{ key: 'dir/image', exists: false }] } });
    return !isObserved;
  });
  await Promise.all([load, requests]);
  await api.call('sizes', { query: 'delimiter=/&delimiter=:&largest=1000' });
  await api.callEach('slowRequests', 'clusterSlowRequests', 'clusterDiskUsage');
}

async function callStatus(api: Caller): Promise<void> {
  await api.callEach('livez', 'readyz', 'ports', 'compact', 'historyWindow', 'mirrorStatus', 'upgradeCluster');
  await api.call('readyz', { query: 'verbose&caughtUp' });
  const { nodeId: name } = await api.call<ClusterStatus>('cluster');
  await api.call('verifyNode', { name });
  await api.until('nodeVerification', (json) => JSON.stringify(json).includes('"finished"'), { name });
  await api.until<PluginsJson>('listPlugins', ({ items }) => items[0]?.triggers[0]?.error !== undefined);
  await api.until('nodeHistory', (json) => JSON.stringify(json).includes('"latencyMs"'));
  await api.callEach('cluster', 'nodes', 'clusterHistory');
}

async function callCluster(t: TestContext): Promise<void> {
  const zones = { n1: 'a', n2: 'b', n3: 'c' };
  const cluster = await Cluster.start(temporaryDirectory(t), { partitions: 1, zones, started: ['n1'] });
  afterwards(t, () => cluster.stopAll());
  const api = new Caller(cluster.servers.get('n1')!);
  await api.call('readyz', { status: 503 });
  await api.call('cluster');
  await Promise.all(['n2', 'n3'].map((name) => cluster.startNode(name)));
  await cluster.whole();
  await api.until<ClusterStatus>('cluster', (status) => status.zones?.state === 'active');
  await api.call('setLeaderZone', { body: { zone: 'a' } });
  await api.until<ClusterStatus>('cluster', ({ partitions }) => partitions[0]?.leader === 'n1');
  await cluster.whole();
  await api.call('changeLeader', { name: '0', body: { node: 'n1' } });
  await api.call('changeNode', { body: { id: 'n2', weight: 2 } });
  await api.call('nodes');

  // A split waits for a node that is down, so it is still pending when it is cancelled.
  await cluster.stopNode('n3', 'SIGTERM');
  await api.until<ClusterStatus>('cluster', ({ nodes }) => nodes.some(({ state }) => state === 'not_reached'));
  await api.call('split', { body: { partitions: 2 } });
  await api.callEach('getSplit', 'nodes', 'cancelSplit', 'clusterHistory', 'clusterSlowRequests', 'clusterDiskUsage');
  await api.call('clusterLoad', { query: 'seconds=1' });
  await api.call('removeNode', { name: 'n3' });
  await api.call('acceptCopies', { body: { copies: 2 } });
  await api.call('cluster');
}

async function callEdge(t: TestContext): Promise<void> {
  const { source, edge, link } = await startSourceAndEdge(t, ['--mirror-prefix', 'a']);
  await new Caller(source.server).call('put', { name: 'a', body: { value: 1 } });
  const api = new Caller(edge.server);
  await api.call('get', { name: 'a', query: 'consistency=linearizable' });
  await api.callEach('mirrorStatus', 'cluster', 'etcdStatus', 'historyWindow', 'accessStatus');
  link.cut();
  await api.until<MirrorStatusJson>('mirrorStatus', ({ error }) => error !== undefined);
}

async function callStandby(t: TestContext): Promise<void> {
  const { source, edge, link } = await startSourceAndEdge(t, ['--standby', 'us']);
  const [api, standby] = [new Caller(source.server), new Caller(edge.server)];
  await api.until<MirrorStatusJson>('mirrorStatus', ({ standbys }) => standbys?.length === 1);
  await standby.call('mirrorStatus');
  link.cut();
  await api.call('forgetStandby', { name: 'us' });
  await standby.call('promoteStandby', { body: { force: true } });
  await standby.callEach('mirrorStatus', 'forgetFormerSource');
}
