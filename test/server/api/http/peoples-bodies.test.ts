import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionToMs } from '../../../../src/base/times.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import { startApi } from './every-route.ts';
import { problemOf, startFixture } from './http-fixture.ts';

const KEY = '/api/v1/kv/k';
const JSON_TYPE = 'application/json';

test('a JSON body may begin with a byte order mark on both ports, and UTF-16 is refused by its name', async (t) => {
  const access = peopledAccess();
  const { data, managementPort: management } = await startApi(t, { accessCalls: access });
  const requests = [
    ['PUT', KEY, '{"value":{}}'],
    ['PATCH', KEY, '{"name":"Zoë"}', 'application/merge-patch+json'],
    ['POST', '/api/v1/kv/batch', '{"a":1}'],
    ['POST', '/api/v1/kv/batch/get', '{"keys":["a"]}'],
    ['POST', '/api/v1/kv/txn', '{"success":[{"op":"get","key":"a"}]}'],
    ['PUT', '/api/v1/schemas/z', '{"type":"object"}'],
    ['POST', '/api/v1/auth/login', '{"user":"ann","password":"correct horse"}'],
  ];
  const ofManagement = [...requests, ['POST', '/api/v1/auth/tokens', '{"ttl":"30d"}']];
  for (const port of [data.port, management]) {
    for (const [method = '', path, text = '', type = JSON_TYPE] of port === management ? ofManagement : requests) {
      const headers = { 'Content-Type': type, Authorization: `Bearer ${access.tokenOf('root')}` };
      const send = (body: Buffer): Promise<Response> =>
        fetch(`http://127.0.0.1:${port}${path}`, { method, headers, body });
      const marked = await send(Buffer.from(`\ufeff${text}`));
      assert.equal(marked.status, 200, `${path}: ${await marked.text()}`);
      for (const body of [Buffer.from(`\ufeff${text}`, 'utf16le'), Buffer.from(text, 'utf16le').swap16()]) {
        const refused = await send(body);
        assert.equal(refused.status, 400, path);
        assert.match(await refused.text(), /expected JSON in UTF-8, found UTF-16/, path);
      }
    }
  }
});

test('a raw value keeps its byte order mark', async (t) => {
  const api = await startFixture(t);
  for (const body of [Buffer.from('\ufeffa'), Buffer.from('\ufeffa', 'utf16le')]) {
    await api.fetch(KEY, { method: 'PUT', headers: { 'Content-Type': 'text/csv' }, body });
    assert.deepEqual(Buffer.from(await (await api.fetch(KEY)).arrayBuffer()), body);
  }
});

test('the body of a JSON PUT is refused with a type that would store it as bytes', async (t) => {
  const api = await startFixture(t);
  const put = (body: string, type: string): Promise<Response> =>
    api.fetch(KEY, { method: 'PUT', headers: { 'Content-Type': type }, body });
  for (const type of ['text/plain;charset=UTF-8', 'Text/JSON', 'application/merge-patch+json']) {
    for (const body of [
      '{"value":1}',
      '\ufeff\n{ "ttl" : 2, "value": {"a":1}}',
      '{"value":1,"ttlSeconds":60}',
      '{"expires_in":60,"value":1}',
    ]) {
      const { status, detail } = await problemOf(await put(body, type));
      assert.equal(status, 415);
      assert.match(String(detail), /send application\/json .* application\/octet-stream/);
    }
  }
  assert.equal((await api.fetch(KEY)).status, 404);
  const others = ['', 'value', '{"ttl":1}', '{"value":1,"unit":"kg"}', '{"value":1}\n{"value":2}', '{"value": {{x}}}'];
  for (const [body, type] of [
    ...others.map((body) => [body, 'text/plain']),
    ['{"value":1,"expires":null}', 'text/plain'],
    ['{"value":1,"expiry":"12/29","holder":"Ann"}', 'text/plain'],
    ['{"value":1}', 'application/octet-stream'],
  ]) {
    await put(body!, type!);
    assert.equal(await (await api.fetch(KEY)).text(), body);
  }
  await put('{"value":1}', 'application/x-www-form-urlencoded');
  assert.equal(((await (await api.fetch(KEY)).json()) as { value: unknown }).value, 1, 'what curl -d sends is JSON');
});

test('with Prefer: handling=lenient, the body of a JSON PUT is stored as bytes with its type', async (t) => {
  const api = await startFixture(t);
  const body = '{"value":1,"ttl":2}';
  const put = (preferences: object): Promise<Response> =>
    api.fetch(KEY, { method: 'PUT', headers: { 'Content-Type': 'text/plain', ...preferences }, body });
  for (const prefer of ['handling=lenient', 'return=representation, Handling="lenient"']) {
    assert.equal((await put({ prefer })).status, 200);
    const response = await api.fetch(KEY);
    assert.deepEqual([await response.text(), response.headers.get('Content-Type')], [body, 'text/plain']);
    assert.equal((await put({})).status, 415, 'the preference ends with its request');
  }
  assert.equal((await put({ prefer: 'handling=strict' })).status, 415);
});

