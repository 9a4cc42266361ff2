import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AuditedFields } from '../../../src/server/observability/audit-log.ts';
import { peopledAccess } from '../../database/access/memory-access.ts';
import { send, startApi } from './http/every-route.ts';
import { startFixture } from './http/http-fixture.ts';
import { bytes, RawClient, startServer } from './binary/harness.ts';

/** Keeps what the audit log would get, without times. */
function recorder(): { lines: object[]; record: (fields: AuditedFields) => boolean } {
  const lines: object[] = [];
  const record = ({ requestId, durationMs, ...fields }: AuditedFields): boolean => {
    assert.ok(requestId !== '' && (durationMs as number) >= 0);
    lines.push(fields);
    return true;
  };
  return { lines, record };
}

test('each HTTP request is one line with the user, the call, its key and the status', async (t) => {
  const access = peopledAccess();
  const audit = recorder();
  const api = await startFixture(t, { audit, access: access.known, logins: access.logins });
  const token = (user: string): RequestInit => ({ headers: { Authorization: `Bearer ${access.tokenOf(user)}` } });
  await api.fetch('/api/v1/kv/orders%2F7%20a', token('ann'));
  await api.fetch('/api/v1/kv/range?limit=1&prefix=orders%2F', token('ann'));
  await api.fetch('/api/v1/kv/secret', token('ann'));
  await api.fetch('/api/v1/kv/orders/7', { headers: { Authorization: 'Bearer x' } });
  await api.fetch('/nowhere?prefix=a');
  const login = { method: 'POST', headers: { 'Content-Type': 'application/json' } };
  await api.fetch('/api/v1/auth/login', { ...login, body: '{"user":"ann","password":"correct horse"}' });
  await api.fetch('/api/v1/auth/login', { ...login, body: '{"user":"ann","password":"wrong"}' });
  await api.fetch('/api/v1/auth/login', { ...login, body: '{"user":"correct horse","password":""}' });
  const address = '127.0.0.1';
  const key = 'GET /api/v1/kv/{key}';
  assert.deepEqual(audit.lines, [
    { user: 'ann', address, what: key, key: 'orders/7 a', status: 404 },
    { user: 'ann', address, what: 'GET /api/v1/kv/range', prefix: 'orders/', status: 200 },
    { user: 'ann', address, what: key, key: 'secret', status: 403 },
    { user: null, address, what: key, key: 'orders/7', status: 401 },
    { user: null, address, what: 'GET (no route)', prefix: 'a', status: 404 },
    { user: 'ann', address, what: 'POST /api/v1/auth/login', status: 200 },
    { user: null, address, what: 'POST /api/v1/auth/login', triedUser: 'ann', status: 401 },
    // A password in the place of a name is not written down.
    { user: null, address, what: 'POST /api/v1/auth/login', status: 401 },
  ]);
});

test('the line of a range delete has its bounds, and says if it was a dry run', async (t) => {
  const audit = recorder();
  const api = await startFixture(t, { audit });
  const post = { method: 'POST', headers: { 'Content-Type': 'application/json' } };
  await api.fetch('/api/v1/kv/range/delete', { ...post, body: '{"prefix":"a","dryRun":true}' });
  await api.fetch('/api/v1/kv/range/delete', { ...post, body: '{"startKey":"c","endKey":""}' });
  const call = { user: null, address: '127.0.0.1', what: 'POST /api/v1/kv/range/delete', changed: false, status: 200 };
  assert.deepEqual(audit.lines, [
    { ...call, startKey: 'a', endKey: 'b', dryRun: 'true' },
    { ...call, startKey: 'c' },
  ]);
});

test('the line of a patch by a filter has its prefix, but neither the filter nor the patch', async (t) => {
  const audit = recorder();
  const api = await startFixture(t, { audit });
  const body = '{"prefix":"a","filter":{"secret":1},"patch":{"secret":2},"dryRun":true}';
  const { status } = await api.fetch('/api/v1/query/patch', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body,
  });
  const call = { user: null, address: '127.0.0.1', what: 'POST /api/v1/query/patch', changed: false, status };
  assert.deepEqual(audit.lines, [{ ...call, prefix: 'a', dryRun: 'true' }]);
});

