import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { put as write } from '../../../../sim/writing.ts';
import { problemOf, startFixture, type Fixture } from './http-fixture.ts';

interface Page {
  readonly items: readonly { readonly key: string; readonly value?: unknown }[];
  readonly prefixes: readonly unknown[];
  readonly cursor?: string;
}

async function page(fixture: Fixture, query: string): Promise<Page> {
  const response = await fixture.fetch(`/api/v1/kv/range?${query}`);
  assert.equal(response.status, 200, await response.clone().text());
  return (await response.json()) as Page;
}

test('delimiter groups keys behind the prefix, as folders do with files', async (t) => {
  const fixture = await startFixture(t);
  for (const key of ['a', 'p/', 'p/1', 'p/2025/1', 'p/2025/2', 'p/2026/1', 'p/x', 'q/1']) await fixture.put(key, key);
  const all = await page(fixture, 'prefix=&delimiter=/');
  assert.deepEqual([all.items.map(({ value }) => value), all.prefixes], [['a'], ['p/', 'q/']]);
  const within = await page(fixture, 'prefix=p/&delimiter=/&keysOnly=true');
  const keys = within.items.map(({ key }) => key);
  assert.deepEqual(
    [keys, within.prefixes],
    [
      ['p/', 'p/1', 'p/x'],
      ['p/2025/', 'p/2026/'],
    ],
  );
  assert.deepEqual((await page(fixture, 'prefix=p&delimiter=/&reverse=true')).prefixes, ['p/']);
  assert.deepEqual((await page(fixture, 'prefix=p/&delimiter=2')).prefixes, ['p/2']);
  assert.deepEqual(await page(fixture, 'prefix=none&delimiter=/').then(({ prefixes }) => prefixes), []);
});

test('a stream has a line for each group, and a group that is not UTF-8 is base64', async (t) => {
  const fixture = await startFixture(t);
  await fixture.put('a/1', 1);
  await fixture.put('a/2', 1);
  await write(fixture.service, Buffer.from([0xff, 0x2f, 0x01]), '1');
  assert.deepEqual((await page(fixture, 'delimiter=/')).prefixes, ['a/', { prefixBase64: '/y8=' }]);
  const stream = await fixture.fetch('/api/v1/kv/range?delimiter=/', { headers: { Accept: 'application/x-ndjson' } });
  const lines = (await stream.text()).split('\n');
  assert.deepEqual(lines.slice(0, 2), ['{"prefix":"a/"}', '{"prefixBase64":"/y8="}']);
  assert.match(lines[2]!, /^\{"done":true,"count":2,/);
});

/** Each key, or what it begins with up to the first delimiter behind the prefix; once. */
function expected(keys: readonly string[], prefix: string): string[] {
  const names = keys
    .filter((key) => key.startsWith(prefix))
    .map((key) => {
      const end = key.indexOf('/', prefix.length);
      return end === -1 ? key : key.slice(0, end + 1);
    });
  return [...new Set(names)];
}

test('the pages of a list show each key and each group once, whatever the limit and the direction', async (t) => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', '/'), minLength: 1, maxLength: 5 });
  await fc.assert(
    fc.property(
      fc.uniqueArray(text, { minLength: 1, maxLength: 30 }),
      fc.constantFrom('', 'a', 'a/', '/'),
      fc.integer({ min: 1, max: 6 }),
      fc.boolean(),
      async (keys, prefix, limit, reverse) => {
        const fixture = await startFixture(t);
        for (const key of keys) await write(fixture.service, key, '1');
        const found: string[] = [];
        const query = `prefix=${encodeURIComponent(prefix)}&delimiter=/&limit=${limit}&reverse=${reverse}`;
        let cursor: string | undefined;
        do {
          const next = await page(fixture, cursor === undefined ? query : `${query}&cursor=${cursor}`);
          const names = [...next.items.map(({ key }) => key), ...(next.prefixes as string[])];
          assert.ok(names.length <= limit && (names.length > 0 || cursor === undefined), 'no empty page at the end');
          found.push(...names);
          ({ cursor } = next);
        } while (cursor !== undefined);
        assert.deepEqual(found.toSorted(), expected(keys, prefix).toSorted());
        fixture.server.close();
      },
    ),
    { numRuns: 60 },
  );
});

test('a delimiter without text, twice or with a count is 400', async (t) => {
  const { fetch } = await startFixture(t);
  for (const query of [
    'delimiter=',
    'delimiter',
    'delimiter=/&delimiter=:',
    'delimiter=/&count=true',
    'delimiter=%ff',
  ]) {
    const response = await fetch(`/api/v1/kv/range?prefix=a&${query}`);
    assert.equal(response.status, 400, query);
    assert.match(String((await problemOf(response))['detail']), /delimiter/);
  }
});
