import assert from 'node:assert/strict';
import test, { type TestContext } from 'node:test';
import { problemOf, startFixture, type Fixture } from './http-fixture.ts';

const JSON_BODY = { 'Content-Type': 'application/json' };

type Answer = Readonly<Record<string, unknown>>;

interface Api extends Fixture {
  set(prefix: string, schema: unknown, query?: string): Promise<Response>;
}

async function started(t: TestContext): Promise<Api> {
  const fixture = await startFixture(t);
  return {
    ...fixture,
    set: (prefix, schema, query = '') =>
      fixture.fetch(`/api/v1/schemas/${encodeURIComponent(prefix)}${query}`, {
        method: 'PUT',
        body: JSON.stringify(schema),
        headers: JSON_BODY,
      }),
  };
}

test('a schema is set, listed, read as it came, and deleted', async (t) => {
  const api = await started(t);
  const text = '{ "type": "object", "properties": { "n": { "maximum": 1.50 } } }';
  const path = '/api/v1/schemas/caf%C3%A9/';
  const set = await api.fetch(path, {
    method: 'PUT',
    body: `\n${text}\n`,
    headers: { 'Content-Type': 'application/schema+json' },
  });
  assert.equal(set.status, 200);
  assert.deepEqual(await set.json(), { prefix: 'caf\u00e9/', version: 1, mode: 'enforce', revision: 1 });
  assert.equal(((await (await api.set('b', true, '?mode=warn')).json()) as Answer)['version'], 2);
  const stored = `{"prefix":"caf\u00e9/","version":1,"mode":"enforce","schema":${text}}`;
  assert.equal(await (await api.fetch(path)).text(), stored);
  const other = '{"prefix":"b","version":2,"mode":"warn","schema":true}';
  assert.equal(await (await api.fetch('/api/v1/schemas')).text(), `{"items":[${other},${stored}]}`);
  for (const deleted of [true, false]) {
    const answer = (await (await api.fetch(path, { method: 'DELETE' })).json()) as Answer;
    assert.equal(answer['deleted'], deleted);
  }
  assert.equal((await problemOf(await api.fetch(path)))['code'], 'key_not_found');
});

test('keywords that nothing checks are named', async (t) => {
  const api = await started(t);
  const schema = { requried: ['a'], properties: { mail: { type: 'string', format: 'email' } } };
  const answer = (await (await api.set('a', schema)).json()) as Answer;
  assert.deepEqual(answer['unchecked'], ['/requried', '/properties/mail/format']);
});

test('what is no schema is refused, with every place', async (t) => {
  const api = await started(t);
  const problem = await problemOf(await api.set('a', { type: 'strin', properties: { a: { minimum: '1' } } }));
  assert.equal(problem['status'], 400);
  assert.equal(problem['code'], 'invalid_schema');
  const paths = (problem['violations'] as { path: string }[]).map(({ path }) => path);
  assert.deepEqual(paths.sort(), ['/properties/a/minimum', '/type']);
  for (const [schema, message] of [
    [{ pattern: '(?=a)' }, /lookahead/],
    [{ pattern: '(a)\\1' }, /reference to a group/],
    [{ $ref: 'http://example.com/other.json' }, /Cairn fetches no others/],
    [{ $ref: '#/$defs/none' }, /found none at #\/\$defs\/none/],
    [{ allOf: [{ $ref: '#' }] }, /in a circle/],
    [{ $schema: 'http://json-schema.org/draft-04/schema#' }, /2020-12/],
    [{ enum: ['x'.repeat(70_000)] }, /at most 65536 bytes/],
  ] as const) {
    const { detail } = await problemOf(await api.set('a', schema));
    assert.match(String(detail), message);
  }
});

test('a wrong prefix, mode, parameter or body is refused', async (t) => {
  const api = await started(t);
  for (const [path, init, code] of [
    ['/api/v1/schemas/', { method: 'PUT', body: '{}' }, 'invalid_key'],
    [`/api/v1/schemas/${'a'.repeat(1025)}`, { method: 'PUT', body: '{}' }, 'invalid_key'],
    ['/api/v1/schemas/a?mode=maybe', { method: 'PUT', body: '{}' }, 'invalid_request'],
    ['/api/v1/schemas/a?dry=true', { method: 'PUT', body: '{}' }, 'invalid_request'],
    ['/api/v1/schemas/a', { method: 'PUT', body: '{' }, 'invalid_json'],
    ['/api/v1/schemas/a', { method: 'PUT', body: '5' }, 'invalid_schema'],
    [
      '/api/v1/schemas/a',
      { method: 'PUT', body: '{}', headers: { ...JSON_BODY, 'If-Match': 'one' } },
      'invalid_request',
    ],
    [
      '/api/v1/schemas/a',
      { method: 'PUT', body: '{}', headers: { 'Content-Type': 'text/yaml' } },
      'unsupported_media_type',
    ],
  ] as const) {
    const given = { headers: JSON_BODY, ...init } as RequestInit;
    assert.equal((await problemOf(await api.fetch(path, given)))['code'], code, path);
  }
});

test('a dry run counts the stored values that do not fit, and changes nothing', async (t) => {
  const api = await started(t);
  const values = Array.from({ length: 1200 }, (_, n) => [`a${String(n).padStart(4, '0')}`, { n }] as const);
  const body = JSON.stringify(Object.fromEntries([...values, ['b', 'another prefix']]));
  await api.fetch('/api/v1/kv/batch', { method: 'POST', body, headers: JSON_BODY });
  const schema = { properties: { n: { maximum: 999 } } };
  const answer = (await (await api.set('a', schema, '?dryRun=true')).json()) as Answer;
  assert.deepEqual([answer['checked'], answer['count']], [1200, 200]);
  const items = answer['items'] as { key: string; violations: unknown }[];
  assert.equal(items.length, 100, 'the first ones');
  assert.deepEqual(items[0]!.violations, [{ path: '/n', message: 'expected a number of at most 999, found 1000' }]);
  const stream = await api.fetch('/api/v1/schemas/a?dryRun', {
    method: 'PUT',
    body: JSON.stringify(schema),
    headers: { ...JSON_BODY, Accept: 'application/x-ndjson' },
  });
  const lines = (await stream.text()).trimEnd().split('\n');
  assert.equal(lines.length, 201);
  const last = JSON.parse(lines.at(-1)!) as Answer;
  assert.deepEqual([last['done'], last['checked'], last['count']], [true, 1200, 200]);
  assert.equal(await (await api.fetch('/api/v1/schemas')).text(), '{"items":[]}');
});