test('each binary request is one line, also those that memory answers and those whose client leaves', async (t) => {
  const access = peopledAccess();
  const audit = recorder();
  const { server, service } = await startServer(t, {}, undefined, { access: access.known, audit });
  const client = await RawClient.open(t, server.port, access.tokenOf('root'));
  client.send({ id: 2, put: { key: bytes('a'), value: bytes('"hidden"') } });
  await client.take(1);
  client.send({ id: 3, get: { key: bytes('a') } }, { id: 4, delete: { key: bytes('a') } });
  client.send({ id: 5, batch: { operations: [{ delete: { key: bytes('b') } }] } });
  client.send({ id: 6, range: { startKey: bytes('a'), endKey: bytes('c') } });
  await client.take(4);
  const stranger = await RawClient.connect(t, server.port);
  stranger.send({ id: 1, hello: { magic: 0x4e524943, versionMajor: 1, versionMinor: 0, token: 'eyJhidden' } });
  await stranger.take(1);
  const by = { user: 'root', address: '127.0.0.1' };
  const lines = audit.lines as { what: string }[];
  const line = (what: string): object | undefined => lines.find((each) => each.what === what);
  assert.deepEqual(line('hello'), { ...by, what: 'hello', code: 'ok' });
  assert.deepEqual(line('put'), { ...by, what: 'put', key: 'a', changed: true, revisions: [4097], code: 'ok' });
  assert.deepEqual(line('get'), { ...by, what: 'get', key: 'a', code: 'ok' });
  assert.deepEqual(line('delete'), { ...by, what: 'delete', key: 'a', changed: true, revisions: [4098], code: 'ok' });
  assert.deepEqual(line('batch'), { ...by, what: 'batch', changed: false, code: 'ok' });
  assert.deepEqual(line('range'), { ...by, what: 'range', startKey: 'a', endKey: 'c', code: 'ok' });
  assert.deepEqual(lines.at(-1), { ...by, user: null, what: 'hello', code: 'unauthenticated' });
  assert.equal(lines.length, 7);
  assert.doesNotMatch(JSON.stringify(lines), /hidden/);
  assert.equal(service.tryGet(bytes('a'), 0, 1), 'absent');
});

test('the line of a refused key has only its beginning, so that nobody fills the log with it', async (t) => {
  const audit = recorder();
  const { server } = await startServer(t, {}, undefined, { audit });
  const client = await RawClient.open(t, server.port);
  const key = new Uint8Array(1 << 20).fill(1);
  client.send({ id: 2, get: { key } }, { id: 3, delete: { key } }, { id: 4, range: { startKey: key, endKey: key } });
  await client.take(3);
  assert.equal(audit.lines.length, 4);
  assert.ok(JSON.stringify(audit.lines).length < 100_000);
});

test('changes of rights are recorded with who, what and on whom, and no line has a secret', async (t) => {
  const accessCalls = peopledAccess();
  const audit = recorder();
  const api = await startApi(t, { accessCalls, audit });
  const headers = { Authorization: `Bearer ${accessCalls.tokenOf('root')}` };
  const change = async (name: string, body?: object): Promise<string> => {
    const call = api.calls.find((each) => each.name === name)!;
    const { status, text } = await send(call, { headers, ...(body && { body }) });
    assert.equal(status, 200, `${name}: ${text}`);
    return text;
  };
  const role = { allow: [{ prefix: 'a', rights: ['read'] }], rateLimit: '50/s' };
  await change('PUT /api/v1/auth/roles/{name}', role);
  await change('PUT /api/v1/auth/users/{name}', { password: 'hidden-password', roles: ['7'] });
  const made = JSON.parse(await change('POST /api/v1/auth/tokens', { user: '7' })) as { id: string; token: string };
  await change('DELETE /api/v1/auth/users/{name}');
  await change('DELETE /api/v1/auth/roles/{name}');
  await change('PUT /api/v1/auth', { enabled: false });
  const recorded = accessCalls.recorded.map(({ requestId, ...rest }) => (assert.notEqual(requestId, ''), rest));
  const by = { user: 'root', address: '127.0.0.1', outcome: 'ok' };
  const [, , token] = recorded;
  assert.deepEqual(recorded, [
    { ...by, change: 'role set', name: '7', ...role },
    { ...by, change: 'user set', name: '7', roles: ['7'], hasNewPassword: true },
    { ...by, change: 'token made', id: made.id, owner: '7', expiresAt: token?.['expiresAt'] },
    { ...by, change: 'user removed', name: '7' },
    { ...by, change: 'role removed', name: '7' },
    { ...by, change: 'authentication disabled' },
  ]);
  const all = JSON.stringify([audit.lines, recorded]);
  assert.match(all, /"what":"PUT \/api\/v1\/auth\/users\/\{name\}","name":"7"/);
  assert.ok(!all.includes('hidden') && !all.includes(made.token) && !all.includes('hash of'));
});
