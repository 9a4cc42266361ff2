import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { compareBytes } from '../../../../src/base/bytes.ts';
import {
  backlogTables,
  deadTables,
  levelScore,
  pickCompaction,
  planDown,
  planLevel0,
} from '../../../../src/storage/lsm/compaction/picker.ts';
import { tablesOverlap, totalBytes, type TableFile } from '../../../../src/storage/lsm/version/table-file.ts';
import { applyEdit, MAX_LEVELS, type Version } from '../../../../src/storage/lsm/version/version.ts';
import { rowOf, tableOf, versionOf } from '../version/table-files.ts';

const LIMITS = { level0Tables: 4, levelBaseBytes: 1000, levelFactor: 10 };

/** A level without overlap: cuts of the row numbers, taken in pairs. */
function sortedLevel(firstFile: number): fc.Arbitrary<TableFile[]> {
  return fc
    .tuple(fc.uniqueArray(fc.nat(500), { maxLength: 40 }), fc.integer({ min: 50, max: 2000 }))
    .map(([cuts, sizeBytes]) => {
      const ends = cuts.sort((a, b) => a - b);
      const tables: TableFile[] = [];
      for (let i = 0; i + 1 < ends.length; i += 2) {
        tables.push(tableOf(firstFile + i, ends[i]!, ends[i + 1]!, sizeBytes));
      }
      return tables;
    });
}

const level0 = fc
  .array(fc.tuple(fc.nat(500), fc.nat(500)), { maxLength: 8 })
  .map((ranges) => ranges.map(([a, b], i) => tableOf(9000 - i, Math.min(a, b), Math.max(a, b))));

const version: fc.Arbitrary<Version> = fc
  .tuple(level0, sortedLevel(1000), sortedLevel(2000), sortedLevel(3000), fc.nat(500))
  .map(([l0, l1, l2, l3, pointer]) => versionOf([l0, l1, l2, l3], { pointers: [undefined, rowOf(pointer)] }));

function covers(tables: readonly TableFile[]): { smallest: Uint8Array; largest: Uint8Array } {
  const smallest = tables.map((table) => table.smallestRow).sort(compareBytes)[0]!;
  const largest = tables
    .map((table) => table.largestRow)
    .sort(compareBytes)
    .at(-1)!;
  return { smallest, largest };
}

test('Rule versions-move-together: a compaction takes every table of the output level that shares a row with its inputs', async () => {
  await fc.assert(
    fc.property(version, (v) => {
      const steps = v.levels
        .slice(0, 3)
        .flatMap((tables, level) => tables.map((table) => (level === 0 ? planLevel0(v) : planDown(v, level, table))));
      for (const picked of [pickCompaction(v, LIMITS), ...steps]) {
        if (picked === null) continue;
        const { smallest, largest } = covers(picked.inputs);
        const taken = new Set(picked.outputInputs);
        for (const table of v.levels[picked.outputLevel]!) {
          const apart = compareBytes(table.largestRow, smallest) < 0 || compareBytes(table.smallestRow, largest) > 0;
          assert.equal(taken.has(table), !apart);
        }
      }
    }),
  );
});

test('Rule newest-table-first: a compaction of level 0 leaves no older table there', async () => {
  await fc.assert(
    fc.property(version, (v) => {
      const picked = pickCompaction(v, LIMITS);
      if (picked?.level === 0) assert.deepEqual(picked.inputs, v.levels[0]);
    }),
  );
});

test('with little disk space only what surely fits is picked: of level 0 as many of the oldest tables as there is space for', async () => {
  await fc.assert(
    fc.property(version, fc.nat(20_000), (v, spaceBytes) => {
      const picked = pickCompaction(v, LIMITS, spaceBytes);
      if (picked === null) return;
      const { level, inputs, outputInputs, trivialMove } = picked;
      const makesRoom = level > 0 && levelScore(v, 0, LIMITS) >= 1;
      assert.ok(makesRoom || levelScore(v, level, LIMITS) >= 1);
      assert.ok(trivialMove || totalBytes(inputs) + totalBytes(outputInputs) <= spaceBytes);
      if (level === 0) assert.deepEqual(inputs, v.levels[0]!.slice(-inputs.length));
    }),
  );
  const v = versionOf([[4, 3, 2, 1].map((fileNumber) => tableOf(fileNumber, 0, 9, 100)), [tableOf(10, 0, 9, 500)]]);
  assert.deepEqual(
    [Infinity, 900, 899, 600].map((space) => pickCompaction(v, LIMITS, space)?.inputs.length),
    [4, 4, 3, 1],
  );
});

