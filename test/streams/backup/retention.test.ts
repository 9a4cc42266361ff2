import assert from 'node:assert/strict';
import { test } from 'node:test';
import { outdated, parseKeep } from '../../../src/streams/backup/write/retention.ts';
import type { FullBackup, ChangesFile } from '../../../src/streams/backup/format/names.ts';
import { revisionAtMs } from '../../../src/base/times.ts';

const NOW_MS = Date.parse('2026-06-30T12:00:00Z');
const DAY_MS = 86_400_000;

function daysAgo(days: number): number {
  return revisionAtMs(NOW_MS - days * DAY_MS);
}

function baseOf(begun: number, revision = begun, isComplete = true): FullBackup {
  return { begun, revision, isComplete, parts: [], lists: [] };
}

/** Which full backups and changes are left, in days ago. Each day has a full backup and its changes. */
function left(keep: string): { bases: number[]; changes: number[] } {
  const days = Array.from({ length: 60 }, (_, i) => 60 - i);
  const bases = days.map((day) => baseOf(daysAgo(day)));
  const changes = days.map((day): ChangesFile => {
    return { name: `${day}`, from: daysAgo(day), to: daysAgo(day - 1), bytes: 1 };
  });
  const old = outdated(bases, changes, parseKeep(keep)!, NOW_MS);
  return {
    bases: days.filter((_, i) => !old.fullBackups.includes(bases[i]!)),
    changes: days.filter((_, i) => !old.changes.includes(changes[i]!)),
  };
}

test('every second of some days stays for a day longer, with the full backup before, and then a full backup for each step', () => {
  assert.deepEqual(left('3d'), { bases: [4, 3, 2, 1], changes: [4, 3, 2, 1] });
  const { bases, changes } = left('3d,2w');
  assert.equal(bases.length, 6);
  assert.deepEqual(bases.slice(-4), [4, 3, 2, 1]);
  assert.ok(bases[0]! > 11 && bases[1]! > 4, String(bases));
  assert.deepEqual(changes, [4, 3, 2, 1]);
});

test('what a restore reads stays for a day after it began', () => {
  const bases = Array.from({ length: 12 }, (_, i) => baseOf(daysAgo(12 - i)));
  const wanted = daysAgo(6.99);
  const needed = bases.findLast(({ revision }) => revision <= wanted)!;
  for (const hours of [0, 1, 23]) {
    const old = outdated(bases, [], parseKeep('7d')!, NOW_MS + hours * 3_600_000).fullBackups;
    assert.ok(old.length > 0 && !old.includes(needed), `${hours} hours later`);
  }
});

test('each week and each month has its full backup at any time, also when full backups are pruned every day', () => {
  const keep = parseKeep('7d,4w,12m')!;
  let bases: readonly FullBackup[] = [];
  for (let day = 500; day >= 0; day--) {
    bases = [...bases, baseOf(daysAgo(day))];
    const old = outdated(bases, [], keep, NOW_MS - day * DAY_MS);
    bases = bases.filter((base) => !old.fullBackups.includes(base));
    if (day > 100) continue;
    for (const { everyMs, count } of keep.steps) {
      for (let step = 0; step < count; step++) {
        const [from, to] = [step, step + 1].map((each) => daysAgo(day + 7 + (each * everyMs) / DAY_MS));
        const hasBase = bases.some(({ revision }) => revision <= from! && revision > to!);
        assert.ok(hasBase, `${day} days ago: step ${step + 1} of ${everyMs / DAY_MS} days has no base`);
      }
    }
  }
  assert.ok(bases.length < 30, `${bases.length} bases`);
});

test('a full backup that is not complete stays for two days, as another node may still copy it', () => {
  const base = (days: number, isComplete: boolean): FullBackup => baseOf(daysAgo(days), daysAgo(days), isComplete);
  const [abandoned, copied, whole] = [base(2.5, false), base(1.5, false), base(1, true)];
  const old = (): readonly FullBackup[] =>
    outdated([abandoned, copied, whole], [], parseKeep('1h')!, NOW_MS).fullBackups;
  assert.deepEqual(old(), [abandoned]);
});

test('a full backup that was interrupted keeps the changes that it needs, and goes only when it has stood still', () => {
  const changes = [5, 4, 3, 2, 1].map((day): ChangesFile => {
    return { name: `${day}`, from: daysAgo(day), to: daysAgo(day - 1), bytes: 1 };
  });
  const left = (...bases: readonly FullBackup[]): [number, string] => {
    const old = outdated(bases, changes, parseKeep('1h')!, NOW_MS);
    const kept = changes.filter((file) => !old.changes.includes(file));
    return [bases.length - old.fullBackups.length, kept.map(({ name }) => name).join()];
  };
  assert.deepEqual(left(baseOf(daysAgo(4), daysAgo(2))), [1, '4,3,2,1']);
  // Somebody may still copy the first one.
  assert.deepEqual(left(baseOf(daysAgo(4), daysAgo(1.5), false), baseOf(daysAgo(1))), [2, '4,3,2,1']);
  assert.deepEqual(left(baseOf(daysAgo(4), daysAgo(2.5), false), baseOf(daysAgo(1))), [1, '1']);
});
