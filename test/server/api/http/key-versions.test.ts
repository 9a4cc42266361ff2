import assert from 'node:assert/strict';
import test from 'node:test';
import { revisionToMs } from '../../../../src/base/times.ts';
import { problemOf, startFixture, type Fixture } from './http-fixture.ts';

interface Version {
  readonly value?: unknown;
  readonly valueBase64?: string;
  readonly revision: number;
  readonly deleted?: true;
  readonly expired?: true;
}

interface Page {
  readonly key: string;
  readonly versions: readonly Version[];
  readonly minRevision: number;
  readonly cursor?: string;
}

const JSON_TYPE = { 'Content-Type': 'application/json' };

async function versions(fixture: Fixture, key: string, query = ''): Promise<Page> {
  const response = await fixture.fetch(`/api/v1/kv/${key}?versions=true${query}`);
  assert.equal(response.status, 200, await response.clone().text());
  return (await response.json()) as Page;
}

/** Resolves with the code and the detail of a problem. */
async function problem(fixture: Fixture, path: string): Promise<string> {
  const { code, detail } = await problemOf(await fixture.fetch(`/api/v1/kv/${path}`));
  return `${String(code)}: ${String(detail)}`;
}

test('versions=true lists the versions of a key, newest first: JSON as it came, raw values, deletes', async (t) => {
  const fixture = await startFixture(t);
  const body = '{"value": 12345678901234567890}';
  await fixture.fetch('/api/v1/kv/a%2Fb', { method: 'PUT', headers: JSON_TYPE, body });
  await fixture.fetch('/api/v1/kv/a/b', { method: 'PUT', headers: { 'Content-Type': 'text/plain' }, body: 'hi' });
  await fixture.fetch('/api/v1/kv/a/b', { method: 'DELETE' });
  await fixture.put('a/b/c', 'another key');
  const response = await fixture.fetch('/api/v1/kv/a/b?versions');
  assert.equal(response.headers.get('content-type'), 'application/json');
  assert.match(response.headers.get('x-cairn-partition')!, /^\d+$/);
  assert.equal(
    (await response.text()).replaceAll(/"revision":\d+/g, '"revision":7'),
    '{"key":"a/b","versions":[{"revision":7,"deleted":true},' +
      '{"valueBase64":"aGk=","contentType":"text/plain","revision":7},' +
      '{"value":12345678901234567890,"revision":7}],"minRevision":1}',
  );
  const head = await fixture.fetch('/api/v1/kv/a/b?versions=true', { method: 'HEAD' });
  assert.deepEqual([head.status, await head.text()], [200, '']);
  assert.match(await fixture.metrics.registry.metrics(), /requests_total\{route="versions",status="200"\} 2/);
});

test('a version has its expiry, and is marked when that has come', async (t) => {
  const fixture = await startFixture(t);
  const put = (ttl: number): Promise<Response> =>
    fixture.fetch('/api/v1/kv/a', { method: 'PUT', headers: JSON_TYPE, body: JSON.stringify({ value: 1, ttl }) });
  const marks = async (): Promise<unknown[]> =>
    (await versions(fixture, 'a')).versions.map(({ expired }) => expired ?? false);
  await put(1000);
  const first = (await versions(fixture, 'a')).versions[0] as Version & { expiresAt: string };
  assert.equal(Date.parse(first.expiresAt), revisionToMs(first.revision) + 1_000_000);
  assert.deepEqual(await marks(), [false]);
  fixture.service.nowMs += 1_000_000;
  assert.deepEqual(await marks(), [true]);
  assert.equal((await fixture.fetch('/api/v1/kv/a')).status, 404, 'a get agrees');
});

test('pages end at the limit and go on by cursor or Link, also when new versions come meanwhile', async (t) => {
  const fixture = await startFixture(t);
  // The service gives smaller pages than the client wants.
  fixture.service.mostVersions = 3;
  const written: number[] = [];
  for (let i = 0; i < 25; i++) written.push(await fixture.put('ä b', i));
  const seen: number[] = [];
  const sizes: number[] = [];
  let next: string | null = '/api/v1/kv/%C3%A4%20b?versions=true&limit=10';
  while (next !== null) {
    const response = await fixture.fetch(next);
    const page = (await response.json()) as Page;
    seen.push(...page.versions.map(({ revision }) => revision));
    sizes.push(page.versions.length);
    const link: string | null = response.headers.get('link');
    next = link === null ? null : /^<(.*)>; rel="next"$/.exec(link)![1]!;
    assert.equal(next?.includes(`cursor=${page.cursor!}`) ?? false, page.cursor !== undefined);
    await fixture.put('ä b', 'new');
  }
  assert.deepEqual(sizes, [10, 10, 5]);
  assert.deepEqual(seen, written.reverse());
});