test('a full level 0 goes down in small steps when there is space for two tables only', () => {
  const overAll = (numbers: readonly number[]): TableFile[] => numbers.map((number) => tableOf(number, 0, 99));
  const sorted = (first: number): TableFile[] =>
    Array.from({ length: 10 }, (_, i) => tableOf(first + i, 10 * i, 10 * i + 9));
  let v = versionOf([overAll([106, 105, 104, 103, 102, 101]), sorted(10), sorted(20), sorted(30)]);
  let [steps, fileNumber] = [0, 1000];
  while (levelScore(v, 0, LIMITS) >= 1) {
    const picked = pickCompaction(v, LIMITS, 200);
    assert.ok(picked !== null && ++steps < 1000, `after ${steps} steps`);
    const { level, outputLevel, inputs, outputInputs, trivialMove } = picked;
    const merged = [...inputs, ...outputInputs];
    const { smallest, largest } = covers(merged);
    const middle = (smallest.at(-1)! + largest.at(-1)!) >> 1;
    // Nothing in them is garbage.
    const outputs =
      merged.length === 1
        ? [tableOf(fileNumber++, smallest.at(-1)!, largest.at(-1)!)]
        : [tableOf(fileNumber++, smallest.at(-1)!, middle), tableOf(fileNumber++, middle + 1, largest.at(-1)!)];
    v = applyEdit(v, {
      removed: [
        ...inputs.map((table) => ({ level, fileNumber: table.fileNumber })),
        ...outputInputs.map((table) => ({ level: outputLevel, fileNumber: table.fileNumber })),
      ],
      added: (trivialMove ? inputs : outputs).map((table) => ({ level: outputLevel, table })),
    });
  }
});

test('a trivial move leads to a sound version', async () => {
  await fc.assert(
    fc.property(version, (v) => {
      const picked = pickCompaction(v, LIMITS);
      if (picked === null || !picked.trivialMove) return;
      const { inputs, level, outputLevel } = picked;
      const moved = applyEdit(v, {
        removed: inputs.map(({ fileNumber }) => ({ level, fileNumber })),
        added: inputs.map((table) => ({ level: outputLevel, table })),
      });
      assert.equal(moved.levels.flat().length, v.levels.flat().length);
    }),
  );
});

test('something is picked exactly when a level is at its limit, and the fullest level goes first', async () => {
  await fc.assert(
    fc.property(version, (v) => {
      const scores = Array.from({ length: MAX_LEVELS - 1 }, (_, level) => levelScore(v, level, LIMITS));
      const picked = pickCompaction(v, LIMITS);
      assert.equal(picked === null, Math.max(...scores) < 1);
      if (picked !== null) assert.equal(scores[picked.level], Math.max(...scores));
    }),
  );
});

test('the same version gives the same compaction', async () => {
  await fc.assert(
    fc.property(version, (v) => {
      assert.deepEqual(pickCompaction(v, LIMITS), pickCompaction(structuredClone(v), LIMITS));
    }),
    { numRuns: 20 },
  );
});

test('a level is compacted round robin over its rows', () => {
  const tables = Array.from({ length: 12 }, (_, i) => tableOf(100 + i, i * 10, i * 10 + 9));
  const below = [tableOf(1, 0, 500)];
  let v = versionOf([[], tables, below]);
  const starts: number[] = [];
  for (let i = 0; i < 13; i++) {
    const picked = pickCompaction(v, LIMITS);
    assert.ok(picked !== null);
    starts.push(picked.inputs[0]!.fileNumber);
    v = { ...v, pointers: [undefined, picked.inputs[0]!.largestRow] };
  }
  assert.deepEqual(starts, [...tables.map((table) => table.fileNumber), 100]);
});

test('tables that hold only rows of dropped replicas are dead, others are not', () => {
  const mixed = { ...tableOf(4, 0, 1), smallestRow: rowOf(1, 1), largestRow: rowOf(1, 9) };
  const v = versionOf([[tableOf(3, 0, 5, 100, 2)], [tableOf(1, 0, 5, 100, 1), tableOf(2, 0, 5, 100, 7)], [mixed]]);
  assert.deepEqual(
    deadTables(v).map(({ level, table }) => [level, table.fileNumber]),
    [
      [0, 3],
      [1, 2],
    ],
  );
});

test('overlap is judged by bytes with both ends inclusive', () => {
  assert.ok(tablesOverlap(tableOf(1, 0, 5), tableOf(2, 5, 9)));
  assert.ok(!tablesOverlap(tableOf(1, 0, 5), tableOf(2, 6, 9)));
});

function adjacentTables(firstFile: number, count: number): TableFile[] {
  return Array.from({ length: count }, (_, i) => tableOf(firstFile + i, 10 * i, 10 * i + 9, 250));
}

test('the overflow of level 1 counts as a backlog, up to a limit', () => {
  const backlog = (count: number): number =>
    backlogTables(versionOf([[tableOf(9000, 0, 9)], adjacentTables(1000, count)]), LIMITS);
  assert.deepEqual([0, 4, 8, 20, 40].map(backlog), [1, 1, 3, 9, 9]);
});

test('a level at twice its limit moves several tables down at once, if there is space', () => {
  const inputs = (count: number, spaceBytes = Infinity): number | undefined =>
    pickCompaction(versionOf([[], adjacentTables(1000, count), adjacentTables(2000, 8)]), LIMITS, spaceBytes)?.inputs
      .length;
  assert.deepEqual([inputs(7), inputs(8), inputs(8, 1999), inputs(8, 999), inputs(40)], [1, 4, 3, 1, 12]);
});
