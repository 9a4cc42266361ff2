import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { runZones } from '../../../../sim/cluster/zones/run-zones.ts';
import { drawScenario } from '../../../../sim/cluster/zones/scenario.ts';

/** Zone a has three of five nodes and leads. It is cut off, so nobody is told of its loss. */
async function verdict(): Promise<string> {
  const { swarm } = drawScenario(new Prng(1));
  const { failure } = await runZones(
    { seed: 1 },
    {
      layout: { zones: 'aaabc', roundTripsMs: { ab: 30, ac: 80, bc: 150 } },
      swarm: { ...swarm, nodes: 5, groups: 2, faults: new Set(), workload: { ...swarm.workload, clients: 1, keys: 3 } },
      leaderZone: 'a',
      losses: [{ zone: 'a', loss: 'zone-cut', extraMs: 0 }],
    },
  );
  return failure?.message ?? 'passed';
}

test('rule zones-bear-one-loss: two nodes serve with every write within 5 s after the loss of the other three', async () => {
  assert.equal(await verdict(), 'passed');
});
