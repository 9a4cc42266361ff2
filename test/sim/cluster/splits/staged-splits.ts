import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import type { Swarm } from '../../../../sim/cluster/swarm.ts';
import { watchFailpoints } from '../../../../src/base/failpoints.ts';
import { plantMutations, type Mutation } from '../../../../src/base/mutations.ts';
import { started } from '../../../database/splits/splitting.ts';

export type Story = (t: TestContext) => Promise<void>;

export async function worldOf(t: TestContext, shape: Partial<Swarm>): Promise<StagedCluster> {
  const world = await started(shape);
  t.after(() => {
    watchFailpoints(null);
    world.cluster.stopAll();
  });
  return world;
}

export async function detects(t: TestContext, bug: Mutation, story: Story, violation: RegExp): Promise<void> {
  plantMutations([bug]);
  try {
    await assert.rejects(story(t), violation);
  } finally {
    plantMutations([]);
  }
}
