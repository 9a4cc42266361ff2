import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { RevisionMerge } from '../../../src/database/watch/revision-merge.ts';

test('any number of lists merge by revision, and of equal revisions those of an earlier list come first', () => {
  const prng = new Prng(1);
  const below = (bound: number): number => Math.floor(prng.unit() * bound);
  for (let count = 0; count < 40; count++) {
    const lists = Array.from({ length: count }, () =>
      Array.from({ length: below(8) }, () => below(30)).sort((a, b) => a - b),
    );
    const merged: number[][] = [];
    for (const merge = new RevisionMerge(lists, 5); merge.revision < Infinity; merge.next()) {
      merged.push([merge.revision, merge.list, merge.index]);
    }
    const all = lists.flatMap((revisions, list) =>
      revisions.map((revision, index) => [revision, list, index] as const),
    );
    assert.deepEqual(
      merged,
      all.filter(([revision]) => revision > 5).sort((a, b) => a[0] - b[0]),
    );
  }
});
