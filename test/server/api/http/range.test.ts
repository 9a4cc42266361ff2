import assert from 'node:assert/strict';
import test from 'node:test';
import { put as write } from '../../../../sim/writing.ts';
import { problemOf, startFixture, type Fixture } from './http-fixture.ts';

interface Page {
  readonly items: { key?: string; keyBase64?: string; value?: unknown; valueBase64?: string; revision: number }[];
  readonly revision: number;
  readonly cursor?: string;
}

async function range(fixture: Fixture, query: string): Promise<Page> {
  const response = await fixture.fetch(`/api/v1/kv/range?${query}`);
  assert.equal(response.status, 200, await response.clone().text());
  return (await response.json()) as Page;
}

async function filled(fixture: Fixture, keys: readonly string[]): Promise<void> {
  for (const key of keys) await fixture.put(key, key);
}

const keysOf = (page: Page): (string | undefined)[] => page.items.map(({ key }) => key);

test('a bound may be longer than a key', async (t) => {
  const fixture = await startFixture(t);
  const longest = 'k'.repeat(4096);
  await filled(fixture, ['a', longest, 'z']);
  assert.deepEqual(keysOf(await range(fixture, `startKey=${longest}abc`)), ['z']);
  assert.deepEqual(keysOf(await range(fixture, `endKey=${longest}abc`)), ['a', longest]);
  assert.deepEqual(keysOf(await range(fixture, `prefix=${longest}abc`)), []);
});

test('a range is [startKey, endKey) in byte order, and prefix narrows it', async (t) => {
  const fixture = await startFixture(t);
  await filled(fixture, ['a', 'ab', 'b', 'b!', 'ba', 'c', '\u{10000}', '\uffff', 'é']);
  assert.deepEqual(keysOf(await range(fixture, 'startKey=ab&endKey=ba')), ['ab', 'b', 'b!']);
  assert.deepEqual(keysOf(await range(fixture, 'startKey=b')), ['b', 'b!', 'ba', 'c', 'é', '\uffff', '\u{10000}']);
  assert.deepEqual(keysOf(await range(fixture, 'endKey=b')), ['a', 'ab']);
  assert.deepEqual(keysOf(await range(fixture, 'prefix=b')), ['b', 'b!', 'ba']);
  assert.deepEqual(keysOf(await range(fixture, 'prefix=b&startKey=b!&endKey=ba')), ['b!']);
  assert.deepEqual(keysOf(await range(fixture, 'prefix=b&startKey=c')), []);
  assert.deepEqual(keysOf(await range(fixture, 'prefix=%C3%A9')), ['é']);
  assert.deepEqual(keysOf(await range(fixture, 'prefix=b&reverse=true')), ['ba', 'b!', 'b']);
});

test('items carry value and revision, or only keys and revisions', async (t) => {
  const fixture = await startFixture(t);
  const revision = await fixture.put('a', { x: 1 });
  await fixture.fetch('/api/v1/kv/raw', { method: 'PUT', headers: { 'Content-Type': 'text/plain' }, body: 'hi' });
  await write(fixture.service, Buffer.from([0xff, 0x01]), '1');
  const page = await range(fixture, 'limit=10');
  assert.deepEqual(page.items, [
    { key: 'a', value: { x: 1 }, revision },
    { key: 'raw', valueBase64: 'aGk=', contentType: 'text/plain', revision: revision + 1 },
    { keyBase64: '/wE=', value: 1, revision: revision + 2 },
  ]);
  assert.equal(page.revision, revision + 2);
  assert.deepEqual((await range(fixture, 'prefix=a&keysOnly=true')).items, [{ key: 'a', revision }]);
});

for (const reverse of [false, true]) {
  test(`pages end at the limit and go on ${reverse ? 'backwards ' : ''}at the instant of the first, by cursor or Link`, async (t) => {
    const fixture = await startFixture(t);
    const keys = Array.from({ length: 25 }, (_, i) => `k${String(i).padStart(2, '0')}`);
    await filled(fixture, keys);
    const seen: (string | undefined)[] = [];
    let next: string | null = `/api/v1/kv/range?prefix=k&limit=10&reverse=${String(reverse)}`;
    let revision = 0;
    let pages = 0;
    while (next !== null) {
      const response = await fixture.fetch(next);
      const page = (await response.json()) as Page;
      revision ||= page.revision;
      assert.equal(page.revision, revision);
      seen.push(...keysOf(page));
      const link: string | null = response.headers.get('link');
      assert.equal(link !== null, page.cursor !== undefined);
      next = link === null ? null : /^<(.*)>; rel="next"$/.exec(link)![1]!;
      if (next !== null) assert.ok(next.includes(`cursor=${page.cursor!}`));
      pages++;
      // What comes between pages is not in them.
      await fixture.put(`k${pages}x`, 'new');
    }
    assert.equal(pages, 3);
    assert.deepEqual(seen, reverse ? keys.reverse() : keys);
  });
}

