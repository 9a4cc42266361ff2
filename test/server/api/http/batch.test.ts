import assert from 'node:assert/strict';
import test from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { problemOf, startFixture, type Fixture } from './http-fixture.ts';

const JSON_TYPE = { 'Content-Type': 'application/json' };

interface Results {
  readonly results: Record<
    string,
    { revision?: number; value?: unknown; deleted?: boolean; error?: { code: string } } | null
  >;
}

async function post(
  fixture: Fixture,
  path: string,
  body: unknown,
): Promise<{ status: number; results: Results['results'] }> {
  const response = await fixture.fetch(`/api/v1/kv/batch${path}`, {
    method: 'POST',
    headers: JSON_TYPE,
    body: typeof body === 'string' ? body : JSON.stringify(body),
  });
  assert.equal(response.headers.get('x-cairn-node'), 'memory');
  return { status: response.status, results: ((await response.json()) as Results).results };
}

test('a batch stores each value as the text that came and gives each key its revision', async (t) => {
  const fixture = await startFixture(t);
  const { status, results } = await post(fixture, '', '{"a": 1.50 , "b\\u0063":[1, 2],"__proto__":null}');
  assert.equal(status, 200);
  assert.deepEqual(Object.keys(results), ['a', 'bc', '__proto__']);
  assert.match(await (await fixture.fetch('/api/v1/kv/a')).text(), /"value":1\.50,/);
  assert.match(await (await fixture.fetch('/api/v1/kv/bc')).text(), /"value":\[1, 2\],/);
  assert.match(await (await fixture.fetch('/api/v1/kv/__proto__')).text(), /"value":null,/);
});

test('an empty batch is answered with no results', async (t) => {
  const fixture = await startFixture(t);
  assert.deepEqual(await post(fixture, '', {}), { status: 200, results: {} });
  assert.deepEqual(await post(fixture, '/get', { keys: [] }), { status: 200, results: {} });
  assert.deepEqual(await post(fixture, '/delete', { keys: [] }), { status: 200, results: {} });
});

test('keys that cannot be stored make the batch fail with 422, and the others are stored', async (t) => {
  const fixture = await startFixture(t, { maxValueBytes: 20 });
  const { status, results } = await post(fixture, '', {
    '': 1,
    [`${'k'.repeat(4097)}`]: 1,
    big: 'x'.repeat(19),
    fits: 'x'.repeat(18),
  });
  assert.equal(status, 422);
  assert.equal(results['']?.error?.code, 'invalid_key');
  assert.equal(results['k'.repeat(4097)]?.error?.code, 'invalid_key');
  assert.equal(results['big']?.error?.code, 'too_large');
  assert.ok(results['fits']?.revision);
  const lone = await post(fixture, '', '{"\\ud800":1}');
  assert.equal(lone.status, 422);
});

test('an error of the service is the error of each key', async (t) => {
  const fixture = await startFixture(t);
  fixture.service.writeError = new CairnError('disk_full', 'no space');
  const { status, results } = await post(fixture, '', { a: 1 });
  assert.equal(status, 409);
  assert.equal(results['a']?.error?.code, 'disk_full');
});

test('the status and the code of a failed batch tell whether a retry may help', async (t) => {
  const { fetch, service } = await startFixture(t);
  const send = async (): Promise<unknown[]> => {
    const response = await fetch('/api/v1/kv/batch', { method: 'POST', headers: JSON_TYPE, body: '{"":1,"a":1}' });
    return [response.status, (await problemOf(response))['code'], response.headers.get('retry-after')];
  };
  assert.deepEqual(await send(), [422, 'batch_failed', null]);
  service.writeError = new CairnError('overloaded', 'busy');
  assert.deepEqual(await send(), [409, 'batch_interrupted', '1']);
  service.writeError = new CairnError('deadline_exceeded', 'late');
  assert.deepEqual(await send(), [409, 'batch_interrupted', '1']);
  service.writeError = new CairnError('rate_limited', 'slow down', { extra: { retryAfter: 7 } });
  assert.deepEqual(await send(), [409, 'batch_interrupted', '7']);
});

