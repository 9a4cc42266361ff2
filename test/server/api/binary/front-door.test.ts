import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { SlowRequests } from '../../../../src/server/observability/slow-requests.ts';
import { LogLines } from '../log-lines.ts';
import { ManualClock, RawClient, bytes, startServer, type Running } from './harness.ts';

interface Observed extends Running {
  readonly clock: ManualClock;
  readonly logger: LogLines;
  /** The samples of the protocol that are not 0, without those of the hello. */
  samples(name: string): Promise<string[]>;
}

async function observe(t: TestContext): Promise<Observed> {
  const clock = new ManualClock();
  const logger = new LogLines();
  const slowRequests = new SlowRequests({ thresholdMs: 500, clock, logger });
  const running = await startServer(t, {}, clock, { logger, slowRequests });
  return {
    ...running,
    clock,
    logger,
    async samples(name) {
      const lines = (await running.metrics.text()).split('\n');
      return lines.filter((line) => line.startsWith(`cairn_tcp_${name}`) && !/kind="hello"| 0$/.test(line));
    },
  };
}

const key = bytes('secret');

test('requests are counted by kind and error code', async (t) => {
  const { server, samples, service } = await observe(t);
  const client = await RawClient.open(t, server.port);
  client.send(
    { id: 1, put: { key, value: bytes('1') } },
    { id: 2, put: { key, value: bytes('{') } },
    { id: 3, put: { key, value: bytes('2'), condition: { absent: true } } },
    { id: 4, delete: { key: bytes('none') } },
    { id: 5, batch: { operations: [{ delete: { key: bytes('none') } }] } },
    { id: 6, multiGet: { keys: [key] } },
    { id: 7, range: {} },
    { id: 8, ping: {} },
    { id: 9, clusterMap: {} },
    { id: 10 },
    { id: 11, get: { key: bytes('none') } },
    { id: 12, get: { key: new Uint8Array(0) } },
  );
  await client.take(12);
  client.send({ id: 13, get: { key } }, { id: 14, get: { key } });
  await client.take(2);
  service.blocked = true;
  client.send({ id: 15, get: { key } });
  await client.take(1);
  const expected = [
    ['batch', 'ok', 1],
    ['cluster_map', 'ok', 1],
    ['delete', 'ok', 1],
    ['get', 'invalid_key', 1],
    ['get', 'ok', 4],
    ['multi_get', 'ok', 1],
    ['other', 'not_implemented', 1],
    ['ping', 'ok', 1],
    ['put', 'invalid_json', 1],
    ['put', 'ok', 1],
    ['put', 'precondition_failed', 1],
    ['range', 'ok', 1],
  ].map(([kind, code, count]) => `cairn_tcp_requests_total{kind="${kind}",code="${code}"} ${count}`);
  assert.deepEqual((await samples('requests_total')).sort(), expected);
  const durations = await samples('request_duration_seconds_count');
  assert.ok(durations.includes('cairn_tcp_request_duration_seconds_count{kind="get"} 5'), durations.join('\n'));
  assert.ok(durations.includes('cairn_tcp_request_duration_seconds_count{kind="put"} 3'), durations.join('\n'));
});

test('a request that waits is timed until its answer, and logged without its key when that is late', async (t) => {
  const { server, service, clock, logger, samples } = await observe(t);
  const client = await RawClient.open(t, server.port);
  let durationMs = 0;
  const put = service.write.bind(service);
  service.write = (...call) => {
    clock.advance(durationMs);
    put(...call);
  };
  for (durationMs of [499, 500]) {
    client.send({ id: durationMs, put: { key, value: bytes('1') } });
    await client.take(1);
  }
  service.writeError = new CairnError('unavailable', 'no quorum');
  client.send({ id: 7, put: { key, value: bytes('1') } });
  await client.take(1);
  const { address, port } = client.socket.address() as { address: string; port: number };
  const common = {
    protocol: 'tcp',
    kind: 'put',
    partition: hashKey(key, service.partitionCount).partition,
    durationMs: 500,
  };
  assert.deepEqual(logger.of('slow request'), [
    { ...common, code: 'ok', requestId: `${address}:${port}#500` },
    { ...common, code: 'unavailable', requestId: `${address}:${port}#7` },
  ]);
  const sum = 'cairn_tcp_request_duration_seconds_sum{kind="put"} 1.499';
  assert.deepEqual(await samples('request_duration_seconds_sum{kind="put"}'), [sum]);
});