test('a ttl is seconds or a duration, wherever a request has one', async (t) => {
  const api = await startFixture(t);
  const send = (method: string, path: string, body: object, type = JSON_TYPE): Promise<Response> =>
    api.fetch(path, { method, headers: { 'Content-Type': type }, body: JSON.stringify(body) });
  const writes: ((ttl: string) => Promise<Response>)[] = [
    (ttl) => send('PUT', KEY, { value: {}, ttl }),
    (ttl) => send('PUT', `${KEY}?ttl=${ttl}`, { value: {} }),
    (ttl) => send('PATCH', `${KEY}?ttl=${ttl}`, {}, 'application/merge-patch+json'),
    (ttl) => send('POST', '/api/v1/kv/txn', { success: [{ op: 'put', key: 'k', value: {}, ttl }] }),
    (ttl) => send('POST', '/api/v1/kv/txn', { success: [{ op: 'touch', key: 'k', ttl }] }),
  ];
  for (const write of writes) {
    for (const [ttl, seconds] of Object.entries({ '90': 90, '10m': 600, '30d': 2_592_000 })) {
      assert.equal((await write(ttl)).status, 200);
      const { revision, expiresAt } = (await (await api.fetch(KEY)).json()) as { revision: number; expiresAt: string };
      assert.equal(Math.round((Date.parse(expiresAt) - revisionToMs(revision)) / 1000), seconds);
    }
    assert.match(String((await problemOf(await write('soon')))['detail']), /ttl: expected .* a duration such as/);
  }
});

test('a batch with a value that looks like the body of a PUT has a hint', async (t) => {
  const api = await startFixture(t);
  const hintOf = async (value: string): Promise<string | undefined> => {
    const request = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: `{"a":1,"b":${value}}` };
    return ((await (await api.fetch('/api/v1/kv/batch', request)).json()) as { hint?: string }).hint;
  };
  for (const value of ['{"value":1,"ttl":5}', '{ "ttl": 5, "value": 1 }', '{"value":1}']) {
    assert.match((await hintOf(value))!, /the whole object is the value of "b"/);
  }
  for (const value of ['{}', '{"ttl":5}', '{"value":1,"unit":"kg"}', '["value"]'])
    assert.equal(await hintOf(value), undefined);
});

test('a batch with a ttl beside its keys says that no key expires', async (t) => {
  const api = await startFixture(t);
  const post = async (path: string, body: string): Promise<string> =>
    (await api.fetch(path, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body })).text();
  assert.match(await post('/api/v1/kv/batch', '{"a":1,"ttl":60}'), /"hint":.*no key expires/);
  assert.doesNotMatch(await post('/api/v1/kv/batch', '{"a":1,"ttl:a":60}'), /hint/);
  assert.doesNotMatch(await post('/api/v1/kv/batch/delete', '{"keys":["ttl"]}'), /hint/);
});

test('the 404 of /health names the health checks', async (t) => {
  const api = await startFixture(t);
  assert.match(await (await api.fetch('/health')).text(), /\/readyz .* management port/);
});

test('one PUT stores raw bytes with the expiry of ?ttl=', async (t) => {
  const api = await startFixture(t);
  const put = { method: 'PUT', headers: { 'Content-Type': 'text/csv' }, body: 'a,b' };
  const { revision } = (await (await api.fetch(`${KEY}?ttl=10m`, put)).json()) as { revision: number };
  const stored = await api.fetch(KEY);
  const ttlMs = Date.parse(stored.headers.get('x-cairn-expires-at')!) - revisionToMs(revision);
  assert.deepEqual([await stored.text(), Math.round(ttlMs / 1000)], ['a,b', 600]);
  await api.fetch(KEY, put);
  assert.equal((await api.fetch(KEY)).headers.get('x-cairn-expires-at'), null);
});

test('a PUT with two ttls, or with a ?ttl= that is empty or not positive, writes nothing', async (t) => {
  const api = await startFixture(t);
  for (const [query, type, body, detail] of [
    ['ttl=60', JSON_TYPE, '{"value":1,"ttl":60}', /both the URL and the body have a ttl; remove one/],
    ['ttl=60&ttl=60', 'text/csv', 'a,b', /appears twice/],
    ['ttl=', 'text/csv', 'a,b', /ttl: expected/],
    ['ttl=0', 'text/csv', 'a,b', /ttl: expected/],
    ['ttl=-1', 'text/csv', 'a,b', /ttl: expected/],
  ] as const) {
    const response = await api.fetch(`${KEY}?${query}`, { method: 'PUT', headers: { 'Content-Type': type }, body });
    assert.match(String((await problemOf(response))['detail']), detail);
  }
  assert.equal((await api.fetch(KEY)).status, 404);
});

test('a call that runs in steps rejects an Idempotency-Key, and names what makes a retry safe', async (t) => {
  const api = await startFixture(t);
  const headers = { 'Content-Type': JSON_TYPE, 'Idempotency-Key': 'a' };
  for (const [path, remedy] of [
    ['query/patch', /omit it.*"ifUnchangedSince"/],
    ['query/delete', /omit it.*"ifUnchangedSince"/],
    ['kv/range/delete', /omit it.*"revision"/],
  ] as const) {
    const response = await api.fetch(`/api/v1/${path}`, { method: 'POST', headers, body: '{"prefix":"a"}' });
    assert.match(String((await problemOf(response))['detail']), remedy);
  }
});
