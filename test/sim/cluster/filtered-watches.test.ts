import assert from 'node:assert/strict';
import { test } from 'node:test';
import { plantMutations } from '../../../src/base/mutations.js';
import { runCluster } from '../../../sim/cluster/run.js';

/** Three clients watch in the run of this seed. */
const RUN = { seed: 12, untilMs: 500, filtersWatches: true, features: { queries: false } };

test('Rule filtered-watches-match: a run keeps it, and fails if a watch forgets leave', async (t) => {
  const { failure, reached } = await runCluster(RUN);
  assert.equal(failure, null);
  assert.ok(reached.get('watch told leave') > 0);
  t.after(() => plantMutations([]));
  plantMutations(['watch-leave-forgotten']);
  assert.match((await runCluster(RUN)).failure?.message ?? 'passed', /expected the client to hold null/);
});