test('a page goes on behind its last key, whether or not that key needs escapes', async (t) => {
  const fixture = await startFixture(t);
  const keys = ['a', 'b"', 'c', 'dé', 'e\\', 'f', 'g'];
  await filled(fixture, keys);
  for (const limit of [1, 2, 3]) {
    let page = await range(fixture, `prefix=&limit=${limit}`);
    const seen = keysOf(page);
    while (page.cursor !== undefined) {
      page = await range(fixture, `prefix=&limit=${limit}&cursor=${page.cursor}`);
      seen.push(...keysOf(page));
    }
    assert.deepEqual(seen, keys);
  }
});

test('a cursor with other parameters than it was made for, or that was altered, is 400 invalid_cursor', async (t) => {
  const fixture = await startFixture(t);
  await filled(fixture, ['a1', 'a2', 'a3', 'a4']);
  const { cursor } = await range(fixture, 'prefix=a&limit=2');
  assert.deepEqual(keysOf(await range(fixture, `limit=2&prefix=a&cursor=${cursor!}`)), ['a3', 'a4']);
  const altered = `${cursor!.slice(0, 8)}${cursor![8] === 'A' ? 'B' : 'A'}${cursor!.slice(9)}`;
  for (const query of [
    `prefix=b&limit=2&cursor=${cursor!}`,
    `prefix=a&limit=3&cursor=${cursor!}`,
    `prefix=a&limit=2&reverse=true&cursor=${cursor!}`,
    `prefix=a&limit=2&cursor=${altered}`,
    'prefix=a&limit=2&cursor=',
    'prefix=a&limit=2&cursor=hello',
    'prefix=a&limit=2&cursor=%00',
  ]) {
    const response = await fixture.fetch(`/api/v1/kv/range?${query}`);
    assert.equal(response.status, 400, query);
    assert.equal((await problemOf(response))['code'], 'invalid_cursor');
  }
});

test('a page ends at about 4 MiB even when its limit is not reached, and one big item always goes out', async (t) => {
  const fixture = await startFixture(t, { maxValueBytes: 6 << 20 });
  for (let i = 0; i < 6; i++) await fixture.put(`k${i}`, 'x'.repeat(1 << 20));
  await fixture.put('k6', 'x'.repeat(5 << 20));
  const seen: (string | undefined)[] = [];
  let query = 'prefix=k&limit=10000';
  for (;;) {
    const response = await fixture.fetch(`/api/v1/kv/range?${query}`);
    const text = await response.text();
    const page = JSON.parse(text) as Page;
    assert.ok(page.items.length === 1 || text.length < (4 << 20) + 500);
    seen.push(...keysOf(page));
    if (page.cursor === undefined) break;
    query = `prefix=k&limit=10000&cursor=${page.cursor}`;
  }
  assert.deepEqual(seen, ['k0', 'k1', 'k2', 'k3', 'k4', 'k5', 'k6']);
});

test('wrong parameters of a range are 400', async (t) => {
  const { fetch } = await startFixture(t);
  for (const query of [
    'limit=0',
    'limit=10001',
    'limit=x',
    'limit=',
    'colour=red',
    'prefix=a&prefix=b',
    'prefix=%ff',
    'prefix=%',
    `delimiter=${'k'.repeat(4097)}`,
    'reverse=maybe',
  ]) {
    const response = await fetch(`/api/v1/kv/range?${query}`);
    assert.equal(response.status, 400, query);
    await problemOf(response);
  }
});

test('range without any of its parameters is the key named range', async (t) => {
  const { fetch, put } = await startFixture(t);
  const revision = await put('range', 'a key');
  for (const path of ['/api/v1/kv/range', '/api/v1/kv/range?', `/api/v1/kv/range?at=${revision}`]) {
    assert.equal(((await (await fetch(path)).json()) as { value: string }).value, 'a key');
  }
  assert.equal((await fetch('/api/v1/kv/range/x')).status, 404);
});

test('who asks for a range with "at" alone is told what is missing', async (t) => {
  const { fetch, put } = await startFixture(t);
  const revision = await put('a', 1);
  for (const query of [`at=${revision}`, 'consistency=stale']) {
    const problem = await problemOf(await fetch(`/api/v1/kv/range?${query}`));
    assert.equal(problem['status'], 404);
    assert.match(String(problem['detail']), /there is no key "range"; to read a range, add a parameter .*"prefix="/);
    const all = (await (await fetch(`/api/v1/kv/range?prefix=&${query}`)).json()) as { items: unknown[] };
    assert.equal(all.items.length, 1);
  }
});

