import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runCluster } from '../../../sim/cluster/run.ts';

/** Three clients watch in the run of this seed. */
const RUN = { seed: 12, untilMs: 500, filtersWatches: true, features: { queries: false } };

test('Rule filtered-watches-match: a run under faults keeps it', async () => {
  const { failure, reached } = await runCluster(RUN);
  assert.equal(failure, null);
  assert.ok(reached.get('watch told leave') > 0);
});
