import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PersistRequest } from '../../../src/replication/raft/ready.ts';
import { DiskLog } from '../../../sim/checkers/disk-log.ts';

function write(sequence: number, from: number, to: number): PersistRequest {
  return { sequence, snapshot: null, hardState: null, truncateFrom: 0, entries: { from, to }, clockBound: 0 };
}

test('an entry is on the disk when its own write is complete, not that of the one before it in its place', () => {
  const disk = new DiskLog(2, [1, 1]);
  assert.ok(disk.has(2, 0) && disk.has(4, 1) && !disk.has(5, 1));
  disk.handedOut(write(1, 5, 7), () => 1);
  // Another leader's entries take the place of those that are being written.
  disk.handedOut(write(2, 6, 6), () => 2);
  assert.ok(!disk.has(5, 1));
  disk.completed(1);
  assert.ok(disk.has(5, 1) && disk.has(7, 1) && !disk.has(6, 2));
  disk.completed(2);
  assert.ok(disk.has(6, 2) && !disk.has(6, 1) && !disk.has(7, 1));
  assert.equal(disk.lastIndex, 6);
});

test('a snapshot takes the place of the whole log when it is complete', () => {
  const disk = new DiskLog(0, [1, 1, 1]);
  const configuration = { members: [] } as never;
  const snapshot = { index: 9, term: 2, revision: 1, configuration, configIndex: 0, floor: 0 };
  disk.handedOut({ ...write(1, 10, 11), snapshot }, () => 3);
  assert.ok(!disk.has(9, 2) && disk.has(3, 1));
  disk.completed(1);
  assert.ok(disk.has(9, 2) && disk.has(11, 3) && !disk.has(12, 3));
});
