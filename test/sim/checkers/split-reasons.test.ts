import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SplitReasons } from '../../../sim/checkers/split-reasons.ts';

test('the checker accepts an automatic split only after growth', () => {
  const reasons = new SplitReasons();
  const attempt = (from: number, activeNodes: number, hasLargePartitions: boolean): void =>
    reasons.automatic({ from, activeNodes, replicationFactor: 3, hasLargePartitions }, activeNodes);
  assert.throws(() => attempt(1, 3, true), /only 3 active nodes/);
  attempt(1, 4, false);
  attempt(1, 4, false);
  assert.throws(() => attempt(4, 4, false), /only 4 active nodes/);
  attempt(4, 4, true);
  attempt(8, 9, false);
});
