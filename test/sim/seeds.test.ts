// These few cheap seeds run with every `npm test`. The tests in cluster/ run more seeds, with `npm run test:system`.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runCluster } from '../../sim/cluster/run.ts';

for (const seed of [7, 12, 13]) {
  test(`the simulated cluster of seed ${seed} keeps every rule`, async () => {
    const { failure } = await runCluster({ seed });
    assert.equal(failure?.message, undefined, `npm run sim -- --replay ${seed}`);
  });
}
