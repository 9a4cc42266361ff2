import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { groupOf } from '../../../src/base/key-groups.ts';
import { SizeCollector } from '../../../src/database/queries/size-collector.ts';
import type { SizesRequest } from '../../../src/encoding/json/query/request.ts';

type Item = readonly [key: Buffer, length: number];

/** Collects the items in three parts, as partitions and workers do, and merges them. */
function sizesOf(items: readonly Item[], prefix: string, request: SizesRequest) {
  const whole = new SizeCollector(prefix, request);
  for (let part = 0; part < 3; part++) {
    const collector = new SizeCollector(prefix, request);
    for (const [key, length] of items.filter((_, i) => i % 3 === part)) {
      const padded = Buffer.concat([Buffer.from('/:'), key, Buffer.from(':/')]);
      const value = { bytes: key, start: 0, length, revision: 1, expiresAtMs: 0, contentType: '' };
      collector.offer({ key: padded, keyStart: 2, keyLength: key.length, ...value });
    }
    const partial = collector.partial();
    for (let at = 0; at < partial.length;) at = whole.merge(partial, at);
  }
  return whole.report(1);
}

test('the groups of random keys are those of a listing', () => {
  for (let seed = 1; seed <= 50; seed++) {
    const prng = new Prng(seed);
    const delimiters = prng.pick([['/'], ['/', ':'], ['a:b', ':'], ['::']]);
    const pieces = ['a', 'b', '/', ':', '\n', '\xff'];
    const keyOf = (): string => `p/${Array.from({ length: prng.uint32() % 6 }, () => prng.pick(pieces)).join('')}`;
    const keys = [...new Set(Array.from({ length: 300 }, keyOf))].sort((a, b) => (a < b ? -1 : 1));
    const items = keys.map((key, i): Item => [Buffer.from(key, 'latin1'), i]);
    const expected = new Map<string, number>();
    for (const [key, length] of items) {
      const groups = delimiters.flatMap((each) => groupOf(key, { from: 2, delimiter: Buffer.from(each) }) ?? []);
      const name = Buffer.from(groups.sort((a, b) => a.length - b.length)[0] ?? []).toString('base64');
      expected.set(name, (expected.get(name) ?? 0) + key.length + length);
    }
    const sizes = sizesOf(items, 'p/', { delimiters, limit: 1000, largest: 3 });
    const found = sizes.groups.map(
      ({ prefix, prefixBase64, bytes }) => [prefixBase64 ?? btoa(prefix!), bytes] as const,
    );
    assert.deepEqual(new Map([...found, ['', sizes.ungrouped.bytes]]), expected, `seed ${seed}`);
    assert.deepEqual([sizes.total.keys, sizes.other, sizes.isExact], [items.length, { keys: 0, bytes: 0 }, true]);
    assert.deepEqual(
      sizes.largest.map(({ bytes }) => items.length - bytes),
      [1, 2, 3],
    );
  }
});

test('among too many groups the large group is found, and the total stays exact', () => {
  const items = Array.from({ length: 60_000 }, (_, i): Item => [
    Buffer.from(`${100_000 + i}/a`),
    i === 30_000 ? 1e6 : 2,
  ]);
  const { groups, total, other, isExact } = sizesOf(items, '', { delimiters: ['/'], limit: 1, largest: 0 });
  assert.deepEqual(groups, [{ prefix: '130000/', keys: 1, bytes: 1_000_008 }]);
  assert.deepEqual([total.keys, other, isExact], [60_000, { keys: 59_999, bytes: 599_990 }, false]);
});
