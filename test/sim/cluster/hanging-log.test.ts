import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { NEVER_MS } from '../../../sim/cluster/faults/hanging-log.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

/** Each call is answered after 2 s at the latest, so the last one ends within 5 s. */
const LAST_CALL_MS = 3000;

/**
 * The next log write of a leader does not return. Tells whether a write of the same key, sent to
 * that node, succeeds within 5 s.
 */
async function hang(): Promise<{ world: StagedCluster; hanging: Host; isWritten: boolean }> {
  const world = new StagedCluster(1, { nodes: 3, groups: 4 });
  await world.start();
  const { cluster, scheduler } = world;
  // By then each partition has its preferred leader, and nothing else moves it.
  await scheduler.runFor(3000);
  const hanging = cluster.leaderOf(0)!;
  const [key] = world.keysOf(0, 1);
  hanging.logWriteMs = NEVER_MS;
  void world.put(hanging, key!, 'hangs');
  const hungMs = scheduler.nowMs;
  let isWritten = false;
  while (!isWritten && scheduler.nowMs - hungMs < LAST_CALL_MS) {
    isWritten = (await world.run(world.put(hanging, key!, 'moves on'))) === 'ok';
  }
  return { world, hanging, isWritten };
}

test('Rule unable-leader-steps-down: when a log write of the leader does not return, others lead, and after 30 s the process ends', async () => {
  const { world, hanging, isWritten } = await hang();
  const { machine } = hanging;
  assert.ok(isWritten, 'Rule recovery-within-5-s: writes succeed within 5 s');
  assert.notEqual(world.cluster.leaderOf(0), hanging);
  await world.until('the process ends', () => hanging.machine !== machine, 31_000);
  world.cluster.stopAll();
});

test('Rule unable-leader-steps-down: the same schedule finds the planted bug', async () => {
  plantMutations(['cluster-hanging-log-leads']);
  try {
    const { world, isWritten } = await hang();
    assert.ok(!isWritten);
    world.cluster.stopAll();
  } finally {
    plantMutations([]);
  }
});
