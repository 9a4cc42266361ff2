import assert from 'node:assert/strict';
import { test } from 'node:test';
import { leftoverOf } from '../../../../sim/cluster/splits/leftovers.ts';
import { SplitFaults } from '../../../../sim/cluster/splits/split-faults.ts';
import { SPLIT_FAILPOINTS } from '../../../../sim/cluster/splits/split-plan.ts';
import { Prng } from '../../../../sim/prng.ts';
import { watchFailpoints } from '../../../../src/base/failpoints.ts';
import { requestSplit, untilSplit } from '../../../database/splits/splitting.ts';
import { worldOf } from './staged-splits.ts';

const KEYS = Array.from({ length: 12 }, (_, i) => `key:${i}`);

for (const [seed, failpoint] of SPLIT_FAILPOINTS.entries()) {
  for (const crash of ['crash of one node', 'crash of all nodes'] as const) {
    test(`a split finishes after a ${crash} at ${failpoint}`, async (t) => {
      const world = await worldOf(t, { nodes: 3, groups: 1 });
      const { hosts, reached } = world.cluster;
      await world.run(Promise.all(KEYS.map((key) => world.put(hosts[0]!, key, key))));
      const faults = new SplitFaults(world);
      faults.arm(failpoint, crash, new Prng(seed));
      if (failpoint === 'split-aborted') faults.arm('split-sealing', 'crash of one node', new Prng(seed));
      watchFailpoints({ passed: (name) => faults.passed(name), takes: () => false });
      await requestSplit(world, 2);
      await untilSplit(world, 2);
      assert.equal(reached.get(`${crash} at ${failpoint}`), 1);
      assert.deepEqual(await world.run(Promise.all(KEYS.map((key) => world.get(hosts[1]!, key)))), KEYS);
      assert.deepEqual(hosts.map(leftoverOf), [null, null, null]);
    });
  }
}
