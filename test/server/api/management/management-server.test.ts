import assert from 'node:assert/strict';
import test, { type TestContext } from 'node:test';
import type { NodeStatuses } from '../../../../src/base/cluster-json.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { firstMap, withNode } from '../../../../src/replication/cluster/members/cluster-map.ts';
import type { MembershipRequest } from '../../../../src/replication/cluster/members/requests.ts';
import { clusterStatus } from '../../../../src/server/api/management/cluster-status.ts';
import type { Members } from '../../../../src/server/api/management/members.ts';
import { Metrics } from '../../../../src/server/observability/metrics.ts';
import { CONSOLE } from './console-fixture.ts';
import { startMemoryManagement } from './memory-management.ts';
import { MemoryService } from '../../../database/service/memory-service.ts';

interface Fixture {
  readonly service: MemoryService;
  readonly metrics: Metrics;
  readonly compact: { calls: number; error: Error | null };
  /** What was asked about members. */
  readonly asked: MembershipRequest[];
  /** Who should lead what. */
  readonly led: [partition: number, nodeId: string][];
  fetch(path: string, init?: RequestInit): Promise<Response>;
}

async function startFixture(t: TestContext): Promise<Fixture> {
  const service = new MemoryService();
  const metrics = new Metrics();
  const compact: Fixture['compact'] = { calls: 0, error: null };
  const map = withNode(firstMap([{ nodeId: 'n1', incarnation: 'one', host: 'a', port: 1, clientPort: 0 }]), {
    nodeId: 'n2',
    incarnation: 'two',
    host: 'b',
    port: 2,
    clientPort: 0,
  })!;
  const asked: MembershipRequest[] = [];
  const led: Fixture['led'] = [];
  const members: Members = {
    map,
    moves: { waiting: 4, moving: 3, nodes: new Map([['n2', { toCome: 7, toGo: 0 }]]) },
    redundancy: null,
    zones: null,
    request(question) {
      asked.push(question);
      if ('nodeId' in question && question.nodeId === 'n9')
        return Promise.reject(new CairnError('node_not_found', 'there is no n9'));
      return Promise.resolve({ clusterId: '', partitions: 64, replicationFactor: 3, map });
    },
    acceptCopies: () => assert.fail('no copies are named'),
    lead(partition, nodeId) {
      led.push([partition, nodeId]);
      if (nodeId === 'n9') return Promise.reject(new CairnError('leadership_refused', 'n9 has no vote'));
      return Promise.resolve({ leader: nodeId });
    },
  };
  const server = await startMemoryManagement(t, {
    service,
    consoleFiles: CONSOLE,
    metrics,
    members,
    askStatus: (nodeId) =>
      nodeId === 'n2'
        ? Promise.resolve(clusterStatus({ ...service.status(), nodeId }, true, null))
        : Promise.reject(new CairnError('unavailable', 'there is no connection')),
    async compact() {
      compact.calls++;
      if (compact.error !== null) throw compact.error;
      return false;
    },
  });
  return {
    service,
    metrics,
    compact,
    asked,
    led,
    fetch: (path, init) => fetch(`http://127.0.0.1:${server.port}${path}`, init),
  };
}

const JSON_BODY = { 'Content-Type': 'application/json' };

test('livez says 200 also when the node is not ready', async (t) => {
  const { fetch, service } = await startFixture(t);
  service.ready = false;
  const response = await fetch('/livez');
  assert.equal(response.status, 200);
  assert.deepEqual(await response.json(), { status: 'live' });
});

