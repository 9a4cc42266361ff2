import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http, { type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { ROUTES } from '../../../../src/server/api/etcd/gateway/routes.ts';
import { METHODS } from '../../../../src/server/api/etcd/table.ts';
import { afterwards, SMALL, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { connect, enableKeyspace } from './etcd-node.ts';
import { base64, callJson, linesOf, openJson } from './gateway-client.ts';

const key = base64('/a');
const FRIEND = 'https://friend.example';

test('every method of etcd has a path in the JSON gateway', () => {
  const routed = new Set(Array.from(ROUTES.values(), ({ grpcPath }) => grpcPath));
  const unrouted = Object.keys(METHODS).filter((path) => !routed.has(path) && !path.startsWith('/grpc.health'));
  assert.deepEqual(unrouted, []);
});

test('the JSON gateway of a node', async (t) => {
  const auditFile = join(temporaryDirectory(t), 'audit.log');
  const flags = ['--etcd-port', '0', '--audit-log', auditFile, '--cors-origin', FRIEND, '--allow-host', 'db.example'];
  const node = await startInProcess(temporaryDirectory(t), [...SMALL, '--partitions', '1', ...flags]);
  let stopping: Promise<void> | null = null;
  afterwards(t, () => stopping ?? node.stop());
  const [url, management] = [`http://127.0.0.1:${node.etcdPort}`, `http://127.0.0.1:${node.managementPort}`];
  const get = (path: string): Promise<string> => callJson(url + path, '', { method: 'GET' });
  const post = (path: string, body: object | string, headers = {}): Promise<string> =>
    callJson(`${url}/v3/${path}`, body, { headers });

  await t.test('gives a stream the HTTP status of an early error', async () => {
    assert.match(await post('lease/keepalive', { ID: 1 }), /^400 \{"error":\{"grpc_code":9,.*cairn etcd enable/);
  });
  await t.test('is alive but not healthy until the keyspace is enabled', async () => {
    assert.match(await get('/health'), /^503 \{"health":"false","reason":"KEYSPACE UNAVAILABLE/);
    assert.match(await get('/health?serializable=true'), /^200/);
  });
  await enableKeyspace(management);
  const grpc = await connect(t, url);

  await t.test('serves its pages, and explains other paths', async () => {
    assert.equal(await get('/version'), '200 {"etcdserver":"3.5.99","etcdcluster":"3.5.0"}');
    assert.equal(await get('/health?exclude=NOSPACE'), '200 {"health":"true","reason":""}');
    assert.match(await get('/v2/keys'), /^404 .*no v2 API/);
    assert.match(await get('/v3/kv/put'), /^405/);
    assert.match(await post('cluster/member/add', {}), /^501 \{"error":".*"code":12/);
  });

  await t.test('serves all versions, with the content type of a form, and counts the calls', async () => {
    const headers = { 'content-type': 'application/x-www-form-urlencoded' };
    for (const version of ['v3', 'v3beta', 'v3alpha']) {
      assert.match(await callJson(`${url}/${version}/kv/put`, { key }, { headers }), /^200 \{"header":\{"cluster_id"/);
    }
    assert.match(
      await (await fetch(`${management}/metrics`)).text(),
      /etcd_requests_total\{kind="put",code="ok"\} 3\n/,
    );
  });

  await t.test('serves JSON over HTTP/2', async () => {
    assert.equal(await text(grpc.session.request({ ':method': 'HEAD', ':path': '/health' })), '');
    const stream = grpc.session.request({ ':method': 'POST', ':path': '/v3/kv/range' });
    assert.match(await text(stream.end(JSON.stringify({ key, countOnly: true }))), /"count":"1"\}$/);
  });

  await t.test('keeps every digit of a lease id, and its sign', async () => {
    for (const id of [2n ** 63n - 1n, 2n ** 53n + 1n, -(2n ** 63n)]) {
      assert.match(await post('lease/grant', `{"TTL":600,"ID":${id}}`), new RegExp(`"ID":"${id}"`));
      assert.equal((await grpc.call('LeaseTimeToLive', { ID: BigInt.asUintN(64, id) })).grantedTTL, 600);
    }
  });

  await t.test('reads one request for Observe, also from an empty body', async () => {
    for (const body of ['', '{} and more']) {
      const response = await openJson(`${url}/v3/election/observe`, body);
      assert.match(await linesOf(response)(), new RegExp(`"kv":\\{"key":"${key}"`));
      response.destroy();
    }
  });

  await t.test('rejects malformed requests', async () => {
    for (const body of [
      '{"compare":',
      'key=a',
      '{"compare":[{"lease":7.587848875838e18}]}',
      { compare: [{ key, lease: '9007199254740993.0' }] },
      { compare: [{ key, target: 'mod' }] },
      { compare: [{ key: 'Zg==AAAAAAAA' }] },
      { compare: Array.from({ length: 60_000 }, () => ({})) },
      `{"compare":${'['.repeat(100_000)}${']'.repeat(100_000)}}`,
    ]) {
      assert.match(
        await post('kv/txn', body),
        /^400 \{"error":"(?:the JSON is not|the request body is not|the request is incomplete:) .*"code":3/,
      );
    }
  });

  await t.test('accepts the largest request of gRPC, and no larger request', async () => {
    const put = (bytes: number): Promise<string> => post('kv/put', { key, value: base64('x'.repeat(bytes)) });
    assert.match(await put(1.5 * 2 ** 20 - 8), /^200/);
    for (const bytes of [1.5 * 2 ** 20 - 7, 4 << 20]) assert.match(await put(bytes), /^400 .*request is too large/);
  });

  await t.test('sends a response of many slices over HTTP/1 and HTTP/2', async () => {
    const value = base64('v'.repeat(50_000));
    for (let i = 0; i < 5; i++) await post('kv/put', { key: base64(`/large/${i}`), value });
    const range = JSON.stringify({ key: base64('/large/'), range_end: base64('/large0') });
    const stream = grpc.session.request({ ':method': 'POST', ':path': '/v3/kv/range' }).end(range);
    for (const response of [await openJson(`${url}/v3/kv/range`, range), stream]) {
      const { kvs } = JSON.parse(await text(response)) as { kvs: { value: string }[] };
      assert.equal(kvs.filter((kv) => kv.value === value).length, 5);
    }
  });

  await t.test('rejects web pages, unless the operator allows their origin', async () => {
    const foreign = { key: base64('/foreign') };
    for (const headers of [
      { origin: 'https://other.example' },
      { origin: 'null' },
      { 'sec-fetch-site': 'cross-site' },
      { host: 'rebound.example', origin: 'http://rebound.example' },
    ]) {
      assert.match(await post('kv/put', foreign, headers), /^403 .*--(cors-origin|allow-host)/);
      assert.match(await callJson(`${url}/version`, '', { method: 'GET', headers }), /^403/);
    }
    assert.match(await text(grpc.session.request({ ':authority': 'rebound.example' })), /--allow-host/);
    assert.match(await post('kv/range', foreign, { host: 'db.example' }), /^200 \{"header":\{[^}]+\}\}$/);
    for (const method of ['OPTIONS', 'POST']) {
      const response = await openJson(`${url}/v3/lease/leases`, '', { method, headers: { origin: FRIEND } });
      assert.deepEqual([response.resume().statusCode, response.headers['access-control-allow-origin']], [200, FRIEND]);
    }
  });

  await t.test('lets no cache store a response', async () => {
    for (const [method, path] of [
      ['POST', '/v3/lease/leases'],
      ['POST', '/v3/cluster/member/add'],
      ['GET', '/health'],
      ['GET', '/version'],
      ['GET', '/v2/keys'],
    ]) {
      const response = await openJson(url + path, '', { method });
      assert.equal(response.resume().headers['cache-control'], 'no-store', path);
    }
  });

  await t.test('lets no proxy store or transform a stream', async () => {
    const response = await openJson(`${url}/v3/watch`, { create_request: { key } });
    response.destroy();
    assert.deepEqual([response.statusCode, response.headers['cache-control']], [200, 'no-store, no-transform']);
  });

  await t.test('allows the headers that a preflight requests, except those of proxies', async () => {
    const headers = { origin: FRIEND, 'access-control-request-headers': 'traceparent,x-forwarded-for' };
    const response = await openJson(`${url}/v3/kv/range`, '', { method: 'OPTIONS', headers });
    const allowed = response.resume().headers['access-control-allow-headers']!;
    assert.match(allowed, /, traceparent\b/);
    assert.doesNotMatch(allowed, /x-forwarded-for/i);
  });

  await t.test('takes the requests of a stream while it responds, until the node stops', async () => {
    const request = http.request(`${url}/v3/watch`, { method: 'POST' }).on('error', () => {});
    request.write(JSON.stringify({ create_request: { key } }));
    const next = linesOf(((await once(request, 'response')) as [IncomingMessage])[0]);
    assert.match(await next(), /"created":true/);
    await post('kv/deleterange', { key });
    assert.match(await next(), /"type":"DELETE"/);
    request.write('{"cancel_request":{}}');
    assert.match(await next(), /"canceled":true/);
    await (stopping = node.stop());
    assert.match(await next(), /"grpc_code":14,"http_code":503,"message":"etcdserver: server stopped"/);
  });

  await t.test('has recorded its calls in the audit log', () => {
    const lines = readFileSync(auditFile, 'utf8');
    assert.match(lines, /"what":"etcd put","key":"\{etcd\}\/a","changed":true,"revisions":\[\d+\],"code":"ok"/);
    assert.match(lines, /"what":"etcd put","changed":false,"code":"origin_not_allowed"/);
  });
});
