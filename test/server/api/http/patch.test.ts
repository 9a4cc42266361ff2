import assert from 'node:assert/strict';
import test, { type TestContext } from 'node:test';
import {
  LACKS_MERGE_CASES,
  LACKS_PATCH_CASES,
  mergePatchCases,
  patchCases,
  type PatchCase,
} from '../../../encoding/json/cases.ts';
import { OWN_PATCH_CASES } from '../../../encoding/json/own-cases.ts';
import { problemOf, startFixture, type Fixture } from './http-fixture.ts';

const TYPES = { merge: 'application/merge-patch+json', json: 'application/json-patch+json' };

function patch(
  { fetch }: Fixture,
  format: keyof typeof TYPES,
  body: string | Uint8Array,
  { key = 'a', headers = {} }: { key?: string; headers?: Record<string, string> } = {},
): Promise<Response> {
  return fetch(`/api/v1/kv/${key}`, { method: 'PATCH', headers: { 'Content-Type': TYPES[format], ...headers }, body });
}

async function putText({ fetch }: Fixture, text: string | Uint8Array, ttl = ''): Promise<number> {
  const headers = { 'Content-Type': 'application/json' };
  const response = await fetch('/api/v1/kv/a', {
    method: 'PUT',
    headers,
    body: `{"value":${Buffer.from(text).toString()}${ttl}}`,
  });
  assert.equal(response.status, 200, await response.clone().text());
  return ((await response.json()) as { revision: number }).revision;
}

test('the cases for patches give over HTTP what they should', (t) => checkCases(t, OWN_PATCH_CASES));
test('so do the public cases', { skip: LACKS_PATCH_CASES }, (t) => checkCases(t, patchCases()));
test('so do the examples of RFC 7396', { skip: LACKS_MERGE_CASES }, (t) => checkCases(t, mergePatchCases()));

async function checkCases(t: TestContext, cases: readonly PatchCase[]): Promise<void> {
  const fixture = await startFixture(t);
  for (const { name, format, document, patch: body, expected, mustFail } of cases) {
    await putText(fixture, document);
    const response = await patch(fixture, format, body);
    if (mustFail) {
      assert.ok([400, 422].includes(response.status), `${name}: ${response.status}`);
      continue;
    }
    assert.equal(response.status, 200, `${name}: ${await response.clone().text()}`);
    const found = (await (await fixture.fetch('/api/v1/kv/a')).json()) as { value: unknown };
    if (expected !== undefined) assert.deepEqual(found.value, expected, name);
  }
}

test('what a patch does not touch keeps its text; the answer has the new revision', async (t) => {
  const fixture = await startFixture(t);
  const before = await putText(fixture, '{"price": 1.10, "id": 12345678901234567890}');
  const response = await patch(fixture, 'merge', '{"id2": 1.50}');
  const { key, revision } = (await response.json()) as { key: string; revision: number };
  assert.equal(key, 'a');
  assert.ok(revision > before);
  assert.equal(response.headers.get('etag'), `"${revision}"`);
  const text = await (await fixture.fetch('/api/v1/kv/a')).text();
  assert.match(text, /"price": 1\.10, "id": 12345678901234567890,"id2": 1\.50/);
});

test('If-Match guards a patch, and a failing operation names its pointer', async (t) => {
  const fixture = await startFixture(t);
  const revision = await putText(fixture, '{"n":1}');
  const stale = await patch(fixture, 'merge', '{"n":2}', { headers: { 'If-Match': `"${revision - 1}"` } });
  assert.equal((await problemOf(stale))['currentRevision'], revision);
  const failed = await patch(fixture, 'json', '[{"op":"remove","path":"/n"},{"op":"test","path":"/x/y","value":1}]');
  const problem = await problemOf(failed);
  assert.deepEqual([problem['status'], problem['code'], problem['operation']], [422, 'patch_failed', 1]);
  assert.equal(problem['path'], '/x/y');
  assert.deepEqual(await (await fixture.fetch('/api/v1/kv/a')).json(), {
    key: 'a',
    value: { n: 1 },
    revision,
  });
});

