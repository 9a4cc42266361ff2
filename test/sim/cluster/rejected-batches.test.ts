import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runRejectedBatches } from '../../../sim/cluster/failover/run-rejected-batches.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 3);
const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);

for (const partitions of [1, 4]) {
  test(`rule rejected-operations-are-retried: with ${partitions} partitions, each batch writes each key once`, async () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
      await assert.doesNotReject(runRejectedBatches({ seed, partitions }), `seed ${seed}`);
  });
}
