import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import test, { type TestContext } from 'node:test';
import { RateLimit, RateLimits } from '../../../../src/database/access/rate-limits.ts';
import type { HttpServerOptions } from '../../../../src/server/api/http/http-server.ts';
import type { PluginProblem } from '../../../../src/base/plugin-messages.ts';
import { chooseServer } from '../../../../src/platform/http/choose-server.ts';
import { peopledAccess, type MemoryAccess } from '../../../database/access/memory-access.ts';
import { until } from '../../../integration/data-directory.ts';
import { pluginWorld, REQUEST_TIMEOUT_MS } from '../../../plugins/host/scripted-processes.ts';
import { startFixture } from './http-fixture.ts';
import { MemoryBudget } from '../../../../src/ports/memory-budget.ts';
import { NodeClock } from '../../../../src/platform/node-clock.ts';

type Headers = Readonly<Record<string, string | number>>;

/** The plugin `bank` answers each call with `true`, until a test says otherwise. */
async function start(t: TestContext, options: Partial<HttpServerOptions> = {}) {
  const world = pluginWorld();
  const process = world.processes[0]!.ready();
  process.onCall = ({ id }) => process.say({ type: 'answer', id, json: 'true' });
  const { port } = await startFixture(t, { plugins: world.plugins, ...options });
  // `fetch` would resolve the dots of a path.
  const open = (method: string, path: string, headers: Headers = {}) => {
    const outgoing = request({
      host: '127.0.0.1',
      port,
      method,
      path: `/api/v1/plugins${path}`,
      headers,
      agent: false,
    });
    const answer = async () => {
      const [incoming] = (await once(outgoing, 'response')) as [IncomingMessage];
      const json = JSON.parse((await text(incoming)) || 'null') as Record<string, unknown>;
      return { status: incoming.statusCode, headers: incoming.headers, json };
    };
    return { outgoing: outgoing.on('error', () => undefined), answer };
  };
  const send = (method: string, path: string, body?: string | Uint8Array, headers?: Headers) => {
    const { outgoing, answer } = open(method, path, headers);
    outgoing.end(body);
    return answer();
  };
  return { ...world, process, open, send };
}

function allow(access: MemoryAccess, prefix: string, right: 'read' | 'write'): void {
  access.apply({ what: 'role', role: { name: 'clerk', allow: [{ prefix, rights: [right] }] } });
}

for (const server of ['auto', 'node'] as const) {
  const http = (): Pick<HttpServerOptions, 'http'> => ({ http: chooseServer(server).make({}) });

  test(`a plugin gets the method, path, query and body of a call (${server})`, async (t) => {
    const { send, process } = await start(t, http());
    const sent = async (...call: Parameters<typeof send>) => {
      assert.equal((await send(...call)).status, 200, call[1]);
      const { method, path, query, body } = process.calls.at(-1)!;
      return [method, path, query, body];
    };
    assert.deepEqual(await sent('GET', '/bank/a%20b/?x=1&x=%32'), ['GET', '/a%20b/', 'x=1&x=%32', null]);
    assert.deepEqual(await sent('HEAD', '/bank'), ['GET', '', '', null]);
    assert.deepEqual(await sent('DELETE', '/b%61nk/a'), ['DELETE', '/a', '', null]);
    assert.deepEqual(await sent('POST', '/bank/a'), ['POST', '/a', '', null]);
    for (const type of ['', 'application/x-www-form-urlencoded', 'application/merge-patch+json; charset=utf-8']) {
      const headers = type === '' ? {} : { 'Content-Type': type };
      assert.deepEqual(await sent('PATCH', '/bank/a', '\ufeff{"é":1}', headers), ['PATCH', '/a', '', '{"é":1}']);
    }
    const bytes = new Uint8Array(300_000).fill(0xff);
    assert.deepEqual(await sent('PUT', '/bank/a', bytes, { 'Content-Type': 'image/png' }), ['PUT', '/a', '', bytes]);
  });

  test(`what the node refuses never reaches the plugin, and has the member "error" (${server})`, async (t) => {
    const { send, process } = await start(t, http());
    for (const [code, ...call] of [
      ['route_not_found', 'GET', '/other/a'],
      ['route_not_found', 'GET', '//bank/a'],
      ['invalid_request', 'GET', '/bank/a/../b'],
      ['invalid_request', 'GET', '/bank/%2e%2E/b'],
      ['invalid_request', 'GET', '/bank/%ff'],
      ['invalid_request', 'GET', `/bank/${'a'.repeat(4096)}`],
      ['invalid_request', 'POST', '/bank/a', '1', { 'Idempotency-Key': 'k' }],
      ['invalid_request', 'PUT', '/bank/a', '1', { 'If-Match': '"1"' }],
      ['invalid_json', 'POST', '/bank/a', Uint8Array.of(8, 7, 0xff)],
      ['too_large', 'POST', '/bank/a', '1', { 'Content-Length': (16 << 20) + 1 }],
    ] satisfies [string, ...Parameters<typeof send>][]) {
      const { json } = await send(...(call as Parameters<typeof send>));
      assert.deepEqual([json['code'], json['error']], [code, json['detail']], call[1]);
    }
    assert.deepEqual(process.calls, []);
  });

  test(`a call is cancelled when its caller leaves (${server})`, async (t) => {
    const world = await start(t, http());
    const { outgoing } = world.open('POST', '/bank/a');
    world.process.onCall = () => outgoing.destroy();
    outgoing.end('1');
    await until('the call is cancelled', () => world.process.received.some(({ type }) => type === 'cancel'));
    assert.deepEqual(world.counts(), { cancelled: 1 });
  });
}