test('a page ends at 4 MiB, and has at least one version', async (t) => {
  const fixture = await startFixture(t, { maxValueBytes: 16 << 20 });
  const raw = (bytes: number): Promise<Response> =>
    fixture.fetch('/api/v1/kv/a', {
      method: 'PUT',
      headers: { 'Content-Type': 'image/png' },
      body: Buffer.alloc(bytes),
    });
  for (const bytes of [1 << 20, 1 << 20, 1 << 20, 5 << 20]) await raw(bytes);
  // In base64 three of them have 4 MiB.
  let page = await versions(fixture, 'a');
  assert.equal(page.versions.length, 1);
  page = await versions(fixture, 'a', `&cursor=${page.cursor!}`);
  assert.equal(page.versions.length, 2);
  page = await versions(fixture, 'a', `&cursor=${page.cursor!}`);
  assert.deepEqual([page.versions.length, page.cursor], [1, undefined]);
});

test('a key without a version is 404; where the history begins is told', async (t) => {
  const fixture = await startFixture(t);
  const [first, second, third] = [await fixture.put('a', 1), await fixture.put('a', 2), await fixture.put('a', 3)];
  const { cursor } = await versions(fixture, 'a', '&limit=1');
  fixture.service.historyFloor = second;
  const page = await versions(fixture, 'a');
  assert.deepEqual([page.minRevision, page.versions.map(({ revision }) => revision)], [second, [third, second]]);
  assert.equal((await fixture.fetch(`/api/v1/kv/a?at=${first}`)).status, 410);
  fixture.service.historyFloor = third;
  assert.deepEqual((await versions(fixture, 'a', `&limit=1&cursor=${cursor!}`)).versions, [], 'gone between two pages');
  assert.match(await problem(fixture, 'nope?versions=true'), /^key_not_found: there is no key "nope", and .* \d+$/);
});

test('parameters that are unknown, contradict each other or belong to another key are 400', async (t) => {
  const fixture = await startFixture(t);
  for (const key of ['a', 'b', 'range']) for (const value of [1, 2, 3]) await fixture.put(key, value);
  const { cursor } = await versions(fixture, 'a', '&limit=1');
  for (const [query, found] of [
    ['versions=maybe', /versions: expected true or false, found "maybe"/],
    ['versions=true&at=5', /at and versions cannot be combined/],
    ['versions=true&consistency=stale', /versions=true cannot be combined with consistency=stale/],
    ['versions=true&limit=0', /limit: expected an integer from 1 to 10000, found "0"/],
    ['versions=true&limit=10001', /limit: /],
    ['versions=true&limit=-1', /limit: /],
    ['versions=true&versions=true', /appears twice/],
    ['versions=true&prefix=a', /found "prefix"/],
    ['limit=5', /limit requires versions=true/],
    ['versions=false&cursor=x', /cursor requires versions=true/],
    ['versions=true&limit=2&cursor=x', /^invalid_cursor: /],
    [
      `versions=true&limit=2&cursor=${cursor!}`,
      /^invalid_cursor: cursor: the other parameters must be the same as for the previous page/,
    ],
  ] as const) {
    assert.match(await problem(fixture, `a?${query}`), found, query);
  }
  assert.match(await problem(fixture, `b?versions=true&limit=1&cursor=${cursor!}`), /^invalid_cursor: .*another/);
  assert.equal((await fixture.fetch('/api/v1/kv/a?versions=true', { headers: { 'If-None-Match': '*' } })).status, 200);
  const { cursor: ofRange } = (await (await fixture.fetch('/api/v1/kv/range?limit=1')).json()) as Page;
  assert.match(await problem(fixture, `a?versions=true&limit=1&cursor=${ofRange!}`), /^invalid_cursor: /);
  // The key "range" has the same path as ranges.
  assert.deepEqual((await versions(fixture, 'range', '&limit=2')).versions.length, 2);
  assert.equal((await fixture.fetch('/api/v1/kv/a?versions=true&consistency=linearizable')).status, 200);
  assert.equal((await fixture.fetch('/api/v1/kv/a?versions=false')).status, 200);
});
