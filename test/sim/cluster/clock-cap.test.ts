import assert from 'node:assert/strict';
import { test } from 'node:test';
import { REVISIONS_PER_MS, revisionAtMs } from '../../../src/base/times.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { Prng } from '../../../sim/prng.ts';
import type { Outcome } from '../../../sim/checkers/operation.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';

const DAY_MS = 86_400_000;
const GROUPS = 4;

/**
 * Three nodes. The clock of the first is a day ahead. The cluster itself also checks each revision.
 */
class World {
  readonly prng = new Prng(1);
  readonly scheduler = new Scheduler(this.prng);
  readonly cluster: SimCluster;
  readonly fast: Host;

  constructor() {
    const swarm = { ...drawSwarm(this.prng), nodes: 3 as const, groups: GROUPS, faults: new Set<never>() };
    this.cluster = new SimCluster({
      scheduler: this.scheduler,
      prng: this.prng.fork(),
      swarm,
      reached: new Reached(),
    });
    this.fast = this.cluster.hosts[0]!;
    this.fast.machine.clock.jumpWall(DAY_MS);
    this.cluster.clocks.look();
  }

  /** Every group has a leader, and the fast node, when it runs, leads some. */
  async whole(): Promise<void> {
    const { cluster, fast } = this;
    const leads = (): boolean =>
      fast.isDown || fast.running?.node.host.groups.some(({ isServing }) => isServing) === true;
    assert.ok(await this.scheduler.runUntil(() => cluster.isWhole && leads(), 20_000));
  }

  /** Writes to all groups. Returns how far the highest revision is ahead of the right clocks. */
  async writtenAheadMs(): Promise<number> {
    let highest = 0;
    for (let i = 0; i < 30; i++) {
      let outcome: Outcome = { kind: 'failed' };
      // The node that is asked may be down.
      while (outcome.kind !== 'written') {
        outcome = await this.scheduler.run(this.cluster.client().put(`key-${i}`, `v${i}`, null), 10_000);
      }
      highest = Math.max(highest, outcome.revision);
    }
    return (highest - revisionAtMs(this.cluster.hosts[1]!.machine.clock.wallMs())) / REVISIONS_PER_MS;
  }

  async start(host: Host): Promise<void> {
    await this.scheduler.run(this.cluster.start(host), 10_000);
  }
}

test('Rule revisions-only-rise: a node with a clock a day ahead does not drag the cluster, leading or not, before and after it crashed', async () => {
  const world = new World();
  const { cluster, fast, scheduler } = world;
  await scheduler.run(cluster.startAll(), 10_000);
  await world.whole();
  assert.ok((await world.writtenAheadMs()) <= 501, 'it leads some groups');
  cluster.kill(fast, 'power-loss');
  await world.whole();
  assert.ok((await world.writtenAheadMs()) <= 501, 'others lead what it led');
  await world.start(fast);
  await world.whole();
  // After a crash a node begins at its durable bound, up to 3 s ahead.
  assert.ok((await world.writtenAheadMs()) <= 3501, 'it leads again');
  for (const host of cluster.hosts.slice(1)) {
    cluster.kill(host, 'power-loss');
    await world.start(host);
    await world.whole();
  }
  assert.ok((await world.writtenAheadMs()) <= 3501 * 2, 'all have begun anew');
  cluster.stopAll();
});

test('Rule revisions-only-rise: with two nodes, no key expires because one clock is a day ahead for a moment', async () => {
  const world = new StagedCluster(1, { nodes: 1, groups: GROUPS });
  await world.start();
  const { cluster, scheduler } = world;
  const [voter] = cluster.hosts;
  const copy = cluster.add('n2');
  await world.run(cluster.start(copy));
  await world.until('both nodes belong to the cluster', () => world.groupsOf(copy).every(({ isPresent }) => isPresent));
  await scheduler.runFor(5000);
  assert.equal(await world.run(world.put(voter!, 'session', 'open', 3600)), 'ok');
  voter!.machine.clock.jumpWall(DAY_MS);
  await scheduler.runFor(500);
  assert.equal(await world.run(world.get(copy, 'session')), 'open');
  voter!.machine.clock.jumpWall(-DAY_MS);
  await scheduler.runFor(1000);
  assert.equal(await world.run(world.get(copy, 'session')), 'open');
  cluster.stopAll();
});

test('two wrong clocks of five do not set the time of a partition, and all partitions can be read at one instant', async () => {
  const world = new StagedCluster(3, { nodes: 5, groups: GROUPS });
  await world.start();
  const { cluster, scheduler } = world;
  const [first] = cluster.hosts;
  const voters = cluster.hosts.filter((host) => {
    const { raft } = world.group(host, 0);
    return raft.configuration.voters.includes(raft.id);
  });
  assert.equal(voters.length, 3);
  assert.equal(await world.run(world.put(first!, 'session', 'open', 3600)), 'ok');
  const wrong = voters.slice(0, 2);
  for (const { machine } of wrong) machine.clock.jumpWall(DAY_MS);
  await scheduler.runFor(1000);
  assert.equal(await world.run(world.get(first!, 'session')), 'open');
  // They start first, and hear each other only.
  for (const host of cluster.hosts) cluster.kill(host, 'power-loss');
  for (const host of wrong) await world.run(cluster.start(host));
  await scheduler.runFor(1000);
  for (const host of cluster.hosts) if (!wrong.includes(host)) await world.run(cluster.start(host));
  await world.until('every partition has a leader', () => cluster.isWhole);
  for (const key of world.keysOf(0, 5)) assert.equal(await world.run(world.put(first!, key, 'x')), 'ok');
  assert.equal(await world.run(world.get(first!, 'session')), 'open');
  const range = { startKey: '', endKey: null, at: null, pageLimit: 100 };
  assert.equal((await world.run(cluster.client().scan(range))).kind, 'snapshot');
  cluster.stopAll();
});

test('a node serves scans after a crash, although all wall clocks were set back by a day', async () => {
  const world = new StagedCluster(1, { nodes: 5, groups: 1 });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(2000);
  for (const { machine } of cluster.hosts) machine.clock.jumpWall(-DAY_MS);
  await scheduler.runFor(2000);
  // This node has no replica, so no Raft message passes the lead of its crash on to the leader.
  const reader = cluster.hosts.find((host) => !world.group(host, 0).isPresent && host !== world.metaLeader())!;
  const { host } = reader.running!.node;
  await world.run(Promise.resolve(host.raiseClockDurably(host.now())));
  cluster.kill(reader, 'power-loss');
  await world.run(cluster.start(reader));
  const range = { startKey: '', endKey: null, at: null, pageLimit: 100 };
  assert.equal((await world.run(cluster.client(reader.name).scan(range))).kind, 'snapshot');
  cluster.stopAll();
});
