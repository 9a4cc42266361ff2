import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { BestItems, MAX_QUERY_PAGE_BYTES } from '../../../src/database/queries/best-items.ts';
import { RankView } from '../../../src/database/queries/rank.ts';

const MIB = 1 << 20;
const DIGITS = Buffer.alloc(5 * MIB, '1');

const keyOf = (rank: number): string => String(rank).padStart(6, '0');

/** Offers an item whose value has `length` bytes. */
function offer(items: BestItems, rank: number, length: number): void {
  const key = Buffer.from(keyOf(rank));
  const view = RankView.of({ fields: Uint8Array.of(rank >> 8), key });
  const value = { bytes: DIGITS, start: 0, length, revision: 1, expiresAtMs: 0, contentType: '' };
  if (items.admits(view)) items.add(view, { key, keyStart: 0, keyLength: key.length, ...value }, false);
}

function merge(items: BestItems, partial: Uint8Array): void {
  for (let at = 0; at < partial.length;) at = items.merge(partial, at);
}

function ranksOf(items: BestItems): number[] {
  const text = Buffer.from(items.json('[', ']')).toString('latin1');
  return Array.from(text.matchAll(/"key":"(\d+)"/g), ([, key]) => Number(key));
}

test('parts in any order merge to the best items, up to the limit or 4 MiB', () => {
  const prng = new Prng(1);
  for (let round = 0; round < 24; round++) {
    const limit = prng.pick([1, 5, 60, 10_000]);
    const longest = prng.pick([10, 3000, 3000, 100_000]);
    const lengths = Array.from({ length: 200 }, () => prng.between(1, longest));
    const shuffled = lengths.map((_, rank) => ({ rank, at: prng.unit() })).sort((a, b) => a.at - b.at);
    const page = new BestItems(limit, 1, null);
    while (shuffled.length > 0) {
      const part = prng.chance(0.3) ? page : new BestItems(limit, 1, prng.chance(0.5) ? page.bound : null);
      for (const { rank } of shuffled.splice(0, prng.between(1, 150))) offer(part, rank, lengths[rank]!);
      if (part !== page) merge(page, part.partial());
    }
    let bytes = 0;
    const fitting = lengths.filter((length) => {
      bytes += '{"key":"000000","value":,"revision":1},'.length + length;
      return bytes <= MAX_QUERY_PAGE_BYTES;
    });
    assert.deepEqual(ranksOf(page), [...fitting.keys()].slice(0, limit), `round ${round}`);
    assert.equal(page.bound !== null, page.count === limit || page.count < lengths.length);
  }
});

test('a small item does not pass a large one for which the page had no room, here or on another node', () => {
  const ranks = (): number[][] => {
    const part = new BestItems(100, 1, null);
    offer(part, 1, 3 * MIB);
    offer(part, 2, 3 * MIB);
    const page = new BestItems(100, 1, null);
    offer(page, 3, 1);
    merge(page, part.partial());
    offer(part, 3, 1);
    return [ranksOf(part), ranksOf(page)];
  };
  assert.deepEqual(ranks(), [[1], [1]]);
});

test('an item of more than 4 MiB has a page of its own', () => {
  const page = new BestItems(100, 1, null);
  offer(page, 2, 1);
  offer(page, 1, 5 * MIB);
  assert.deepEqual(ranksOf(page), [1]);
  assert.notEqual(page.bound, null);
});

test('a page of 10,000 holds a few MiB when each value of 1 MiB is better than all before it', (t) => {
  const allocate = t.mock.method(Buffer, 'allocUnsafe');
  const page = new BestItems(10_000, 1, null);
  for (let rank = 60; rank > 0; rank--) offer(page, rank, MIB);
  const largest = Math.max(...allocate.mock.calls.map(({ arguments: [bytes] }) => bytes));
  assert.ok(largest > MAX_QUERY_PAGE_BYTES && largest <= 3 * MAX_QUERY_PAGE_BYTES, `${largest} bytes`);
  assert.deepEqual(ranksOf(page), [1, 2, 3]);
});

test('a partial result that is cut is refused', () => {
  const part = new BestItems(1, 1, null);
  offer(part, 1, 10);
  for (const length of [3, 20]) {
    assert.throws(() => merge(new BestItems(1, 1, null), part.partial().subarray(0, length)), {
      code: 'protocol_error',
    });
  }
});
