import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { Prng } from '../../../sim/prng.ts';
import { put } from '../../../sim/writing.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { FlippedRecord } from '../../../sim/cluster/flipped-record.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';

const KEY = Buffer.from('key');

/** False while it does not run: its first start is refused when the damage may hide a vote. */
function isRepairing({ running }: Host): boolean {
  return running?.node.host.groups[0]!.raft.repairing === true;
}

test('Rule recovery-within-5-s: a node whose damaged log was repaired votes at once when it starts again', async () => {
  let damaged = 0;
  for (let seed = 1; seed <= 4; seed++) {
    const prng = new Prng(seed);
    const scheduler = new Scheduler(prng);
    const calm = { nodes: 3 as const, groups: 1, hasMessageFaults: true, faults: new Set<never>() };
    const cluster = new SimCluster({
      scheduler,
      prng: prng.fork(),
      swarm: { ...drawSwarm(prng), ...calm },
      reached: new Reached(),
    });
    await scheduler.run(cluster.startAll(), 10_000);
    assert.ok(await scheduler.runUntil(() => cluster.isWhole, 20_000));
    const host = cluster.leaderOf(0)!;
    // The leader writes entries that nobody else gets, and loses the first of them. A later leader
    // has other entries there.
    for (const name of cluster.names) cluster.network.cut(host.name, name);
    for (let i = 0; i < 2; i++) {
      void put(host.running!.node.service, KEY, '1');
      await scheduler.runFor(20);
    }
    cluster.kill(host, 'exit');
    cluster.healAll();
    host.flipped = FlippedRecord.in(host.machine.disk, prng, 'last');
    assert.ok(await scheduler.runUntil(() => cluster.isWhole, 20_000));
    await scheduler.run(cluster.start(host), 10_000);
    damaged += Number(isRepairing(host));
    await scheduler.runFor(5000);
    assert.ok(!isRepairing(host));
    cluster.kill(host, 'exit');
    await scheduler.run(cluster.start(host), 10_000);
    assert.ok(!isRepairing(host), `seed ${seed}`);
    cluster.stopAll();
  }
  assert.ok(damaged > 0);
});