test('the expiry stays, changes with ?ttl=, and ends with ?ttl=0', async (t) => {
  const fixture = await startFixture(t);
  await putText(fixture, '{}', ',"ttl":60');
  const expiresAt = async (path: string): Promise<string | undefined> => {
    assert.equal((await patch(fixture, 'merge', '{"n":1}', { key: path })).status, 200);
    return ((await (await fixture.fetch('/api/v1/kv/a')).json()) as { expiresAt?: string }).expiresAt;
  };
  const { nowMs } = fixture.service;
  assert.equal(await expiresAt('a'), new Date(nowMs + 60_000).toISOString());
  assert.equal(await expiresAt('a?ttl=90'), new Date(nowMs + 90_000).toISOString());
  assert.equal(await expiresAt('a?ttl=0'), undefined);
  assert.equal(await expiresAt('a?ttl=1e2'), new Date(nowMs + 100_000).toISOString());
  for (const ttl of ['-1', '', 'x', '1e', '0x10', '1e400', '2000000000']) {
    assert.equal((await patch(fixture, 'merge', '{}', { key: `a?ttl=${ttl}` })).status, 400, ttl);
  }
});

test('an empty patch with ?ttl= changes only the expiry, of any value that exists', async (t) => {
  const fixture = await startFixture(t);
  const { nowMs } = fixture.service;
  for (const [format, body] of [
    ['merge', '{}'],
    ['json', '[]'],
  ] as const) {
    await putText(fixture, '[1, 2.0]', ',"ttl":60');
    assert.equal((await patch(fixture, format, body, { key: 'a?ttl=90' })).status, 200);
    const text = await (await fixture.fetch('/api/v1/kv/a')).text();
    assert.match(text, /"value":\[1, 2\.0\]/);
    assert.ok(text.includes(`"expiresAt":"${new Date(nowMs + 90_000).toISOString()}"`), text);
    assert.equal((await problemOf(await patch(fixture, format, body, { key: 'none?ttl=90' })))['status'], 404);
  }
});

test('only a merge patch creates a key; a raw value and other content types are refused', async (t) => {
  const fixture = await startFixture(t);
  assert.equal((await patch(fixture, 'json', '[]')).status, 404);
  assert.equal((await patch(fixture, 'merge', '{"a":{"b":null}}')).status, 200);
  assert.match(await (await fixture.fetch('/api/v1/kv/a')).text(), /"value":\{"a":\{\}\}/);
  for (const type of ['application/xml', 'text/plain']) {
    const response = await patch(fixture, 'merge', '{}', { headers: { 'Content-Type': type } });
    assert.equal((await problemOf(response))['code'], 'unsupported_media_type', type);
  }
  await fixture.fetch('/api/v1/kv/raw', { method: 'PUT', headers: { 'Content-Type': 'text/plain' }, body: '{}' });
  assert.equal((await problemOf(await patch(fixture, 'merge', '{}', { key: 'raw' })))['code'], 'patch_failed');
  assert.equal((await problemOf(await patch(fixture, 'merge', '{"a":')))['code'], 'invalid_json');
});

test('a merge patch in another syntax is refused, alone and in a transaction, and changes nothing', async (t) => {
  const fixture = await startFixture(t);
  const revision = await putText(fixture, '{"a":1}');
  const operations = '[{"path":"/b","op":"add","value":1}]';
  for (const body of [operations, `\uFEFF \n${operations}`, '[]', '{"a":{"$inc":1}}']) {
    const { code, detail } = await problemOf(await patch(fixture, 'merge', body));
    assert.equal(code, 'invalid_request', body);
    assert.match(String(detail), /JSON patch/);
  }
  const body = '{"success":[{"op":"patch","key":"a","patch":{"a":{"$set":2}}}]}';
  const txn = await fixture.fetch('/api/v1/kv/txn', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body,
  });
  assert.match(String((await problemOf(txn))['detail']), /update operator/);
  assert.equal((await fixture.fetch('/api/v1/kv/a')).headers.get('etag'), `"${revision}"`);
});

