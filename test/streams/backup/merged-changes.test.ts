import assert from 'node:assert/strict';
import { test } from 'node:test';
import { outdated, parseKeep } from '../../../src/streams/backup/write/retention.ts';
import { mergeable, mergeChanges } from '../../../src/streams/backup/write/merged-changes.ts';
import { changesName, changesOf, withoutParts, type ChangesFile } from '../../../src/streams/backup/format/names.ts';
import { PastState } from '../../../src/streams/backup/restore/past-state.ts';
import { planRestore } from '../../../src/streams/backup/restore/restore-plan.ts';
import { REVISIONS_PER_MS, revisionToMs } from '../../../src/base/times.ts';
import { PromptClock } from '../../platform/backup/prompt-clock.ts';
import { compressor, deletion, MemoryBackup, put } from './backup-fixture.ts';

/** An hour of one millisecond. */
const HOUR = REVISIONS_PER_MS;
const TUNING = { mergeMs: 1, mergedBytes: 1000, fileBytes: 800, recheckMs: 1 };

function files(...spans: readonly (readonly [from: number, to: number, bytes?: number])[]): ChangesFile[] {
  return spans.map(([from, to, bytes = 1]) => ({ name: changesName(from, to), from, to, bytes }));
}

function groups(changes: readonly ChangesFile[], now = 3 * HOUR): string {
  return mergeable(changes, now, TUNING)
    .map((group) => group.map(({ from, to }) => `${from}-${to}`).join('+'))
    .join(' ');
}

test('files of an hour become one, without a gap between them and not above a size', () => {
  assert.equal(groups(files([0, 10], [10, 20], [20, 30])), '0-10+10-20+20-30');
  assert.equal(groups(files([0, 10], [10, 20], [25, 30], [30, 40])), '0-10+10-20 25-30+30-40');
  assert.equal(
    groups(files([0, 10], [10, HOUR], [HOUR, HOUR + 5], [HOUR + 5, HOUR + 6])),
    `0-10+10-${HOUR} ${HOUR}-${HOUR + 5}+${HOUR + 5}-${HOUR + 6}`,
  );
  assert.equal(groups(files([0, 10, 400], [10, 20, 600], [20, 30, 1], [30, 40, 1])), '0-10+10-20 20-30+30-40');
  assert.equal(groups(files([0, 10], [10, 20]), 2 * HOUR - 1), '');
  // Earlier hours have been merged before.
  assert.equal(groups(files([0, 10], [10, 20]), 5 * HOUR), '');
  // Those of two writers overlap. What is in another file already is left out.
  assert.equal(groups(files([0, 10], [5, 15], [15, 20])), '5-15+15-20');
  assert.equal(groups(files([0, 10], [0, 30], [10, 20], [20, 30], [30, 35])), '0-30+30-35');
});

test('a merged file restores the same, and the others go after a day', async () => {
  const target = new MemoryBackup().base(5, [put('a', '1', 3), put('b', '1', 4)]);
  target
    .changes(5, 10, put('a', '2', 7))
    .changes(10, 20, deletion('b', 12))
    .changes(20, 30, put('c', '3', 30));
  const restored = async (): Promise<unknown> => {
    const plan = await planRestore(target, 25);
    const state = await PastState.open(plan, { target, compressor }, { startKey: new Uint8Array(0), endKey: null });
    const changes: [string, number][] = [];
    for await (const page of state.lastChanges()) {
      for (const { key, revision } of page) changes.push([key.toString(), revision]);
    }
    return [plan.changes.length, changes];
  };
  const changed = [
    ['a', 7],
    ['b', 12],
  ];
  assert.deepEqual(await restored(), [3, changed]);
  await mergeChanges({ target, compressor, clock: new PromptClock(), tuning: TUNING }, 2 * HOUR, () => false);
  assert.deepEqual(await restored(), [1, changed]);
  // Nothing is left to do.
  const writes = target.files.size;
  await mergeChanges({ target, compressor, clock: new PromptClock(), tuning: TUNING }, 2 * HOUR, () => false);
  assert.equal(target.files.size, writes);

  const changes = changesOf(await target.list('changes/'));
  const old = (days: number): string[] =>
    outdated(
      [{ begun: 5, revision: 5, isComplete: true, parts: [], lists: [] }],
      changes,
      parseKeep('7d')!,
      revisionToMs(30) + days * 86_400_000,
    ).changes.map(({ name }) => name);
  assert.deepEqual(old(0.9), []);
  assert.deepEqual(old(1.1), [changesName(5, 10), changesName(10, 20), changesName(20, 30)]);
});

test('a merged file does not need more memory than others, however well its lines are compressed', async () => {
  const target = new MemoryBackup();
  for (let i = 0; i < 10; i++) target.changes(i, i + 1, put('a', `"${'x'.repeat(60)}"`, i + 1));
  await mergeChanges({ target, compressor, clock: new PromptClock(), tuning: TUNING }, 2 * HOUR, () => false);
  assert.deepEqual(
    withoutParts(changesOf(await target.list('changes/'))).map(({ from, to }) => to - from),
    [2, 2, 2, 2, 2],
  );
});

test('damaged files are not merged, and do not keep others from it', async () => {
  const target = new MemoryBackup().changes(5, 10, put('a', '2', 7)).changes(10, 20, deletion('b', 12));
  target.changes(21, 25, put('a', '3', 22)).changes(25, 30, put('a', '4', 26));
  target.files.set(changesName(5, 10), Buffer.from('damage'));
  const damage = await mergeChanges(
    { target, compressor, clock: new PromptClock(), tuning: TUNING },
    2 * HOUR,
    () => false,
  );
  assert.deepEqual([damage?.file.name, damage?.error.code], [changesName(5, 10), 'corruption']);
  assert.equal(changesOf(await target.list('changes/')).length, 5);
});

test('a file that the target lacks for a moment is no damage', async () => {
  const target = new MemoryBackup().changes(5, 10, put('a', '2', 7)).changes(10, 20, deletion('b', 12));
  const read = target.read.bind(target);
  let isFirst = true;
  target.read = async (name) => {
    if (!isFirst) return read(name);
    isFirst = false;
    return null;
  };
  const options = { target, compressor, clock: new PromptClock(), tuning: TUNING };
  assert.equal(await mergeChanges(options, 2 * HOUR, () => false), null);
  // They are merged at the next look.
  await mergeChanges(options, 2 * HOUR, () => false);
  assert.equal(changesOf(await target.list('changes/')).length, 3);
});
