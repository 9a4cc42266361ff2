import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { revisionToMs } from '../../../src/base/times.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import { put as write, type PutOptions } from '../../../sim/writing.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';

const SEEDS = 4;
const LIMIT_MS = 60_000;
const SETTLING_MS = 2_000;
/** It is below the election timeout, so the leader stays. */
const SLOW_LOG_MS = 50;
const KEY = Buffer.from('timed');

afterEach(() => plantMutations([]));

async function put({ running }: Host, options: PutOptions): Promise<number> {
  const { error, revision } = await write(running!.node.service, KEY, '1', options);
  if (error !== null) throw error;
  return revision;
}

/**
 * A key expires while a write that found it is in progress. Returns what reads through all nodes
 * find before and after that write is answered.
 */
async function readsAroundExpiry(seed: number): Promise<{ readonly before: string[]; readonly after: string[] }> {
  const prng = new Prng(seed);
  const scheduler = new Scheduler(prng);
  const swarm = { ...drawSwarm(prng), nodes: 3 as const, groups: 1, faults: new Set<never>() };
  const cluster = new SimCluster({ scheduler, prng, swarm, reached: new Reached() });
  await scheduler.run(cluster.startAll(), LIMIT_MS);
  assert.ok(await scheduler.runUntil(() => cluster.isWhole, LIMIT_MS));
  // By then each partition has its preferred leader, and keeps it.
  await scheduler.runFor(SETTLING_MS);
  const leader = cluster.leaderOf(0)!;
  const first = await scheduler.run(put(leader, { ttlSeconds: 1 }), LIMIT_MS);
  const expiresAtMs = revisionToMs(first) + 1000;
  const leftMs = (): number => expiresAtMs - revisionToMs(leader.running!.node.revisionClock.now());
  while (leftMs() > 3) await scheduler.runFor(leftMs() - 2);
  for (const host of cluster.hosts) host.logWriteMs = SLOW_LOG_MS;
  const before: string[] = [];
  const after: string[] = [];
  let isWritten = false;
  const writing = put(leader, { condition: { revisions: [first] } }).then(() => (isWritten = true));
  assert.ok(await scheduler.runUntil(() => leftMs() < -1, LIMIT_MS));
  assert.ok(!isWritten);
  const reads = cluster.names.map(async (name) => {
    const { kind } = await cluster.client(name).get('timed');
    (isWritten ? after : before).push(kind);
  });
  await scheduler.run(Promise.all([...reads, writing]), LIMIT_MS);
  cluster.stopAll();
  return { before, after };
}

test('Rule reads-are-linearizable: a read that finds a key expired waits for the writes from before: none that found it is answered later', async () => {
  let seen = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    plantMutations([]);
    const { before, after } = await readsAroundExpiry(seed);
    const kinds = [...before, ...after];
    assert.deepEqual(kinds, ['found', 'found', 'found'], `seed ${seed}`);
    plantMutations(['server-expired-before-decided']);
    if ((await readsAroundExpiry(seed)).before.includes('absent')) seen++;
  }
  assert.ok(seen > 0, 'the planted bug is seen');
});
