import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runWriteOrder } from '../../../sim/cluster/failover/run-write-order.ts';
import { plantMutations } from '../../../src/base/mutations.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 1);
const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);

for (const partitions of [1, 4]) {
  test(`rule one-client-keeps-its-order: with ${partitions} partitions, wherever the writes wait`, async () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
      assert.deepEqual({ seed, swaps: await runWriteOrder({ seed, partitions }) }, { seed, swaps: new Map() });
  });
}

test('rule one-client-keeps-its-order: without turns, a write is passed at each wait of the leader', async (t) => {
  const scenes = ['lock', 'schema', 'range', 'stall', 'disk', 'index', 'memory'] as const;
  plantMutations(['store-session-write-passes']);
  t.after(() => plantMutations([]));
  const swaps = await runWriteOrder({ seed: 1, partitions: 4, scenes });
  assert.deepEqual([...swaps.keys()], scenes);
});
