import assert from 'node:assert/strict';
import { test } from 'node:test';
import { prefixRange } from '../../src/base/key-ranges.ts';
import { PendingWrites, type PendingWrite } from '../../src/client/pending-writes.ts';

const prefixesOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `cart:${i}:`);

class ListedWrites {
  readonly #pending = new Set<PendingWrite>();
  readonly #writes = new PendingWrites(() => this.#pending);
  readonly observe = this.#writes.observe.bind(this.#writes);

  add(...keys: string[]): PendingWrite {
    const write = this.#writes.add(Promise.resolve(), () =>
      keys.map((key) => ({ key: Buffer.from(key), revision: 1 })),
    );
    this.#pending.add(write);
    return write;
  }

  remove(write: PendingWrite): void {
    this.#writes.remove(write);
    this.#pending.delete(write);
  }
}

test('a deletion waits for a pending batch only if the batch has a key in its range', async () => {
  const writes = new ListedWrites();
  writes.add('m:1', 'a:1', 'z:1', 'c:1', 'c:2');
  const between = { startKey: Buffer.from('a:2'), endKey: Buffer.from('m:1') };
  const ranges = [...['0', 'a:', 'b:', 'c:', 'm:1', 'm:2', 'z:', '~', ''].map(prefixRange), between];
  const ends = ranges.map((range) => writes.observe(range));
  const counts = await Promise.all(ends.map(async (end) => (await end()).earlier.length));
  assert.deepEqual(counts, [0, 1, 0, 2, 1, 0, 1, 0, 5, 2]);
});

test('each of two overlapping deletions tells its earlier writes from its later writes, even if they have ended', async () => {
  const writes = new ListedWrites();
  writes.remove(writes.add('a0'));
  const ended = writes.add('a1');
  const endFirst = writes.observe(prefixRange('a'));
  writes.add('a2');
  const endSecond = writes.observe(prefixRange('a'));
  writes.remove(ended);
  writes.remove(writes.add('a3'));
  const first = await endFirst();
  writes.add('a4');
  const second = await endSecond();
  const keys = [first.earlier, first.later, second.earlier, second.later].map((versions) =>
    versions.map(({ key }) => Buffer.from(key).toString()).join(),
  );
  assert.deepEqual(keys, ['a1', 'a2,a3', 'a1,a2', 'a3,a4']);
});

test('deletions whose bounds share a prefix do not compare their ranges with each key of a large batch', async () => {
  const writes = new ListedWrites();
  let comparisons = 0;
  const ends = Array.from({ length: 100 }, (_, i) =>
    writes.observe({
      endKey: Buffer.from(i === 0 ? 'cart:999:;' : 'cart:z'),
      get startKey() {
        comparisons++;
        return Buffer.from(i === 0 ? 'cart:998:' : 'cart:a');
      },
    }),
  );
  writes.add(...prefixesOf(1000));
  const counts = await Promise.all(ends.map(async (end) => (await end()).later.length));
  assert.deepEqual(counts, [2, ...Array<number>(99).fill(0)]);
  assert.ok(comparisons < 100 * 100, `${comparisons} comparisons`);
});

test('many deletions beside many writes do not compare each range with each key', async () => {
  const writes = new ListedWrites();
  let comparisons = 0;
  const addWrites = () => prefixesOf(500).map((prefix) => writes.add(`${prefix}item`));
  const entries = addWrites();
  const ends = prefixesOf(500).map((prefix) => {
    const { startKey, endKey } = prefixRange(prefix);
    return writes.observe({
      endKey,
      get startKey() {
        comparisons++;
        return startKey;
      },
    });
  });
  entries.push(...addWrites());
  for (const end of ends) {
    const { earlier, later } = await end();
    assert.deepEqual([earlier.length, later.length], [1, 1]);
  }
  for (const entry of entries) writes.remove(entry);
  assert.ok(comparisons < 10 * 500, `${comparisons} comparisons`);
});
