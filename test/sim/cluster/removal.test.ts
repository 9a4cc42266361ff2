import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { TIMEOUT_MS } from '../../../src/database/reads/timestamps/all-reached.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';

const GROUPS = 32;
const LIMIT_MS = 60_000;
const SETTLING_MS = 3000;
const RANGE = { startKey: '', endKey: null, at: null, pageLimit: 100 } as const;
const ROOMY = {
  memtableSizeBytes: 1 << 18,
  logSegmentSizeBytes: 1 << 18,
  snapshotAfterEntries: 10_000,
  inFlightBytes: 1 << 20,
  sendQueueBytes: 1 << 20,
  windowBytes: 1 << 16,
  entriesPerMessage: 100,
  historyWindowMs: 600_000,
  requestsUnderWay: 16_384,
};

/** Groups led, by node. */
function shares(cluster: SimCluster): Record<string, number> {
  const led: Record<string, number> = {};
  for (let partition = 0; partition < GROUPS; partition++) {
    const name = cluster.leaderOf(partition)?.name ?? 'nobody';
    led[name] = (led[name] ?? 0) + 1;
  }
  return led;
}

test('a node that is removed holds up no scans, and each that stays leads its share', async () => {
  const prng = new Prng(2);
  const scheduler = new Scheduler(prng);
  const fixed = { nodes: 5, groups: GROUPS, replicationFactor: 3, hasMessageFaults: false, limits: ROOMY } as const;
  const swarm = { ...drawSwarm(prng), ...fixed, faults: new Set<never>() };
  const cluster = new SimCluster({ scheduler, prng, swarm, reached: new Reached() });
  await scheduler.run(cluster.startAll(), LIMIT_MS);
  assert.ok(await scheduler.runUntil(() => cluster.isWhole, LIMIT_MS));
  await scheduler.runFor(SETTLING_MS);

  const leaving = cluster.hosts[0]!;
  let longestMs = 0;
  let scans = 0;
  const scan = async (): Promise<void> => {
    while (!leaving.isGone) {
      const startedMs = scheduler.nowMs;
      const { kind } = await cluster.client(leaving.name).scan(RANGE);
      if (kind !== 'snapshot') return;
      scans++;
      longestMs = Math.max(longestMs, scheduler.nowMs - startedMs);
      await scheduler.sleep(10);
    }
  };
  void scan();
  const request = { kind: 'state', nodeId: leaving.name, state: 'leaving' } as const;
  await scheduler.run(cluster.otherThan(leaving)!.request(request), LIMIT_MS);
  assert.ok(await scheduler.runUntil(() => leaving.isGone, LIMIT_MS));
  assert.ok(scans > 10, `${scans} scans`);
  // A scan waits this long for a replica that was removed.
  assert.ok(longestMs < TIMEOUT_MS, `a scan took ${longestMs} ms`);
  await scheduler.runFor(SETTLING_MS);
  assert.deepEqual(Object.values(shares(cluster)), [8, 8, 8, 8]);
  cluster.stopAll();
});