test('readyz is 200 or 503, and says which checks fail; verbose lists all', async (t) => {
  const { fetch, service } = await startFixture(t);
  assert.equal((await fetch('/readyz')).status, 200);
  const verbose = (await (await fetch('/readyz?verbose')).json()) as { checks: { name: string; ok: boolean }[] };
  assert.deepEqual(
    verbose.checks.map(({ name, ok }) => [name, ok]),
    [
      ['serving', true],
      ['connections', true],
    ],
  );
  service.ready = false;
  const response = await fetch('/readyz');
  assert.equal(response.status, 503);
  const body = (await response.json()) as { status: string; checks: { detail: string }[] };
  assert.equal(body.status, 'not ready');
  assert.equal(body.checks[0]!.detail, 'draining');
  assert.equal((await fetch('/readyz', { method: 'HEAD' })).status, 503);
});

test('nodes are weighed, drained and removed, and what is wrong is told', async (t) => {
  const { fetch, asked } = await startFixture(t);
  const post = async (body: string): Promise<[number, unknown]> => {
    const response = await fetch('/api/v1/cluster/nodes', { method: 'POST', body });
    const answer = (await response.json()) as { code?: string; epoch?: number };
    return [response.status, answer.code ?? answer.epoch];
  };
  assert.deepEqual(await post('{"id":"n2","weight":2}'), [200, 2]);
  assert.deepEqual(await post('{"id":"n2","state":"draining"}'), [200, 2]);
  assert.deepEqual(await post('{"id":"n9","weight":2}'), [404, 'node_not_found']);
  assert.deepEqual(await post('{"id":"n2"}'), [400, 'invalid_request']);
  assert.deepEqual(await post('{"id":"n2","weight":2,"colour":1}'), [400, 'invalid_request']);
  assert.deepEqual(await post('n2'), [400, 'invalid_json']);
  assert.equal((await fetch('/api/v1/cluster/nodes/n2', { method: 'DELETE' })).status, 202);
  assert.equal((await fetch('/api/v1/cluster/nodes/n2')).status, 405);
  assert.deepEqual(
    asked.map((question) => Object.values(question).join(' ')),
    ['weight n2 2', 'state n2 draining', 'weight n9 2', 'state n2 leaving'],
  );
  const { members } = (await (await fetch('/api/v1/cluster')).json()) as { members: unknown };
  assert.deepEqual(members, {
    epoch: 2,
    waiting: 4,
    moving: 3,
    nodes: [
      { id: 'n1', state: 'active', weight: 1, address: 'a:1', toCome: 0, toGo: 0 },
      { id: 'n2', state: 'active', weight: 1, address: 'b:2', toCome: 7, toGo: 0 },
    ],
  });
});

test('a partition is given to a node, and what is wrong is told', async (t) => {
  const { fetch, led } = await startFixture(t);
  const post = async (partition: string, body: string): Promise<[number, unknown]> => {
    const response = await fetch(`/api/v1/cluster/partitions/${partition}/leader`, { method: 'POST', body });
    const answer = (await response.json()) as { code?: string };
    return [response.status, answer.code ?? answer];
  };
  assert.deepEqual(await post('17', '{"node":"n2"}'), [200, { partition: 17, leader: 'n2' }]);
  assert.deepEqual(await post('17', '{"node":"n9"}'), [409, 'leadership_refused']);
  assert.deepEqual(led, [
    [17, 'n2'],
    [17, 'n9'],
  ]);
  for (const [partition, body] of [
    ['x', '{"node":"n2"}'],
    ['-1', '{"node":"n2"}'],
    ['17', '{"node":2}'],
    ['17', '{"node":"n2","force":true}'],
    ['17', 'null'],
  ] as const) {
    assert.deepEqual(await post(partition, body), [400, 'invalid_request'], `${partition} ${body}`);
  }
  assert.deepEqual(await post('17', 'n2'), [400, 'invalid_json']);
  assert.equal(led.length, 2);
  assert.equal((await fetch('/api/v1/cluster/partitions/17/leader')).status, 405);
});