test('plain JSON is an update, and only an upsert lets it create its key', async (t) => {
  const fixture = await startFixture(t);
  const send = (query: string, body: string, headers = {}) =>
    fixture.fetch(`/api/v1/kv/a${query}`, {
      method: 'PATCH',
      headers: { 'Content-Type': 'application/x-www-form-urlencoded', Prefer: 'return=representation', ...headers },
      body,
    });
  const valueOf = async (response: Promise<Response>) => ((await (await response).json()) as { value: unknown }).value;
  const codeOf = async (response: Promise<Response>) => (await problemOf(await response))['code'];
  const update = '{"$inc":{"n":1}}';
  assert.equal(await codeOf(send('', update)), 'key_not_found');
  assert.deepEqual(await valueOf(send('?upsert=true&ttl=1h', update)), { n: 1 });
  assert.deepEqual(await valueOf(send('', update, { 'Content-Type': 'application/json' })), { n: 2 });
  assert.equal(await codeOf(send('', update, { 'If-Match': '"1"' })), 'precondition_failed');
  assert.equal(await codeOf(send('?upsert=true', '{"$set":{},"m":1}')), 'invalid_request');
  assert.equal(await codeOf(send('', '{"$dec":{"n":1}}')), 'invalid_request');
  assert.equal(await codeOf(send('', '7')), 'invalid_request');
  assert.equal(await codeOf(send('', '{"$inc":')), 'invalid_json');
  const { detail } = await problemOf(await patch(fixture, 'merge', update));
  assert.match(String(detail), /use `update`.*application\/json/);
  assert.match(await (await fixture.fetch('/api/v1/kv/a')).text(), /"value":\{"n":2\}.*"expiresAt"/);
  const body = `{"success":[{"op":"update","key":"a","update":${update},"ttl":0}]}`;
  await fixture.fetch('/api/v1/kv/txn', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body });
  assert.match(await (await fixture.fetch('/api/v1/kv/a')).text(), /"value":\{"n":3\},"revision":\d+\}/);
});

const PLAIN = { 'Content-Type': 'application/json' };

test('a patch as plain JSON is refused with the two types of patches', async (t) => {
  const fixture = await startFixture(t);
  const revision = await putText(fixture, '{"n":1}');
  const operation = '{"op":"replace","path":"/n","value":2}';
  for (const body of [' {"n":2}', '{"value":{"n":2},"ttl":60}', operation, `[${operation}]`, '[]']) {
    const { status, detail } = await problemOf(await patch(fixture, 'merge', body, { headers: PLAIN }));
    assert.equal(status, 415, body);
    assert.ok(String(detail).includes(`${TYPES.merge} or ${TYPES.json}`), body);
  }
  assert.equal((await fixture.fetch('/api/v1/kv/a')).headers.get('etag'), `"${revision}"`);
});

test('{} as plain JSON changes only the expiry, and creates a key only with upsert', async (t) => {
  const fixture = await startFixture(t);
  const statusOf = async (key: string) => (await patch(fixture, 'merge', '{ }', { key, headers: PLAIN })).status;
  await putText(fixture, '[1, 2.0]');
  for (const query of ['', '?ttl=90', '?ttl=90&upsert=false']) {
    assert.deepEqual([await statusOf(`a${query}`), await statusOf(`none${query}`)], [200, 404], query);
  }
  assert.match(await (await fixture.fetch('/api/v1/kv/a')).text(), /"value":\[1, 2\.0\].*"expiresAt"/);
  assert.equal(await statusOf('none?ttl=90&upsert=true'), 200);
});

test('a patch refuses upsert, even if it is false, and If-Match keeps it from creating its key', async (t) => {
  const fixture = await startFixture(t);
  for (const upsert of [false, true]) {
    const body = JSON.stringify({ success: [{ op: 'patch', key: 'a', patch: { n: 1 }, upsert }] });
    const alone = await patch(fixture, 'merge', '{"n":1}', { key: `a?upsert=${upsert}` });
    const inTxn = await fixture.fetch('/api/v1/kv/txn', { method: 'POST', headers: PLAIN, body });
    for (const response of [alone, inTxn])
      assert.match(String((await problemOf(response))['detail']), /only an update takes upsert/);
  }
  assert.equal((await patch(fixture, 'merge', '{"n":1}', { headers: { 'If-Match': '*' } })).status, 412);
  assert.equal((await fixture.fetch('/api/v1/kv/a')).status, 404);
});

test('in a transaction, a patch takes no operators, and an update takes nothing else', async (t) => {
  const fixture = await startFixture(t);
  const revision = await putText(fixture, '{"n":1}');
  for (const [op, change, message] of [
    ['patch', { $inc: { n: 1 } }, /use `update`/],
    ['update', { n: 2 }, /only operators/],
    ['update', { $dec: { n: 1 } }, /expected one of/],
    ['update', [{ op: 'remove', path: '/n' }], /expected operators/],
  ] as const) {
    const body = JSON.stringify({ success: [{ op, key: 'a', [op]: change }] });
    const response = await fixture.fetch('/api/v1/kv/txn', { method: 'POST', headers: PLAIN, body });
    assert.match(String((await problemOf(response))['detail']), message);
  }
  assert.equal((await fixture.fetch('/api/v1/kv/a')).headers.get('etag'), `"${revision}"`);
});
