import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { compareBytes } from '../../../src/base/bytes.ts';
import { disjoint, type KeyRange } from '../../../src/base/key-ranges.ts';
import { coversRanges, isInRanges, RangeIndex } from '../../../src/database/watch/range-index.ts';
import { WatchedKeys } from '../../../src/database/watch/watched-keys.ts';

const key = fc.uint8Array({ max: 2, maxLength: 2 });
const ranges = fc.array(fc.record({ startKey: key, endKey: fc.option(key) }), { maxLength: 3 }).map(disjoint);
/** Each key that is drawn above, and one behind all of them. */
const KEYS = [[], [3], ...[0, 1, 2].flatMap((a) => [[a], [a, 0], [a, 1], [a, 2]])].map((each) => Uint8Array.from(each));

function has(some: readonly KeyRange[], bytes: Uint8Array): boolean {
  return some.some(
    ({ startKey, endKey }) => compareBytes(startKey, bytes) <= 0 && (!endKey || compareBytes(bytes, endKey) < 0),
  );
}

test('the index finds each owner of a key once, and its union has the keys of all', async () => {
  await fc.assert(
    fc.property(fc.array(ranges, { maxLength: 20 }), (all) => {
      const owners = all.map((own, id) => ({ id, ranges: own }));
      const index = new RangeIndex(owners);
      assert.deepEqual(
        index.union(),
        disjoint(all.flat()).map((range) => ({ ...range })),
      );
      for (const bytes of KEYS) {
        const found: number[] = [];
        index.find(Uint8Array.of(9, ...bytes, 9), 1, bytes.length, ({ id }) => found.push(id));
        const expected = owners.filter((owner) => has(owner.ranges, bytes)).map(({ id }) => id);
        assert.deepEqual(
          found.sort((a, b) => a - b),
          expected,
        );
        assert.equal(isInRanges(index.union(), bytes, 0, bytes.length), expected.length > 0);
      }
    }),
  );
});

test('ranges cover others if they have all their keys', async () => {
  await fc.assert(
    fc.property(ranges, ranges, (outer, inner) => {
      const isCovered = KEYS.every((bytes) => !has(inner, bytes) || has(outer, bytes));
      assert.equal(coversRanges(outer, inner), isCovered);
    }),
    { numRuns: 500 },
  );
});

test('a change is compared with few of 2,500 watched ranges, also after some have come and gone', () => {
  const watches = Array.from({ length: 2500 }, (_, i) => {
    return { ranges: [{ startKey: Buffer.from(`${1000 + i}a`), endKey: Buffer.from(`${1000 + i}z`) }] };
  });
  const keys = new WatchedKeys<(typeof watches)[number]>();
  let bytesRead = 0;
  const watchesOf = (text: string): number[] => {
    const counted = new Proxy(Buffer.from(text), { get: (bytes, i) => (bytesRead++, bytes[Number(i)]) });
    const found: number[] = [];
    keys.find(counted, 0, text.length, (watch) => found.push(watches.indexOf(watch)));
    return found;
  };
  for (const watch of watches) keys.add(watch);
  assert.deepEqual(watchesOf('1700m'), [700]);
  assert.ok(bytesRead < 200, `${bytesRead} bytes were compared`);
  for (const watch of watches.slice(1000, 2000)) keys.remove(watch);
  assert.deepEqual([watchesOf('2500m'), watchesOf('3400m')], [[], [2400]]);
  keys.remove(watches[700]!);
  assert.deepEqual(watchesOf('1700m'), []);
  keys.add(watches[700]!);
  assert.deepEqual(watchesOf('1700m'), [700]);
});