test('a problem of a plugin keeps its status, code and members', async (t) => {
  const { send, process } = await start(t);
  const answerTo = (problem: PluginProblem) => {
    process.onCall = ({ id }) => process.say({ type: 'answer', id, problem });
    return send('POST', '/bank/a', '1');
  };
  const { headers, json } = await answerTo({ status: 402, code: 'no_funds', message: 'no', extra: { balance: [1] } });
  assert.equal(headers['content-type'], 'application/problem+json');
  assert.deepEqual(json, {
    type: 'urn:cairn:problem:no_funds',
    title: 'No funds',
    status: 402,
    code: 'no_funds',
    detail: 'no',
    error: 'no',
    balance: [1],
    requestId: headers['x-request-id'],
  });
  assert.equal((await answerTo({ code: 'precondition_failed', message: '' })).status, 412);
  assert.equal((await answerTo({ code: 'connection_lost', message: '', extra: { outcome: 'unknown' } })).status, 504);
  assert.equal((await answerTo({ code: 'overloaded', message: '' })).headers['retry-after'], '1');
  const allowed = async (allow: string) =>
    (await answerTo({ status: 405, code: 'method_not_allowed', message: '', extra: { allow } })).headers['allow'];
  assert.deepEqual([await allowed('GET, HEAD'), await allowed('GET\r\nX: 1')], ['GET, HEAD', '']);
});

test('a late answer is 504 with an unknown outcome, and a plugin that does not run is 503', async (t) => {
  const { send, process, scheduler } = await start(t);
  const called = new Promise((resolve) => (process.onCall = resolve));
  const late = send('POST', '/bank/a', '1');
  await called;
  await scheduler.runFor(REQUEST_TIMEOUT_MS + 1);
  const { status, json } = await late;
  assert.deepEqual([status, json['outcome']], [504, 'unknown']);
  process.exit('its process has found /secret');
  const refused = await send('POST', '/bank/a', '1');
  assert.deepEqual([refused.json['code'], refused.headers['retry-after']], ['plugin_unavailable', '1']);
  assert.doesNotMatch(JSON.stringify(refused.json), /secret/);
});

test('a large answer is not kept while too many bytes wait for slow readers', async (t) => {
  const memory = new MemoryBudget(100_000, new NodeClock());
  const unread = memory.share('response');
  unread.resize(200_000);
  t.after(() => unread.release());
  const { send, process } = await start(t, { memory });
  process.onCall = ({ id }) => process.say({ type: 'answer', id, json: JSON.stringify('a'.repeat(200_000)) });
  assert.equal((await send('GET', '/bank/a')).status, 504);
});

