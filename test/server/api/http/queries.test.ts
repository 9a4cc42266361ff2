import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RateLimit, RateLimits } from '../../../../src/database/access/rate-limits.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import type { AuditedFields } from '../../../../src/server/observability/audit-log.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import { until } from '../../../integration/data-directory.ts';
import { heldQueries } from '../held-queries.ts';
import { problemOf, startFixture } from './http-fixture.ts';

const PATHS = ['/api/v1/query', '/api/v1/aggregate'];
/** What `curl -d` sends. */
const CURL = { 'Content-Type': 'application/x-www-form-urlencoded' };
const post = (body: string): RequestInit => ({ method: 'POST', headers: CURL, body });
const put = (body: string): RequestInit => ({ method: 'PUT', headers: CURL, body });

test('a wrong request is refused with the place of its mistake', async (t) => {
  const api = await startFixture(t);
  const refusal = async (path: string, init: RequestInit): Promise<unknown[]> => {
    const problem = await problemOf(await api.fetch(path, init));
    return [problem['status'], problem['code'], problem['path']];
  };
  const index = '/api/v1/indexes/a';
  for (const [path, init] of [...PATHS.map((each) => [each, post] as const), [index, put] as const]) {
    assert.deepEqual(await refusal(path, init('{"prefix":')), [400, 'invalid_json', undefined], path);
    assert.deepEqual(await refusal(path, init('{"prefix":1}')), [400, 'invalid_query', '/prefix'], path);
    assert.deepEqual(await refusal(path, init('{"prefix":"a","prefix":""}')), [400, 'invalid_query', '/prefix'], path);
    assert.deepEqual(await refusal(path, init(`{}${' '.repeat(64 << 10)}`)), [413, 'too_large', undefined], path);
    const text = { ...init('{"prefix":""}'), headers: { 'Content-Type': 'text/plain' } };
    assert.deepEqual(await refusal(path, text), [415, 'unsupported_media_type', undefined], path);
  }
  assert.equal((await api.fetch('/api/v1/indexes/%ff')).status, 400);
});

test('a client that disconnects ends its query', async (t) => {
  const api = await startFixture(t);
  const held = heldQueries(api.service);
  for (const path of PATHS) {
    const stop = new AbortController();
    const aborted = assert.rejects(api.fetch(path, { ...post('{"prefix":"a"}'), signal: stop.signal }));
    const query = await held.next();
    assert.ok(query.caller.isOpen);
    stop.abort();
    await aborted;
    await until('the query has ended', () => !query.caller.isOpen);
    query.resolve('{}');
  }
});

test('a query that is too slow names an index; it is counted, limited, and audited without its filter', async (t) => {
  const lines: AuditedFields[] = [];
  const audit = { record: (fields: AuditedFields) => lines.push(fields) > 0 };
  const api = await startFixture(t, { audit, rateLimits: new RateLimits(RateLimit.parse('1/m')) });
  const suggestedIndex = { prefix: 'a', fields: ['name'] };
  api.service.query = () => Promise.reject(new CairnError('query_too_slow', 'slow', { extra: { suggestedIndex } }));
  const send = (): Promise<Response> => api.fetch(PATHS[1]!, post('{"prefix":"a","filter":{"name":"hidden"}}'));
  const problem = await problemOf(await send());
  assert.deepEqual([problem['status'], problem['suggestedIndex']], [422, suggestedIndex]);
  assert.deepEqual(
    lines.map(({ what, prefix }) => [what, prefix]),
    [['POST /api/v1/aggregate', 'a']],
  );
  assert.doesNotMatch(JSON.stringify(lines), /hidden/);
  assert.match(await api.metrics.text(), /^cairn_http_requests_total\{route="aggregate",status="422"\} 1$/m);
  const statuses = await Promise.all(Array.from({ length: 20 }, async () => (await send()).status));
  assert.ok(statuses.includes(429));
});

test('a user sees the indexes over keys that it may read, and only an administrator changes them', async (t) => {
  const access = peopledAccess();
  const roles = {
    one: [{ key: 'orders/7', rights: ['read'] }],
    writer: [{ prefix: '', rights: ['write'] }],
    operator: [{ cluster: ['admin'] }],
  } as const;
  for (const [name, allow] of Object.entries(roles)) {
    access.apply({ what: 'role', role: { name, allow } });
    access.apply({ what: 'user', name, password: '', roles: [name] });
  }
  const api = await startFixture(t, { access: access.known });
  const as = (user: string, path: string, init: RequestInit = {}): Promise<Response> =>
    api.fetch(`/api/v1/indexes${path}`, {
      ...init,
      headers: { ...CURL, Authorization: `Bearer ${access.tokenOf(user)}` },
    });
  const prefixes = {
    all: '',
    before: 'orders.',
    behind: 'orders0',
    inner: 'orders/8',
    outer: 'order',
    same: 'orders/',
  };
  for (const [name, prefix] of Object.entries(prefixes)) {
    assert.equal((await as('operator', `/${name}`, put(JSON.stringify({ prefix, fields: ['a'] })))).status, 200);
  }
  const seen = {
    ann: ['all', 'inner', 'outer', 'same'],
    one: ['all', 'outer', 'same'],
    writer: [],
    operator: Object.keys(prefixes),
  };
  for (const [user, names] of Object.entries<string[]>(seen)) {
    const { items } = (await (await as(user, '')).json()) as { items: { name: string }[] };
    assert.deepEqual(
      items.map(({ name }) => name),
      names,
      user,
    );
    for (const name of Object.keys(prefixes)) {
      assert.equal((await as(user, `/${name}`)).status, names.includes(name) ? 200 : 404, `${user} ${name}`);
    }
  }
  for (const init of [put('{"prefix":"orders/","fields":["a"]}'), { method: 'DELETE' }]) {
    assert.equal((await as('ann', '/same', init)).status, 403);
  }
});
