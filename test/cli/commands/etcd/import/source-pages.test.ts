import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../../../src/base/errors.ts';
import { sourcePages, type ReadRange } from '../../../../../src/cli/commands/etcd/import/source-pages.ts';

const FIELDS = { createRevision: 1, modRevision: 1, version: 1, lease: 0n };
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');

/** Checks that the pages have all keys. Resolves with how often etcd would visit each key. */
async function visitsOfEachKey(keys: string[], value: Buffer, maxPageKeys = Infinity): Promise<number> {
  keys.sort();
  const countBelow = (bound: string): number => {
    let count = 0;
    for (let step = 1 << 20; step > 0; step >>= 1) if ((keys[count + step - 1] ?? bound) < bound) count += step;
    return count;
  };
  let visits = 0;
  const read: ReadRange = async ({ key, rangeEnd, limit }) => {
    const start = countBelow(text(key));
    const count = (text(rangeEnd) === '\0' ? keys.length : countBelow(text(rangeEnd))) - start;
    const page = keys.slice(start, start + Math.min(limit, count));
    if (page.length > maxPageKeys) throw new CairnError('too_large', 'the response is too large');
    visits += count;
    const kvs = page.map((name) => ({ key: Buffer.from(name, 'latin1'), value, ...FIELDS }));
    return { kvs, count, more: count > limit };
  };
  const found: string[] = [];
  for await (const page of sourcePages(read)) found.push(...page.map(({ key }) => text(key)));
  assert.deepEqual(found, keys);
  return visits / keys.length;
}

test('2,000 pages visit each key of etcd a few dozen times, not a thousand times', async () => {
  const shapes = [
    (i: number): string => `/registry/pods/namespace-${i % 7}/pod-${i}`,
    (i: number): string => (Math.imul(i, 0x9e3779b1) >>> 0).toString(16),
    (i: number): string => i.toString(2).replaceAll('0', '\0').replaceAll('1', '\xff'),
  ];
  for (const shape of shapes) {
    const keys = Array.from({ length: 8000 }, (_, i) => shape(i));
    const visits = await visitsOfEachKey(keys, Buffer.alloc(1 << 20));
    assert.ok(visits < 50, `${visits} visits for keys such as ${shape(100)}`);
  }
});

test('a page that is too large is read again with fewer keys', async () => {
  const keys = Array.from({ length: 100 }, (_, i) => `${i}`);
  await visitsOfEachKey(keys, Buffer.alloc(0), 5);
  await assert.rejects(visitsOfEachKey(keys, Buffer.alloc(0), 0), { code: 'too_large' });
});