test("Rule memory-is-budgeted: a plugin's own requests do not wait for the share of the body that the plugin handles", async (t) => {
  const memory = new MemoryBudget(100_000, new NodeClock());
  const { send, process } = await start(t, { memory });
  process.onCall = ({ id }) => {
    const answer = (): void => process.say({ type: 'answer', id, json: String(memory.usedBytes) });
    setImmediate(() => setImmediate(answer));
  };
  const { json } = await send('PUT', '/bank/a', new Uint8Array(2 << 20), { 'Content-Type': 'image/png' });
  assert.equal(json, 0);
});

test('a caller needs the right on the key of the path that the plugin routes', async (t) => {
  const access = peopledAccess();
  allow(access, 'plugins/bank/öffentlich/', 'read');
  const { send, process } = await start(t, { access: access.known });
  const token = access.tokenOf('ann');
  const statusOf = async (method: string, path: string, headers: Headers = { Authorization: `Bearer ${token}` }) =>
    (await send(method, path, undefined, headers)).status;
  const open = '/bank/%C3%B6ffentlich';
  assert.equal(await statusOf('GET', `${open}/a`, {}), 401);
  assert.equal(await statusOf('POST', `${open}/a`), 403);
  assert.equal(await statusOf('GET', `${open}%2Fa`), 403);
  assert.equal(await statusOf('GET', `${open}/../private`), 400);
  assert.equal(await statusOf('GET', '/unknown/a'), 403);
  assert.equal(await statusOf('GET', ''), 403);
  assert.equal(process.calls.length, 0);
  assert.equal(await statusOf('GET', `${open}/a%2Fb`), 200);
  assert.equal(await statusOf('GET', `${open}/a`, { Cookie: `__Host-cairn=${token}` }), 200);
  for (const call of process.calls) assert.deepEqual([call.user, call.token], ['ann', token]);
  const list = await send('GET', '', undefined, { Authorization: `Bearer ${access.tokenOf('root')}` });
  const bank = { name: 'bank', state: 'running', restarts: 0, routes: ['POST /transfer'], triggers: [] };
  assert.deepEqual(list.json, { items: [bank] });
});

test('a body that comes after the right is gone is refused', async (t) => {
  const access = peopledAccess();
  allow(access, 'plugins/', 'write');
  const { open, process } = await start(t, { access: access.known, http: chooseServer('node').make({}) });
  const headers = { Authorization: `Bearer ${access.tokenOf('ann')}`, 'Content-Length': 1, Expect: '100-continue' };
  const { outgoing, answer } = open('POST', '/bank/a', headers);
  await once(outgoing, 'continue');
  allow(access, 'plugins/', 'read');
  outgoing.end('1');
  assert.deepEqual([(await answer()).status, process.calls], [403, []]);
});

test('rate limits, the audit log and CORS apply to the routes of plugins', async (t) => {
  const lines: Readonly<Record<string, unknown>>[] = [];
  const audit = { record: (line: Readonly<Record<string, unknown>>) => lines.push(line) > 0 };
  const origin = 'https://app.example';
  const { send } = await start(t, { audit, rateLimits: new RateLimits(RateLimit.parse('1/m')), corsOrigins: [origin] });
  const { headers } = await send('POST', '/bank/a%20b', '"secret"', { Origin: origin });
  assert.equal(headers['access-control-allow-origin'], origin);
  await until('the burst is used up', async () => (await send('POST', '/bank/c', '1')).status === 429);
  assert.deepEqual(
    [lines[0]!, lines.at(-1)!].map(({ what, path, status }) => [what, path, status]),
    [
      ['POST /api/v1/plugins/{path}', 'bank/a b', 200],
      ['POST /api/v1/plugins/{path}', 'bank/c', 429],
    ],
  );
  assert.doesNotMatch(JSON.stringify(lines), /secret/);
});

test("a problem that the node can't encode fails only its call", async (t) => {
  const { send, process } = await start(t);
  const body: Record<string, unknown> = {};
  body['self'] = body;
  const problem = { status: 422, code: 'refused', message: 'no', extra: { body } };
  process.onCall = ({ id }) => process.say({ type: 'answer', id, problem });
  const { status, json } = await send('GET', '/bank/a');
  assert.deepEqual([status, json['code']], [500, 'plugin_failed']);
});