test('an upgrade answers the cluster version, or 409 with the nodes that are in the way', async (t) => {
  const refusal = new CairnError('upgrade_refused', 'n2 does not answer', { extra: { nodes: 'n2' } });
  let calls = 0;
  const upgrade = (): Promise<number> => (++calls === 1 ? Promise.reject(refusal) : Promise.resolve(6));
  const { port } = await startMemoryManagement(t, { service: new MemoryService(), upgrade });
  const url = `http://127.0.0.1:${port}/api/v1/cluster/upgrade`;
  const refused = await fetch(url, { method: 'POST' });
  const { code, nodes } = (await refused.json()) as { code: string; nodes: string };
  assert.deepEqual([refused.status, code, nodes], [409, 'upgrade_refused', 'n2']);
  assert.deepEqual(await (await fetch(url, { method: 'POST' })).json(), { version: 6 });
  assert.equal((await fetch(url)).status, 405);
  assert.equal(calls, 2);
});

test('metrics are Prometheus text with a type for each', async (t) => {
  const { fetch, metrics } = await startFixture(t);
  metrics.logWrite(0.3, 4096, 2);
  metrics.gauge('cairn_test_gauge', 'a gauge', ['kind'], () => [{ labels: { kind: 'x' }, value: 7 }]);
  const response = await fetch('/metrics');
  assert.match(response.headers.get('content-type')!, /^text\/plain; version=0\.0\.4/);
  const text = await response.text();
  assert.match(text, /# TYPE cairn_http_requests_total counter/);
  assert.match(text, /# TYPE cairn_log_write_duration_seconds histogram/);
  assert.match(text, /cairn_log_write_duration_seconds_bucket\{le="0.0005"\} 1/);
  assert.match(text, /cairn_log_written_bytes_total 4096/);
  assert.match(text, /cairn_test_gauge\{kind="x"\} 7/);
  for (const line of text.split('\n')) assert.match(line, /^(?:#.*|[a-z_]+(?:\{[^}]*\})? [-\d.e+]+|)$/);
});

test('the cluster of one shows its node, its partitions and their leaders', async (t) => {
  const { fetch } = await startFixture(t);
  const cluster = (await (await fetch('/api/v1/cluster')).json()) as {
    nodes: { id: string; partitionsLed: number }[];
    partitions: { partition: number; leader: string; lag: number }[];
  };
  assert.deepEqual(
    cluster.nodes.map(({ id, partitionsLed }) => [id, partitionsLed]),
    [['memory', 64]],
  );
  assert.equal(cluster.partitions.length, 64);
  assert.ok(cluster.partitions.every(({ leader, lag }) => leader === 'memory' && lag === 0));
});

test('any node gives the statuses of all, and says who did not answer', async (t) => {
  const { fetch, service } = await startFixture(t);
  const own = service.status();
  service.status = () => ({
    ...own,
    peers: ['n2', 'n3'].map((nodeId) => ({ nodeId, isUp: nodeId === 'n2', roundTripMs: null })),
  });
  const { items, unreachable } = (await (await fetch('/api/v1/cluster/nodes')).json()) as NodeStatuses;
  assert.deepEqual(
    items.map(({ nodeId, nodes }) => [nodeId, nodes[0]?.state]),
    [
      [own.nodeId, 'serving'],
      ['n2', 'serving'],
    ],
  );
  assert.deepEqual(unreachable, [{ id: 'n3', reason: 'there is no connection' }]);
});

test('any node gives the last hour of all, and names a node that does not respond', async (t) => {
  const service = new MemoryService();
  const own = service.status();
  service.status = () => ({ ...own, peers: ['n2', 'n3'].map((nodeId) => ({ nodeId, isUp: true, roundTripMs: null })) });
  const { port } = await startMemoryManagement(t, {
    service,
    askHistory: (nodeId) =>
      nodeId === 'n2'
        ? Promise.resolve({ nodeId, samples: [] })
        : Promise.reject(new CairnError('deadline_exceeded', 'the outcome is unknown')),
  });
  assert.deepEqual(await (await fetch(`http://127.0.0.1:${port}/api/v1/cluster/history`)).json(), {
    stepSeconds: 10,
    items: [own.nodeId, 'n2'].map((nodeId) => ({ nodeId, samples: [] })),
    unreachable: [{ id: 'n3', reason: 'no answer within 1000 ms' }],
  });
});

test('compact answers when the compaction is done, or with its problem', async (t) => {
  const { fetch, compact } = await startFixture(t);
  const response = await fetch('/api/v1/compact', { method: 'POST' });
  assert.equal(response.status, 200);
  const { compacted, logErased } = (await response.json()) as Record<string, unknown>;
  assert.deepEqual({ compacted, logErased }, { compacted: true, logErased: false });
  assert.equal(compact.calls, 1);
  compact.error = new CairnError('disk_full', 'no space for a compaction');
  assert.equal((await fetch('/api/v1/compact', { method: 'POST' })).status, 507);
  assert.equal((await fetch('/api/v1/compact')).status, 405);
  assert.equal((await fetch('/api/v1/compact?dryRun=true', { method: 'POST' })).status, 400);
});

test('openapi.json is 3.1, resolves its references and names every operation once', async (t) => {
  const { fetch } = await startFixture(t);
  const document = (await (await fetch('/openapi.json')).json()) as {
    openapi: string;
    paths: Record<string, Record<string, { operationId?: string }>>;
    components: { schemas: Record<string, unknown> };
  };
  assert.match(document.openapi, /^3\.1\./);
  const references = [...JSON.stringify(document).matchAll(/"\$ref":"#\/components\/schemas\/(\w+)"/g)].map(
    (match) => match[1]!,
  );
  assert.ok(references.length > 0);
  for (const name of references) assert.ok(document.components.schemas[name] !== undefined, name);
  const operations = Object.values(document.paths).flatMap((path) =>
    Object.values(path).flatMap((operation) => operation.operationId ?? []),
  );
  assert.equal(new Set(operations).size, operations.length);
  const others =
    /^\/(?:console|api\/v1\/(?:kv|query|aggregate|sizes|indexes|schemas|watch|auth|backup|feeds|settings|cluster\/|plugins\/|mirror\/|etcd\/|compact))/;
  for (const path of Object.keys(document.paths).filter((name) => !others.test(name))) {
    assert.equal((await fetch(path)).status, 200, path);
  }
});

test('unknown routes are 404 problems and wrong methods 405 with Allow', async (t) => {
  const { fetch } = await startFixture(t);
  const unknown = await fetch('/api/v1/nothing');
  assert.equal(unknown.status, 404);
  const { code, detail } = (await unknown.json()) as { code: string; detail: string };
  assert.equal(code, 'route_not_found');
  assert.match(detail, /this port serves .*\/readyz/);
  const wrong = await fetch('/metrics', { method: 'POST', body: 'x' });
  assert.equal(wrong.status, 405);
  assert.equal(wrong.headers.get('allow'), 'GET, HEAD, OPTIONS');
});

test('the port has the calls for data, with the limits of the public port', async (t) => {
  const { fetch, service } = await startFixture(t);
  const put = (value: string): Promise<Response> =>
    fetch('/api/v1/kv/a', { method: 'PUT', headers: JSON_BODY, body: JSON.stringify({ value }) });
  assert.equal((await put('x'.repeat(900_000))).status, 200);
  assert.equal((await put('x'.repeat(1_100_000))).status, 413);
  const items = Object.fromEntries(Array.from({ length: 10 }, (_, i) => [`k${i}`, 'x'.repeat(1_000_000)]));
  assert.equal(
    (await fetch('/api/v1/kv/batch', { method: 'POST', headers: JSON_BODY, body: JSON.stringify(items) })).status,
    200,
  );
  const { count } = (await (await fetch('/api/v1/kv/range?prefix=k&count=true')).json()) as { count: number };
  assert.equal(count, 10);
  assert.equal(service.readiness().ready, true);
});
