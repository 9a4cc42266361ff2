import assert from 'node:assert/strict';
import test from 'node:test';
import { problemOf, startFixture, type Fixture } from './http-fixture.ts';

const PREFER = { Prefer: 'return=representation' };

test('raw=true answers with the stored text alone', async (t) => {
  const { fetch, put, service } = await startFixture(t);
  const text = '{"n": 12345678901234567890, "a": [1.10]}';
  const body = `{"value": ${text}, "ttl": 60}`;
  const headers = { 'Content-Type': 'application/json' };
  const written = await fetch('/api/v1/kv/a', { method: 'PUT', headers, body });
  const tag = written.headers.get('etag')!;
  for (const blocked of [false, true]) {
    service.blocked = blocked;
    const answer = await fetch('/api/v1/kv/a?raw=true');
    assert.equal(await answer.text(), text);
    assert.equal(answer.headers.get('content-type'), 'application/json');
    assert.deepEqual([answer.headers.get('etag'), answer.headers.has('x-cairn-expires-at')], [tag, true]);
    assert.equal((await fetch('/api/v1/kv/a?raw=true', { headers: { 'If-None-Match': tag } })).status, 304);
  }
  await put('a', 'new');
  assert.equal(await (await fetch(`/api/v1/kv/a?raw=true&at=${tag.slice(1, -1)}`)).text(), text);
  assert.match(await (await fetch('/api/v1/kv/a?raw=false')).text(), /^\{"key":"a","value":"new"/);
  await put('range', 'the key');
  assert.equal(await (await fetch('/api/v1/kv/range?raw=true')).text(), '"the key"');
  assert.equal((await fetch('/api/v1/kv/none?raw=true')).status, 404);
  for (const query of ['a?raw=yes', 'a?raw=true&versions=true', 'range?prefix=a&raw=true', 'a?raw=true&raw=true']) {
    const refused = await fetch(`/api/v1/kv/${query}`);
    assert.equal(refused.status, 400, query);
    assert.match(String((await problemOf(refused))['detail']), /raw/);
  }
});

async function written(
  fixture: Fixture,
  method: string,
  contentType: string,
  body: string,
  headers: Record<string, string> = PREFER,
): Promise<{ text: string; applied: string | null; revision: number }> {
  const answer = await fixture.fetch('/api/v1/kv/a', {
    method,
    headers: { 'Content-Type': contentType, ...headers },
    body,
  });
  const text = await answer.text();
  assert.equal(answer.status, 200, text);
  const { revision } = JSON.parse(text) as { revision: number };
  assert.equal(answer.headers.get('etag'), `"${revision}"`);
  return { text, revision, applied: answer.headers.get('preference-applied') };
}

test('Prefer: return=representation adds the new value to the answer of a PUT and a PATCH', async (t) => {
  const fixture = await startFixture(t);
  const put = await written(fixture, 'PUT', 'application/json', '{"value": {"n": 1.10, "m": 1}}');
  assert.equal(put.text, `{"key":"a","value":{"n": 1.10, "m": 1},"revision":${put.revision}}`);
  assert.equal(put.applied, 'return=representation');
  const headers = { Prefer: 'wait=10, return="representation"; x=1' };
  const patch = await written(fixture, 'PATCH', 'application/merge-patch+json', '{"m":null}', headers);
  assert.equal(patch.text, `{"key":"a","value":{"n": 1.10},"revision":${patch.revision}}`);
  const raw = await written(fixture, 'PUT', 'text/plain', 'hi');
  assert.equal(raw.text, `{"key":"a","valueBase64":"aGk=","contentType":"text/plain","revision":${raw.revision}}`);
  for (const other of ['return=minimal', 'respond-async', 'xreturn=representation', 'return=representations']) {
    const plain = await written(fixture, 'PUT', 'application/json', '{"value": 1}', { Prefer: other });
    assert.deepEqual([plain.text, plain.applied], [`{"key":"a","revision":${plain.revision}}`, null], other);
  }
  const failed = await fixture.fetch('/api/v1/kv/a', {
    method: 'PUT',
    headers: { ...PREFER, 'If-Match': '"1"' },
    body: 'x',
  });
  assert.equal(failed.status, 412);
});

test('the value in the answer is the one that this write has stored, also when others write', async (t) => {
  const fixture = await startFixture(t);
  const { service } = fixture;
  const get = service.get.bind(service);
  let reads = 0;
  service.get = async (key, options) => {
    if (++reads === 1) await fixture.put('a', 'of another client');
    return get(key, options);
  };
  const { text, revision } = await written(fixture, 'PUT', 'application/json', '{"value": "mine"}');
  assert.equal(text, `{"key":"a","value":"mine","revision":${revision}}`);
  const first = { ...PREFER, 'Idempotency-Key': 'k' };
  const once = await written(fixture, 'PUT', 'application/json', '{"value": 5}', first);
  await fixture.put('a', 6);
  assert.deepEqual(await written(fixture, 'PUT', 'application/json', '{"value": 5}', first), once);
  service.get = () => Promise.reject(new Error('no disk'));
  const unread = await written(fixture, 'PUT', 'application/json', '{"value": 7}');
  assert.deepEqual([unread.text, unread.applied], [`{"key":"a","revision":${unread.revision}}`, null]);
});
