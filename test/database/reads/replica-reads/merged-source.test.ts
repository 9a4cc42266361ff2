import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { MergedSource } from '../../../../src/database/reads/replica-reads/merged-source.ts';
import { collectItems, giveItem } from '../../../../src/database/reads/scan-items.ts';
import type { StoredItem } from '../../../../src/encoding/codec/versions.ts';
import type { ItemSource, TakeItem } from '../../../../src/database/reads/scan.ts';

function item(key: string): StoredItem {
  return { key: Buffer.from(key), value: new Uint8Array(3), revision: 1, expiresAtMs: 0, contentType: '' };
}

function nameOf({ key }: StoredItem): string {
  return Buffer.from(key).toString('latin1');
}

/** Gives its items in pages of at most `most`, however many the caller wants. */
class Pages implements ItemSource {
  done: boolean;
  readonly #items: StoredItem[];
  readonly #most: number;
  most = 0;
  isClosed = false;

  constructor(keys: readonly string[], most: number) {
    this.#items = keys.map(item);
    this.#most = most;
    this.done = keys.length === 0;
  }

  async read(limit: number, _maxBytes: number, take: TakeItem): Promise<void> {
    assert.ok(limit >= 1 && !this.done, 'asked for nothing, or when there is nothing');
    this.most = Math.max(this.most, limit);
    await Promise.resolve();
    const items = this.#items.splice(0, Math.min(limit, this.#most));
    this.done = this.#items.length === 0;
    for (const each of items) giveItem(each, take);
  }

  close(): void {
    this.isClosed = true;
  }
}

test('all items come once and in order, in pages of the size asked for, and the end is known with the last one', async () => {
  const sources = fc.array(fc.uniqueArray(fc.nat(200), { maxLength: 30 }), { minLength: 1, maxLength: 5 });
  const property = fc.property(
    ...[sources, fc.boolean(), fc.integer({ min: 1, max: 20 }), fc.integer({ min: 1, max: 9 })],
    async (drawn, reverse, limit, most) => {
      // Each key is in one partition.
      const owners = new Map(drawn.flatMap((keys, source) => keys.map((key) => [key, source] as const)));
      const order = (a: string, b: string): number => (a < b ? -1 : 1) * (reverse ? -1 : 1);
      const keysOf = (source: number): string[] =>
        [...owners]
          .filter(([, owner]) => owner === source)
          .map(([key]) => String(key).padStart(3, '0'))
          .sort(order);
      const shares = drawn.map((_, i) => ({ source: new Pages(keysOf(i), most), partitions: i + 1 }));
      const merged = new MergedSource(shares, reverse);
      const expected = drawn.flatMap((_, i) => keysOf(i)).sort(order);
      const found: string[] = [];
      do {
        const page = await collectItems(merged, limit, 1 << 20);
        assert.equal(page.length, Math.min(limit, expected.length - found.length));
        found.push(...page.map(nameOf));
        assert.equal(merged.done, found.length === expected.length);
      } while (!merged.done);
      assert.deepEqual(found, expected);
    },
  );
  await fc.assert(property);
});

test('a page ends when it has enough bytes, and no source is asked for much more than its share', async () => {
  const keys = Array.from({ length: 4000 }, (_, i) => String(i).padStart(4, '0'));
  const shares = [1, 3].map((partitions, i) => ({
    source: new Pages(
      keys.filter((_, n) => (n % 4 === 0) === (i === 0)),
      Infinity,
    ),
    partitions,
  }));
  const merged = new MergedSource(shares, false);
  assert.equal((await collectItems(merged, 1000, 70)).length, 10);
  // A quarter and three quarters, plus three standard deviations.
  assert.deepEqual(
    shares.map(({ source }) => source.most),
    [279, 779],
  );
  merged.close();
  assert.ok(shares.every(({ source }) => source.isClosed));
});
