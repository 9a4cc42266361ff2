import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { LinkedList, type ListEntry } from '../../src/base/linked-list.ts';

test('a linked list has the items of a Set with the same changes, also if an entry is removed twice', async () => {
  await fc.assert(
    fc.property(fc.array(fc.option(fc.nat(), { freq: 2 }), { size: 'medium' }), (steps) => {
      const list = new LinkedList<number>();
      const model = new Set<number>();
      const entries: ListEntry<number>[] = [];
      for (const step of steps) {
        if (step === null || entries.length === 0) {
          model.add(entries.length);
          entries.push(list.push(entries.length));
        } else {
          model.delete(step % entries.length);
          list.remove(entries[step % entries.length]!);
        }
        assert.deepEqual([list.toArray(), list.length, list.first?.item], [[...model], model.size, [...model][0]]);
      }
    }),
    { seed: 1 },
  );
});
