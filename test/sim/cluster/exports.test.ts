import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';

const KEYS = Array.from({ length: 40 }, (_, i) => `key${10 + i}`);
const RANGE = { startKey: '', endKey: null, at: null, pageLimit: 100 } as const;
const LIMIT_MS = 60_000;

afterEach(() => plantMutations([]));

/** Exports and counts through each node. Returns how many keys the workers have read. */
async function exportEverywhere(nodes: number): Promise<number> {
  const prng = new Prng(1);
  const scheduler = new Scheduler(prng);
  const drawn = drawSwarm(prng);
  const limits = { ...drawn.limits, historyWindowMs: 600_000, memtableSizeBytes: 16 << 10 };
  const swarm = { ...drawn, nodes, groups: 4, replicationFactor: 3, hasMessageFaults: false, limits };
  const reached = new Reached();
  const cluster = new SimCluster({ scheduler, prng, swarm: { ...swarm, faults: new Set() }, reached });
  cluster.exportsWithWorkers = true;
  try {
    await scheduler.run(cluster.startAll(), LIMIT_MS);
    assert.ok(await scheduler.runUntil(() => cluster.isWhole, LIMIT_MS));
    for (const key of KEYS) {
      const write = (): Promise<{ kind: string }> => cluster.client().put(key, 'v'.repeat(700), null);
      while ((await scheduler.run(write(), LIMIT_MS)).kind !== 'written');
    }
    for (const name of cluster.names) {
      const outcome = await scheduler.run(cluster.client(name).scan(RANGE), LIMIT_MS);
      assert.deepEqual(outcome.kind === 'snapshot' && outcome.items.map(({ key }) => key), KEYS, `through ${name}`);
    }
    cluster.countRunning();
    return reached.get('keys read by workers');
  } finally {
    cluster.stopAll();
  }
}

test('Rule pieces-show-the-timestamp: workers export and count on a node with all partitions, and on those with some', async () => {
  for (const nodes of [3, 5]) assert.ok((await exportEverywhere(nodes)) > KEYS.length, `${nodes} nodes`);
});

test('the simulator finds an export that lacks the rest of a morsel', async () => {
  plantMutations(['scan-piece-rest-lost']);
  await assert.rejects(exportEverywhere(3), /pieces-show-the-timestamp/);
});