test('a read of several keys is refused if one of them is invalid', async (t) => {
  const fixture = await startFixture(t);
  assert.equal((await post(fixture, '/get', { keys: ['a', ''] })).status, 400);
});

test('an atomic batch has one revision, which is also its ETag', async (t) => {
  const { fetch } = await startFixture(t);
  const atomic = async (path: string, body: unknown): Promise<{ etag: string | null; results: Results['results'] }> => {
    const init = { method: 'POST', headers: JSON_TYPE, body: JSON.stringify(body) };
    const response = await fetch(`/api/v1/kv/batch${path}?atomic=true`, init);
    return { etag: response.headers.get('etag'), results: ((await response.json()) as Results).results };
  };
  const put = await atomic('', { a: 1, b: 2 });
  const revision = put.results['a']!.revision!;
  assert.deepEqual(put, { etag: `"${revision}"`, results: { a: { revision }, b: { revision } } });
  const { results } = await atomic('/delete', { keys: ['b', 'none', 'a'] });
  const gone = results['a']!.revision!;
  assert.deepEqual(results, {
    b: { deleted: true, revision: gone },
    none: { deleted: false, revision: gone },
    a: { deleted: true, revision: gone },
  });
  assert.deepEqual(await atomic('', {}), { etag: null, results: {} });
});

test('one wrong key refuses an atomic batch with its error, and nothing is stored', async (t) => {
  const { fetch } = await startFixture(t, { maxValueBytes: 20 });
  const long = 'x'.repeat(19);
  for (const [path, body, code, detail] of [
    ['', { a: 1, '': 1 }, 'invalid_key', '"": the key: expected 1 to 4096 bytes, found 0'],
    ['', { a: 1, long }, 'too_large', '"long": expected a value of at most 20 bytes, found 21'],
    ['/delete', { keys: ['a', ''] }, 'invalid_key', '"": the key: expected 1 to 4096 bytes, found 0'],
  ] as const) {
    const init = { method: 'POST', headers: JSON_TYPE, body: JSON.stringify(body) };
    const problem = await problemOf(await fetch(`/api/v1/kv/batch${path}?atomic=true`, init));
    assert.deepEqual([problem['code'], problem['detail']], [code, detail]);
  }
  assert.equal((await fetch('/api/v1/kv/a')).status, 404);
});

test('batch/get with "keys" twice says so', async (t) => {
  const { fetch } = await startFixture(t);
  const init = { method: 'POST', headers: JSON_TYPE, body: '{"keys":["a"],"keys":["b"]}' };
  const problem = await problemOf(await fetch('/api/v1/kv/batch/get', init));
  assert.deepEqual([problem['status'], problem['detail']], [400, 'the body: "keys" appears twice']);
});

test('batch/get gives values at one instant and null where there is none', async (t) => {
  const fixture = await startFixture(t);
  const revision = await fixture.put('a', { x: 1 });
  await fixture.fetch('/api/v1/kv/raw', { method: 'PUT', headers: { 'Content-Type': 'text/plain' }, body: 'hi' });
  const { status, results } = await post(fixture, '/get', { keys: ['a', 'none', 'raw'] });
  assert.equal(status, 200);
  assert.deepEqual(results['a'], { value: { x: 1 }, revision });
  assert.equal(results['none'], null);
  assert.deepEqual(results['raw'], { valueBase64: 'aGk=', contentType: 'text/plain', revision: revision + 1 });
});

test('batch/get of more keys than one read takes keeps order and instant', async (t) => {
  const fixture = await startFixture(t);
  const keys = Array.from({ length: 300 }, (_, i) => `k${i}`);
  await post(fixture, '', Object.fromEntries(keys.filter((_, i) => i % 3 !== 0).map((key) => [key, key])));
  const { results } = await post(fixture, '/get', { keys });
  assert.deepEqual(Object.keys(results), keys);
  for (const [i, key] of keys.entries()) {
    if (i % 3 === 0) assert.equal(results[key], null);
    else assert.equal(results[key]?.value, key);
  }
});

