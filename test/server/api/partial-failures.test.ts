import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnError, SlowClientError, type ErrorCode } from '../../../src/base/errors.ts';
import type { RequestFields } from '../../../src/encoding/codec/client-protocol.ts';
import type { Metrics } from '../../../src/server/observability/metrics.ts';
import type { MemoryService } from '../../database/service/memory-service.ts';
import { bytes, ManualClock, RawClient, startServer } from './binary/harness.ts';
import { startFixture } from './http/http-fixture.ts';

/** Makes the service fail a part of the next request. */
type Fault = (service: MemoryService, error: CairnError) => void;

const failWrites: Fault = (service, error) => void (service.writeError = error);

const failReads: Fault = (service, error) => void (service.get = () => Promise.reject(error));

const failLaterWrites: Fault = (service, error) => {
  const items = ['a', 'b', 'c'].map((key) => ({ key, revision: 1, value: 1 }));
  service.query = () => Promise.resolve(bytes(JSON.stringify({ items, revision: 1 })));
  let count = 0;
  service.write = (_, done) => queueMicrotask(() => done(count++ === 0 ? { revision: 2 } : error));
};

const breakWatch: Fault = (service, error) => {
  let count = 0;
  const next = (): Promise<object> =>
    count++ === 0 ? Promise.resolve({ kind: 'progress', revision: 7 }) : Promise.reject(error);
  service.openWatch = () => Promise.resolve({ state: null, takeReport: () => true, next, close() {} } as never);
};

const breakScan: Fault = (service, error) => {
  const openScan = service.openScan.bind(service);
  service.openScan = async (options) => {
    const scan = await openScan(options);
    const read = scan.read.bind(scan);
    scan.read = (...page) => (service.scannedItems < KEY_COUNT / 2 ? read(...page) : Promise.reject(error));
    return scan;
  };
};

/** Enough for several pages of a scan. */
const KEY_COUNT = 4000;
const DISK_FULL = new CairnError('disk_full', 'full');
const HARMLESS = [
  new CairnError('schema_violation', 'wrong'),
  new CairnError('shutting_down', 'planned'),
  new SlowClientError('deadline_exceeded', 'slow'),
];
const BY_FILTER = { prefix: '', filter: { n: 1 } };
const WATCH = { ranges: [{ startKey: bytes('a') }], credits: 9 };
const BATCH = { operations: ['a', 'b'].map((key) => ({ delete: { key: bytes(key) } })) };

function sending(body: object, method = 'POST', headers = {}): RequestInit {
  return { method, headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify(body) };
}

async function samplesOf(metrics: Metrics): Promise<string[]> {
  return (await metrics.text()).match(/(?<=^cairn_partial_failures_total).*/gm) ?? [];
}

for (const [kind, fault, path, init] of [
  ['batch', failWrites, 'kv/batch', sending({ a: 1, b: 2 })],
  ['batch_delete', failWrites, 'kv/batch/delete', sending({ keys: ['a', 'b'] })],
  ['delete_many', failLaterWrites, 'query/delete', sending(BY_FILTER)],
  ['range_delete', failLaterWrites, 'kv/range/delete', sending({ prefix: '' })],
  ['range', breakScan, 'kv/range?prefix=', { headers: { accept: 'application/x-ndjson' } }],
  ['watch', breakWatch, 'watch?prefix=', {}],
  ['put', failReads, 'kv/a', sending({ value: 1 }, 'PUT', { prefer: 'return=representation' })],
] as const) {
  const metricsAfter = async (t: TestContext, error: CairnError): Promise<Metrics> => {
    const fixture = await startFixture(t);
    if (kind.startsWith('range')) {
      const entries = Array.from({ length: KEY_COUNT }, (_, i) => [`key:${i}`, 'x'.repeat(100)] as const);
      await (await fixture.fetch('/api/v1/kv/batch', sending(Object.fromEntries(entries)))).text();
    }
    fault(fixture.service, error);
    const response = await fixture.fetch(`/api/v1/${path}`, init);
    const text = await response.text();
    assert.ok(response.ok || text.includes('"code":"batch_'), text);
    return fixture.metrics;
  };

  test(`a server error in a part of a ${kind} over HTTP counts once`, async (t) => {
    const metrics = await metricsAfter(t, DISK_FULL);
    assert.deepEqual(await samplesOf(metrics), [`{protocol="http",kind="${kind}",code="disk_full"} 1`]);
    assert.equal(metrics.traffic.totals().errors, 1);
  });

  test(`neither the client nor a restart causes a partial failure of a ${kind} over HTTP`, async (t) => {
    for (const error of HARMLESS) assert.deepEqual(await samplesOf(await metricsAfter(t, error)), []);
  });
}

async function binaryMetricsAfter(
  t: TestContext,
  fault: Fault,
  error: CairnError,
  request: RequestFields,
): Promise<Metrics> {
  const { server, service, metrics } = await startServer(t);
  fault(service, error);
  const client = await RawClient.open(t, server.port);
  client.send({ id: 2, ...request });
  await client.take(fault === breakWatch ? 2 : 1);
  return metrics;
}

for (const [kind, fault, request] of [
  ['batch', failWrites, { batch: BATCH }],
  ['delete_many', failLaterWrites, { deleteMany: { json: bytes(JSON.stringify(BY_FILTER)) } }],
  ['watch', breakWatch, { watch: WATCH }],
] as const) {
  test(`a server error within a successful binary ${kind} counts once`, async (t) => {
    const metrics = await binaryMetricsAfter(t, fault, DISK_FULL, request);
    assert.deepEqual(await samplesOf(metrics), [`{protocol="tcp",kind="${kind}",code="disk_full"} 1`]);
    assert.ok((await metrics.text()).includes(`cairn_tcp_requests_total{kind="${kind}",code="ok"} 1\n`));
  });

  test(`neither the client nor a restart causes a partial failure of a binary ${kind}`, async (t) => {
    for (const error of HARMLESS)
      assert.deepEqual(await samplesOf(await binaryMetricsAfter(t, fault, error, request)), []);
  });
}

test('a watch that fails to open counts only as a failed request', async (t) => {
  const refuse: Fault = (service, error) => void (service.openWatch = () => Promise.reject(error));
  const metrics = await binaryMetricsAfter(t, refuse, DISK_FULL, { watch: WATCH });
  assert.deepEqual([await samplesOf(metrics), metrics.traffic.totals().errors], [[], 1]);
});

test('an error code of a later release counts as internal', async (t) => {
  const metrics = await binaryMetricsAfter(t, failWrites, new CairnError('new' as ErrorCode, ''), { batch: BATCH });
  assert.deepEqual(await samplesOf(metrics), ['{protocol="tcp",kind="batch",code="internal"} 1']);
});

test('a watch whose client asks for no more pages is no partial failure', async (t) => {
  const clock = new ManualClock();
  const { server, service, metrics } = await startServer(t, { rangeTimeoutMs: 1000 }, clock);
  breakWatch(service, DISK_FULL);
  const client = await RawClient.open(t, server.port);
  client.send({ id: 2, watch: { ...WATCH, credits: 1 } });
  await client.next();
  clock.advance(10_000);
  assert.equal((await client.next())!.error!.code, 'deadline_exceeded');
  assert.deepEqual(await samplesOf(metrics), []);
});
