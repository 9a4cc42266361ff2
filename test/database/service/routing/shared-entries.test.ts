import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PlainWrite } from '../../../../src/database/commands/command.ts';
import { plainPut } from '../../../../src/database/commands/put.ts';
import { SharedEntries } from '../../../../src/database/service/routing/shared-entries.ts';

/** Each turn gets a batch of the given size. Returns the turn and the size of each entry. */
function entriesOf(sizes: readonly number[], hashOf = (key: number): number => key): [number, number][] {
  const deferred: (() => void)[] = [];
  const entries: [number, number][] = [];
  let turn = 0;
  let key = 0;
  const shared = new SharedEntries({
    clock: { defer: (callback) => void deferred.push(callback) },
    append: (_partition, { operations }) => entries.push([turn, operations.length]) > 0,
    write: ({ operations }) => void entries.push([turn, operations.length]),
    repeat: () => assert.fail('no entry is discarded'),
  });
  const put = (): PlainWrite =>
    plainPut({ bytes: Buffer.from(String(++key)), hash: hashOf(key), partition: 0 }, Buffer.from('1'));
  for (; turn < sizes.length || deferred.length > 0; turn++) {
    const operations = Array.from({ length: sizes[turn] ?? 0 }, put);
    if (operations.length > 0) shared.write({ kind: 'batch', operations, mayShare: true }, () => undefined);
    for (const callback of deferred.splice(0)) callback();
  }
  return entries;
}

test('batches of consecutive turns share an entry, and an empty turn ends their wait', () => {
  assert.deepEqual(entriesOf([100, 100, 0, 100]), [
    [2, 200],
    [4, 100],
  ]);
});

test('a batch of a few keys waits for no further turn', () => {
  assert.deepEqual(entriesOf([5]), [[0, 5]]);
});

test('batches that keep coming delay a batch by at most three turns', () => {
  assert.deepEqual(entriesOf(Array.from({ length: 8 }, () => 100)), [
    [3, 400],
    [7, 400],
  ]);
});

test('different keys with equal hashes share an entry', () => {
  assert.deepEqual(
    entriesOf([100, 100], () => 7),
    [[2, 200]],
  );
});