test('a key that is asked for twice is answered once, also when it is deleted', async (t) => {
  const fixture = await startFixture(t);
  const revision = await fixture.put('a', 1);
  const keys = ['a', 'none', 'a', 'none'];
  assert.deepEqual(await post(fixture, '/get', { keys }), {
    status: 200,
    results: { a: { value: 1, revision }, none: null },
  });
  const { results } = await post(fixture, '/delete', { keys });
  assert.deepEqual([results['a']?.deleted, results['none']?.deleted], [true, false]);
  const { fetch } = fixture;
  const body = JSON.stringify({ keys: Array(10_001).fill('a') });
  assert.equal((await fetch('/api/v1/kv/batch/get', { method: 'POST', headers: JSON_TYPE, body })).status, 413);
});

test('batch/delete says for each key whether there was one', async (t) => {
  const fixture = await startFixture(t);
  await fixture.put('a', 1);
  const { status, results } = await post(fixture, '/delete', { keys: ['a', 'b'] });
  assert.equal(status, 200);
  assert.equal(results['a']?.deleted, true);
  assert.equal(results['b']?.deleted, false);
  assert.equal((await fixture.fetch('/api/v1/kv/a')).status, 404);
});

test('bodies that are no batch are 400, and nothing of them is stored', async (t) => {
  const { fetch } = await startFixture(t);
  for (const [path, body] of [
    ['', ''],
    ['', '[]'],
    ['', '{"a":1,"a":2}'],
    ['', '{"a":1,"\\u0061":2}'],
    ['', '{"a":1,"b":1e999}'],
    ['', '{"a":1'],
    ['/get', '{}'],
    ['/get', '{"keys":[1]}'],
    ['/get', '{"keys":["a"],"x":1}'],
    ['/get', '{"keys":{}}'],
    ['/delete', '["a"]'],
    ['/delete', '{"keys":["a",]}'],
  ] as const) {
    const response = await fetch(`/api/v1/kv/batch${path}`, {
      method: 'POST',
      headers: JSON_TYPE,
      body,
    });
    assert.equal(response.status, 400, body);
    await problemOf(response);
  }
  assert.equal((await fetch('/api/v1/kv/a')).status, 404);
});

test('more than 10,000 keys and bodies over the limit are 413, other content types 415', async (t) => {
  const { fetch } = await startFixture(t, { maxBodyBytes: 200_000 });
  const send = (body: string, contentType = 'application/json'): Promise<Response> =>
    fetch('/api/v1/kv/batch', { method: 'POST', headers: { 'Content-Type': contentType }, body });
  const entries = (count: number): string =>
    JSON.stringify(Object.fromEntries(Array.from({ length: count }, (_, i) => [`k${i}`, 0])));
  assert.equal((await send(entries(10_000))).status, 200);
  assert.equal((await send(entries(10_001))).status, 413);
  assert.equal((await send(JSON.stringify({ a: 'x'.repeat(200_000) }))).status, 413);
  assert.equal((await send('{}', 'text/plain')).status, 415);
});

test('an answer of batch/get over the limit is refused instead of built', async (t) => {
  const fixture = await startFixture(t, { maxBodyBytes: 100_000 });
  for (const key of ['a', 'b', 'c']) await fixture.put(key, 'x'.repeat(40_000));
  const body = JSON.stringify({ keys: ['a', 'b', 'c'] });
  const response = await fixture.fetch('/api/v1/kv/batch/get', {
    method: 'POST',
    headers: JSON_TYPE,
    body,
  });
  assert.equal((await problemOf(response))['code'], 'too_large');
});

test('the errors for an array as the body and for ?ttl name a remedy', async (t) => {
  const fixture = await startFixture(t);
  for (const [path, body, remedy] of [
    ['', '[{"key":"a","value":1}]', /such as \{\\"key1/],
    ['/get', '["a"]', /such as \{\\"keys/],
    ['/delete', '["a"]', /such as \{\\"keys/],
    ['?ttl=60', '{"a":1}', /use PUT .*txn/],
  ] as const) {
    const response = await fixture.fetch(`/api/v1/kv/batch${path}`, { method: 'POST', headers: JSON_TYPE, body });
    assert.equal(response.status, 400);
    assert.match(await response.text(), remedy);
  }
});
