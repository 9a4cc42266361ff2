import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { groupsOf, isStillShown, levelOf, nameOf } from '../../../src/console/data/grouping.ts';
import { compareKeys } from '../../../src/console/data/key-order.ts';

/** What a node answers for a range with a delimiter. */
function page(
  keys: readonly string[],
  prefix: string,
  delimiter: string,
  limit = Infinity,
): Parameters<typeof levelOf>[0] {
  const entries = new Set<string>();
  for (const key of keys.filter((one) => one.startsWith(prefix)).toSorted(compareKeys)) {
    const end = key.indexOf(delimiter, prefix.length);
    entries.add(end === -1 ? `k${key}` : `p${key.slice(0, end + 1)}`);
  }
  const shown = [...entries].slice(0, limit);
  return {
    items: shown.filter((entry) => entry.startsWith('k')).map((entry) => ({ key: entry.slice(1) })),
    prefixes: shown.filter((entry) => entry.startsWith('p')).map((entry) => entry.slice(1)),
    cursor: shown.length < entries.size ? 'more' : null,
  };
}

test('a level is not right any more when its last keys are gone', () => {
  const shown = levelOf(page(['a', 'b', 'c'], '', '/'), '').entries;
  assert.equal(isStillShown(levelOf(page(['a', 'b', 'c'], '', '/'), ''), shown), true);
  assert.equal(isStillShown(levelOf(page(['a', 'b', 'c', 'd'], '', '/', 2), ''), shown), true, 'of several pages');
  assert.equal(isStillShown(levelOf(page(['a', 'b'], '', '/'), ''), shown), false);
  assert.equal(isStillShown(levelOf(page([], '', '/'), ''), shown), false);
});

test('keys are grouped at their first separator, whichever it is', () => {
  const keys = ['a', 'orders/2026/1', 'orders:old', 'user:1', 'user:2/photo', 'user:2:name'];
  for (const delimiter of ['/', ':']) {
    const { entries, next } = levelOf(page(keys, '', delimiter), '');
    assert.deepEqual(entries.map(nameOf), ['a', 'orders/', 'orders:', 'user:']);
    assert.equal(next, null);
  }
  assert.deepEqual(levelOf(page(keys, 'user:', '/'), 'user:').entries.map(nameOf), ['user:1', 'user:2/', 'user:2:']);
});

test('pages by any separator make the same level', async () => {
  const keys = fc.uniqueArray(fc.string({ unit: fc.constantFrom('a', 'b', '/', ':'), minLength: 1, maxLength: 6 }), {
    maxLength: 40,
  });
  await fc.assert(
    fc.property(keys, fc.integer({ min: 1, max: 5 }), fc.array(fc.constantFrom('/', ':')), (all, limit, delimiters) => {
      const whole = levelOf(page(all, '', '/'), '').entries;
      const found: string[] = [];
      let from: string | null = '';
      for (let i = 0; from !== null; i++) {
        const start: string = from;
        const rest = all.filter((key) => compareKeys(key, start) >= 0);
        const level = levelOf(page(rest, '', delimiters[i] ?? ':', limit), '');
        found.push(...level.entries.map(nameOf));
        from = level.next;
      }
      assert.deepEqual(found, whole.map(nameOf));
    }),
  );
});

test('keys are ordered by their bytes in UTF-8', async () => {
  await fc.assert(
    fc.property(fc.string({ unit: 'binary' }), fc.string({ unit: 'binary' }), (a, b) => {
      assert.equal(Math.sign(compareKeys(a, b)), Buffer.compare(Buffer.from(a), Buffer.from(b)));
    }),
  );
});

test('the groups around a key are the parts up to each separator', () => {
  assert.deepEqual(groupsOf('orders/2026:12/7'), ['orders/', 'orders/2026:', 'orders/2026:12/']);
  assert.deepEqual(groupsOf('orders/'), []);
});
