// These seeds take too long for test/sim/seeds.test.ts. run.isolated.test.ts has the seeds from 1 to 6.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runCluster } from '../../../sim/cluster/run.ts';

for (const seed of [8, 9]) {
  test(`the simulated cluster of seed ${seed} keeps every rule`, async () => {
    const { failure } = await runCluster({ seed });
    assert.equal(failure?.message, undefined, `npm run sim -- --replay ${seed}`);
  });
}
