import assert from 'node:assert/strict';
import test from 'node:test';
import { problemOf, startFixture } from './http-fixture.ts';

test('count=true answers how many keys there are at one instant, and closes its scan', async (t) => {
  const { fetch, put, service } = await startFixture(t);
  const first = await put('a:1', 'x');
  await put('a:2', 'x');
  const last = await put('b:1', 'x');
  for (const [query, count] of [
    ['prefix=a:', 2],
    ['prefix=', 3],
    ['startKey=a:2&endKey=b', 1],
    ['startKey=b&endKey=b', 0],
    ['prefix=c', 0],
  ] as const) {
    const response = await fetch(`/api/v1/kv/range?${query}&count=true`);
    assert.deepEqual([response.status, await response.json()], [200, { count, revision: last }], query);
  }
  const then = await fetch(`/api/v1/kv/range?count=true&at=${first}`);
  assert.deepEqual(await then.json(), { count: 1, revision: first });
  const stale = await fetch('/api/v1/kv/range?count=true&consistency=stale', { method: 'HEAD' });
  assert.deepEqual([stale.status, stale.headers.get('x-cairn-staleness-ms')], [200, '0']);
  assert.equal(service.openScans, 0);
  const items = (await (await fetch('/api/v1/kv/range?prefix=a:&count=false')).json()) as { items: unknown[] };
  assert.equal(items.items.length, 2);
});

test('a count with what has no meaning for a number is 400, and so is one in the past that is gone', async (t) => {
  const { fetch, put, service } = await startFixture(t);
  const revision = await put('a', 1);
  for (const query of ['limit=5', 'cursor=abc', 'reverse=true', 'keysOnly=true', 'count=true', 'count=2']) {
    const response = await fetch(`/api/v1/kv/range?prefix=a&count=true&${query}`);
    assert.equal(response.status, 400, query);
    assert.match(String((await problemOf(response))['detail']), new RegExp(query.split('=')[0]!));
  }
  service.historyFloor = revision + 1;
  assert.equal((await fetch(`/api/v1/kv/range?count=true&at=${revision}`)).status, 410);
});
