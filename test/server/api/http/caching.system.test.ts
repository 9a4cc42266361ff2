import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { servedOpenApi } from '../../../../src/server/api/operations/openapi.ts';
import { afterwards, temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';

const ORIGIN = 'https://app.example';

async function originsOf(t: TestContext, server: string): Promise<string[]> {
  const node = await startInProcess(temporaryDirectory(t), ['--http-server', server, '--cors-origin', ORIGIN]);
  afterwards(t, () => node.stop());
  const origins = [node.httpPort, node.managementPort].map((port) => `http://127.0.0.1:${port}`);
  await until('the node is ready', async () => (await fetch(`${origins[1]}/readyz`)).ok);
  return origins;
}

async function headersOf(url: string, init?: RequestInit): Promise<Headers & { status: number }> {
  const { status, headers, body } = await fetch(url, { redirect: 'manual', ...init });
  await body?.cancel();
  return Object.assign(headers, { status });
}

function put(url: string, type: string, body: string, headers = {}): Promise<Response> {
  return fetch(url, { method: 'PUT', headers: { 'Content-Type': type, ...headers }, body });
}

for (const server of ['auto', 'node']) {
  test(`no cache may store a response of any GET route, an error or a stream (${server})`, async (t) => {
    const { paths } = servedOpenApi() as { paths: Record<string, { get?: object }> };
    const routes = Object.keys(paths).filter((path) => paths[path]!.get !== undefined && path.startsWith('/api/'));
    const others = ['/api/v1/kv/a', '/api/v1/kv/a?raw=true', '/api/v1/kv/a?at=1', '/api/v1/kv/range?prefix=', '/none'];
    for (const origin of await originsOf(t, server)) {
      assert.equal((await put(`${origin}/api/v1/kv/a`, 'application/json', '{"value":1}')).status, 200);
      for (const path of [...routes.map((route) => route.replace(/\{\w+\}/g, 'x')), ...others, '/metrics', '/readyz']) {
        for (const init of [{}, { method: 'HEAD' }, { headers: { Accept: 'application/x-ndjson' } }]) {
          const caching = (await headersOf(origin + path, init)).get('cache-control');
          assert.match(caching ?? '', /^no-store(, no-transform)?$/, `${origin}${path} ${JSON.stringify(init)}`);
        }
      }
    }
  });

  test(`a 304 has the headers of its 200, and only a raw value is revalidated (${server})`, async (t) => {
    const url = `${(await originsOf(t, server))[0]}/api/v1/kv/a`;
    const described = (headers: Headers): unknown[] =>
      ['cache-control', 'content-type', 'etag', 'content-security-policy'].map((name) => headers.get(name));
    for (const [type, query, caching] of [
      ['image/svg+xml', '', 'no-cache'],
      ['application/json', '', 'no-store'],
      ['application/json', '?raw=true', 'no-store'],
    ] as const) {
      await put(url, type, type === 'application/json' ? '{"value":1}' : '<svg/>');
      const whole = await headersOf(url + query);
      const unchanged = await headersOf(url + query, { headers: { 'If-None-Match': whole.get('etag')! } });
      assert.deepEqual(described(whole).slice(0, 2), [caching, type]);
      assert.deepEqual([unchanged.status, ...described(unchanged)], [304, ...described(whole)]);
    }
  });
}

test('the 412 for a weak ETag names the proxy and the remedy', async (t) => {
  const url = `${(await originsOf(t, 'node'))[0]}/api/v1/kv/a`;
  const etag = (await put(url, 'application/json', '{"value":1}')).headers.get('etag')!;
  const refused = await put(url, 'application/json', '{"value":2}', { 'If-Match': `W/${etag}` });
  assert.equal(refused.status, 412);
  assert.match(((await refused.json()) as { detail: string }).detail, /proxy that compresses.*gzip off/);
});

test('a preflight allows the headers that a page asks for, except those of proxies', async (t) => {
  const own = ['traceparent', 'sentry-trace', 'cache-control', 'x-tenant'];
  const ofProxies = ['x-forwarded-for', 'X-Forwarded-Host', 'forwarded', 'x-real-ip', 'cf-connecting-ip', 'x_a'];
  for (const origin of await originsOf(t, 'auto')) {
    const allowed = async (from: string): Promise<string[]> => {
      const requested = { 'Access-Control-Request-Headers': [...own, ...ofProxies].join() };
      const headers = { Origin: from, 'Access-Control-Request-Method': 'GET', ...requested };
      const found = await headersOf(`${origin}/api/v1/kv/a`, { method: 'OPTIONS', headers });
      const names = found.get('access-control-allow-headers')?.split(', ') ?? [];
      return [...own, ...ofProxies].filter((name) => names.includes(name));
    };
    assert.deepEqual([await allowed(ORIGIN), await allowed('https://other.example')], [own, []]);
  }
});
