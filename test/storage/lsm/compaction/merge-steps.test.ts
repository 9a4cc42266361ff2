import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mergeInto } from '../../../../src/storage/lsm/compaction/merge.ts';
import { ANY_ROW_MAY_BE_OLDER } from '../../../../src/storage/lsm/compaction/older-rows.ts';
import type { Cursor } from '../../../../src/storage/lsm/cursor.ts';
import { makeRowKey, spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';

/** Merges seven versions of one row. Returns how many are in the table at each yield, and at the end. */
function addedVersions(floor: number): number[] {
  const key = makeRowKey(spaceOf(1, USER_DATA), Buffer.from('hot'));
  const row = {
    key,
    keyStart: 0,
    keyLength: key.length,
    value: new Uint8Array(1000),
    valueStart: 0,
    valueLength: 1000,
  };
  const versions = {
    ...row,
    valid: true,
    revision: 7,
    next(): boolean {
      this.valid = --this.revision > 0;
      return true;
    },
  };
  let added = 0;
  const target = { estimatedBytes: Infinity, add: () => void added++ };
  const steps = mergeInto(versions as unknown as Cursor, () => target, {
    floor,
    liveReplicas: new Set([1]),
    olderRows: ANY_ROW_MAY_BE_OLDER,
    targetBytes: 1,
    stepBytes: 2000,
    shouldStop: () => true,
  });
  return [...Array.from(steps, () => added), added];
}

test('a merge yields between the versions of one row, and still keeps them in one table', () => {
  assert.deepEqual(addedVersions(0), [2, 4, 6, 7]);
});

test('a merge also yields between versions that it drops', () => {
  assert.deepEqual(addedVersions(8), [1, 1, 1, 1]);
});
