import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FullCompaction } from '../../../../src/storage/lsm/compaction/full-compaction.ts';
import type { TableProperties } from '../../../../src/storage/lsm/table/properties.ts';
import type { TableFile } from '../../../../src/storage/lsm/version/table-file.ts';
import { tableOf, versionOf } from '../version/table-files.ts';

const FLOOR = 5;
const FIRST = tableOf(1, 0, 9);

/** A table that a compaction has made from old rows since the pass began. */
function mergedTable(fileNumber: number, from: number, to: number): TableFile {
  return { ...tableOf(fileNumber, from, to), smallestRevision: 1 };
}

/** The steps of a pass that began with `FIRST` in level 1, and now finds these levels, which the steps do not change. */
function stepsIn(levels: readonly (readonly TableFile[])[], earliestGarbageRevision = Infinity): string[] {
  const full = new FullCompaction(versionOf([[], [FIRST]]), FLOOR);
  const steps: string[] = [];
  for (;;) {
    const step = full.nextStep(versionOf(levels), () => ({ earliestGarbageRevision }) as TableProperties);
    if (step === null) return steps;
    steps.push(`table ${step.inputs[0]!.fileNumber} to level ${step.outputLevel}`);
    assert.ok(!step.trivialMove && steps.length < 10);
    full.finishStep(step);
  }
}

test('Rule manual-compactions-end: tables that have only later writes are skipped', () => {
  assert.deepEqual(stepsIn([[tableOf(50, 0, 9)], [FIRST, tableOf(40, 10, 19)]]), ['table 1 to level 1']);
});

test('Rule manual-compactions-end: old rows follow a table that has moved into a new level', () => {
  assert.deepEqual(stepsIn([[], [mergedTable(40, 0, 9)], [], [FIRST]]), ['table 40 to level 2', 'table 1 to level 3']);
});

test('Rule manual-compactions-end: a later table is rewritten only if it has garbage at the first history floor', () => {
  const levels = [[], [mergedTable(40, 0, 9)]];
  assert.deepEqual(stepsIn(levels, FLOOR), ['table 40 to level 1']);
  assert.deepEqual(stepsIn(levels, FLOOR + 1), []);
});