test('a range is one request, whether it ends by itself or is stopped', async (t) => {
  const { server, service, samples } = await observe(t);
  const client = await RawClient.open(t, server.port);
  for (let i = 0; i < 4; i++) client.send({ id: i + 1, put: { key: bytes(`k${i}`), value: bytes('1') } });
  await client.take(4);
  client.send({ id: 5, range: { pageItems: 2, credits: 1 } });
  await client.take(1);
  assert.deepEqual(await samples('requests_total{kind="range"'), []);
  client.send({ id: 6, rangeMore: { rangeId: 5, credits: 5 } });
  while (!(await client.next())!.rangePage!.done);
  client.send({ id: 7, range: { pageItems: 2, credits: 1 } });
  await client.take(1);
  client.send({ id: 8, rangeStop: { rangeId: 7 } }, { id: 9, rangeStop: { rangeId: 7 } }, { id: 10, ping: {} });
  await client.take(1);
  assert.deepEqual(await samples('requests_total{kind="range"'), [
    'cairn_tcp_requests_total{kind="range",code="ok"} 2',
  ]);
  assert.equal(service.openScans, 0);
});

test('requests whose client leaves are counted apart', async (t) => {
  const { server, service, clock, logger, samples } = await observe(t);
  const client = await RawClient.open(t, server.port);
  service.blocked = true;
  let arrived = 0;
  service.get = () => {
    arrived++;
    return new Promise(() => {});
  };
  client.send({ id: 1, get: { key } }, { id: 2, get: { key } });
  while (arrived < 2) await new Promise((resolve) => setImmediate(resolve));
  clock.advance(600);
  // An end alone would not do: a client that ends its side still gets its answers.
  client.socket.resetAndDestroy();
  while (server.connectionCount > 0) await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(await samples('aborted_total'), ['cairn_tcp_aborted_total 2']);
  assert.deepEqual(await samples('requests_total'), []);
  const lines = logger.of('slow request').map(({ kind, code, durationMs }) => ({ kind, code, durationMs }));
  const line = { kind: 'get', code: 'aborted', durationMs: 600 };
  assert.deepEqual(lines, [line, line]);
});

test('a client that uses one id for two requests at a time gets both answers', async (t) => {
  const { server, service, samples } = await observe(t);
  const client = await RawClient.open(t, server.port);
  let open!: () => void;
  service.gate = new Promise((resolve) => (open = resolve));
  client.send({ id: 1, put: { key, value: bytes('1') } }, { id: 1, put: { key, value: bytes('2') } });
  client.send({ id: 1, ping: {} });
  assert.equal((await client.next())!.body, 'ping');
  open();
  const answers = await client.take(2);
  assert.ok(answers.every(({ body }) => body === 'put'));
  const counted = await samples('requests_total');
  assert.deepEqual(counted, [
    'cairn_tcp_requests_total{kind="put",code="ok"} 1',
    'cairn_tcp_requests_total{kind="ping",code="ok"} 1',
  ]);
});

test('the log names connection and id of a request that failed unexpectedly', async (t) => {
  const { server, service, logger } = await observe(t);
  const client = await RawClient.open(t, server.port);
  const err = new Error('a bug');
  service.blocked = true;
  service.get = () => Promise.reject(err);
  service.openScan = () => Promise.reject(err);
  client.send({ id: 17, get: { key } }, { id: 18, range: {} });
  const answers = await client.take(2);
  assert.ok(answers.every(({ error }) => error?.code === 'internal'));
  const { address, port } = client.socket.address() as { address: string; port: number };
  const requestIds = logger.of('a client request failed unexpectedly').map(({ requestId }) => requestId);
  assert.deepEqual(requestIds.sort(), [`${address}:${port}#17`, `${address}:${port}#18`]);
});