test('HEAD of a range has the headers of GET', async (t) => {
  const { fetch, put } = await startFixture(t);
  await put('a', 1);
  const get = await fetch('/api/v1/kv/range?prefix=a');
  const head = await fetch('/api/v1/kv/range?prefix=a', { method: 'HEAD' });
  assert.equal(head.status, 200);
  assert.equal(head.headers.get('content-length'), String((await get.text()).length));
});

test('a range at an old revision sees it, and gone history is 410', async (t) => {
  const fixture = await startFixture(t);
  const revision = await fixture.put('a', 'old');
  await fixture.put('a', 'new');
  await fixture.put('b', 'new');
  const page = await range(fixture, `prefix=&at=${revision}`);
  assert.deepEqual(page, { items: [{ key: 'a', value: 'old', revision }], revision });
  fixture.service.historyFloor = revision + 1;
  const gone = await fixture.fetch(`/api/v1/kv/range?prefix=a&at=${revision}`);
  assert.equal(gone.status, 410);
  assert.equal((await problemOf(gone))['minRevision'], revision + 1);
});

test('NDJSON streams all items and ends with their count', async (t) => {
  const fixture = await startFixture(t);
  const keys = Array.from({ length: 2500 }, (_, i) => `k${String(i).padStart(4, '0')}`);
  for (let i = 0; i < keys.length; i += 500) {
    const body = JSON.stringify(Object.fromEntries(keys.slice(i, i + 500).map((key) => [key, 'x'.repeat(200)])));
    await fixture.fetch('/api/v1/kv/batch', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body });
  }
  const response = await fixture.fetch('/api/v1/kv/range?prefix=k', { headers: { Accept: 'application/x-ndjson' } });
  assert.equal(response.headers.get('content-type'), 'application/x-ndjson');
  const lines = (await response.text())
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as { key: string; revision: number });
  const last = lines.pop() as unknown as { done: boolean; count: number; revision: number };
  assert.deepEqual(
    lines.map(({ key }) => key),
    keys,
  );
  assert.deepEqual({ done: last.done, count: last.count }, { done: true, count: keys.length });
  assert.ok(last.revision >= lines.at(-1)!.revision);
  assert.equal(fixture.service.openScans, 0);
  const limited = await fixture.fetch('/api/v1/kv/range?prefix=k&limit=3', {
    headers: { Accept: 'application/x-ndjson' },
  });
  assert.equal((await limited.text()).trimEnd().split('\n').length, 4);
});

test('a range is a stream only if Accept names NDJSON, and does not prefer JSON', async (t) => {
  const fixture = await startFixture(t);
  for (const [accept, subtype] of [
    ['*/*', 'json'],
    ['application/x-ndjson;q=0', 'json'],
    ['application/json, application/x-ndjson;q=0.1', 'json'],
    ['application/x-ndjson; charset=utf-8; Q=0.5, application/*', 'json'],
    ['application/x-ndjson;q=0.5, */*', 'json'],
    ['application/x-ndjson;q=0.5', 'x-ndjson'],
    ['application/json, Application/X-NDJSON', 'x-ndjson'],
    ['*/*, application/json;q=0.2, application/x-ndjson;q=0.5', 'x-ndjson'],
  ] as const) {
    const response = await fixture.fetch('/api/v1/kv/range?prefix=', { headers: { Accept: accept } });
    await response.text();
    assert.equal(response.headers.get('content-type'), `application/${subtype}`, accept);
  }
});

test('scans are closed after each page', async (t) => {
  const fixture = await startFixture(t);
  await filled(fixture, ['a', 'b', 'c']);
  await range(fixture, 'limit=1');
  assert.equal(fixture.service.openScans, 0);
});

test('each line of a stream is one object, also for JSON with line breaks', async (t) => {
  const fixture = await startFixture(t);
  const headers = { 'Content-Type': 'application/json' };
  const body = '{"value": {\r\n  "a": "x\\ny"\n}}';
  await fixture.fetch('/api/v1/kv/a', { method: 'PUT', headers, body });
  const response = await fixture.fetch('/api/v1/kv/range?prefix=', { headers: { Accept: 'application/x-ndjson' } });
  const [item, last] = (await response.text())
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as object);
  assert.deepEqual([(item as { value: unknown }).value, 'done' in last!], [{ a: 'x\ny' }, true]);
});
