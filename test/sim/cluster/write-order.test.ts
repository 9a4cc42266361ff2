import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runWriteOrder } from '../../../sim/cluster/failover/run-write-order.js';
import { holdsUnlike } from '../../base/holds-unlike.js';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 2);
const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);

for (const partitions of [1, 4]) {
  test(`rule one-client-keeps-its-order: with ${partitions} partitions, while clients start and leaders move`, async () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
      await assert.doesNotReject(runWriteOrder({ seed, partitions }), `seed ${seed}`);
  });
}

test('rule one-client-keeps-its-order: a put does not pass a write that waits for the disk', () =>
  holdsUnlike('store-session-write-passes', () => runWriteOrder({ seed: 1, partitions: 1 }), /keeps-its-order/));
