import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { watchFailpoints } from '../../../src/base/failpoints.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { put, remove } from '../../../sim/writing.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import type { ScanOutcome } from '../../../sim/cluster/cluster-client.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';
import { collectItems } from '../../../src/database/reads/scan-items.ts';

const SEEDS = 3;
const RANGE = { startKey: '', endKey: null, at: null, pageLimit: 100 } as const;
const KEYS = 'abcdefghij'.split('');
const LIMIT_MS = 60_000;
const SETTLING_MS = 2_000;

afterEach(() => {
  plantMutations([]);
  watchFailpoints(null);
});

class World {
  readonly scheduler: Scheduler;
  readonly cluster: SimCluster;

  constructor(seed: number, groups: number) {
    const prng = new Prng(seed);
    this.scheduler = new Scheduler(prng);
    const drawn = drawSwarm(prng);
    const limits = { ...drawn.limits, historyWindowMs: 600_000 };
    const swarm = { ...drawn, nodes: 3 as const, groups, faults: new Set<never>(), limits };
    this.cluster = new SimCluster({ scheduler: this.scheduler, prng, swarm, reached: new Reached() });
  }

  async start(): Promise<void> {
    await this.scheduler.run(this.cluster.startAll(), LIMIT_MS);
    assert.ok(await this.scheduler.runUntil(() => this.cluster.isWhole, LIMIT_MS));
    // By then each partition has its preferred leader, and keeps it.
    await this.scheduler.runFor(SETTLING_MS);
    assert.ok(this.cluster.isWhole);
  }
}

/**
 * Scans through a leader that is cut off and does not notice it, after the next leader has answered
 * a write.
 */
async function scanThroughOldLeader(seed: number): Promise<ScanOutcome> {
  const world = new World(seed, 1);
  await world.start();
  const { cluster, scheduler } = world;
  const old = cluster.leaderOf(0)!;
  const others = cluster.names.filter((name) => name !== old.name);
  for (const other of others) {
    cluster.network.cut(old.name, other);
    cluster.network.cut(other, old.name);
  }
  const leads = ({ name, running }: Host): boolean => {
    return name !== old.name && running?.node.host.groups[0]!.isServing === true;
  };
  assert.ok(await scheduler.runUntil(() => cluster.hosts.some(leads), LIMIT_MS));
  const next = cluster.hosts.find(leads)!;
  const { kind } = await scheduler.run(cluster.client(next.name).put('key', 'new', null), LIMIT_MS);
  assert.equal(kind, 'written');
  const outcome = await scheduler.run(cluster.client(old.name).scan(RANGE), LIMIT_MS);
  cluster.stopAll();
  return outcome;
}

test('Rule scans-hold-later-commits: a leader that is cut off confirms no scan, so that none misses what the next one has answered', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    plantMutations(['raft-check-quorum-skipped']);
    assert.equal((await scanThroughOldLeader(seed)).kind, 'failed', `seed ${seed}`);
    plantMutations(['raft-check-quorum-skipped', 'cluster-instant-without-round']);
    const outcome = await scanThroughOldLeader(seed);
    assert.ok(outcome.kind === 'snapshot' && outcome.items.length === 0, 'without its round it misses the write');
  }
});

/** Scans through a connected node whose leader of one partition is frozen, and so does not learn of the next leader. */
async function scanWithLaterWitness(): Promise<ScanOutcome> {
  const world = new World(1, 3);
  await world.start();
  const { cluster, scheduler } = world;
  const old = cluster.leaderOf(0)!;
  const { raft } = old.running!.node.host.groups[0]!;
  raft.step = () => undefined;
  raft.tick = () => undefined;
  const leads = ({ name, running }: Host): boolean => name !== old.name && running!.node.host.groups[0]!.isServing;
  assert.ok(await scheduler.runUntil(() => cluster.hosts.some(leads), LIMIT_MS));
  const next = cluster.client(cluster.hosts.find(leads)!.name);
  for (const key of KEYS) assert.equal((await scheduler.run(next.put(key, 'new', null), LIMIT_MS)).kind, 'written');
  const outcome = await scheduler.run(cluster.client(old.name).scan(RANGE), LIMIT_MS);
  cluster.stopAll();
  return outcome;
}

test('Rule witnesses-confirm-scans: a follower of the next leader is no witness for the old leader', async () => {
  const missesWrites = (outcome: ScanOutcome): boolean =>
    outcome.kind === 'snapshot' && outcome.items.length < KEYS.length;
  assert.ok(!missesWrites(await scanWithLaterWitness()));
  plantMutations(['cluster-witness-any-term']);
  assert.ok(missesWrites(await scanWithLaterWitness()), 'the planted bug is seen');
});

test('scans through all nodes at once, beside writes, find their instants and never wait in a circle', async () => {
  const world = new World(5, 8);
  await world.start();
  const { cluster, scheduler } = world;
  const untilMs = scheduler.nowMs + 400;
  let scans = 0;
  let writes = 0;
  const scanner = async (node: string): Promise<void> => {
    while (scheduler.nowMs < untilMs) {
      const { kind } = await cluster.client(node).scan(RANGE);
      assert.equal(kind, 'snapshot');
      scans++;
    }
  };
  const writer = async (number: number): Promise<void> => {
    for (let i = 0; scheduler.nowMs < untilMs; i++) {
      const outcome = await cluster.client().put(`key:${number}:${i % 10}`, String(i), null);
      if (outcome.kind === 'written') writes++;
    }
  };
  const scanners = cluster.names.flatMap((name) => [scanner(name), scanner(name)]);
  const writers = Array.from({ length: 6 }, (_, number) => writer(number));
  await scheduler.run(Promise.all([...scanners, ...writers]), LIMIT_MS);
  const failed = cluster.hosts.reduce((sum, { running }) => sum + running!.node.timestamps.failedRounds, 0);
  cluster.stopAll();
  assert.ok(scans > 60 && writes > 60, `${scans} scans and ${writes} writes in 400 ms`);
  assert.ok(failed < scans / 20, `${failed} attempts failed`);
});

/** Scans one partition through all nodes beside writes. Counts the commit fences, and the writes that a scan has missed. */
async function scanBesideWrites(): Promise<{ fences: number; missed: number }> {
  const world = new World(5, 1);
  await world.start();
  const { cluster, scheduler } = world;
  let fences = 0;
  watchFailpoints({
    takes: () => false,
    passed: (place) => {
      if (place === 'cluster-instant-held') fences++;
    },
  });
  const untilMs = scheduler.nowMs + 100;
  const scans: ScanOutcome[] = [];
  const revisions: number[] = [];
  const scanner = async (node: string): Promise<void> => {
    while (scheduler.nowMs < untilMs) scans.push(await cluster.client(node).scan(RANGE));
  };
  const writer = async (key: string): Promise<void> => {
    for (let i = 0; scheduler.nowMs < untilMs; i++) {
      const outcome = await cluster.client().put(`${key}${i}`, '1', null);
      assert.ok(outcome.kind === 'written');
      revisions.push(outcome.revision);
    }
  };
  await scheduler.run(Promise.all([...cluster.names.map(scanner), ...KEYS.slice(0, 3).map(writer)]), LIMIT_MS);
  cluster.stopAll();
  let missed = 0;
  for (const scan of scans) {
    assert.ok(scan.kind === 'snapshot');
    missed += revisions.filter((revision) => revision <= scan.at).length - scan.items.length;
  }
  return { fences, missed };
}

test('Rule single-partition-reads-close: a scan of one partition sets no commit fence, and shows every write up to its timestamp', async () => {
  assert.deepEqual(await scanBesideWrites(), { fences: 0, missed: 0 });
  plantMutations(['cluster-close-at-commit']);
  assert.ok((await scanBesideWrites()).missed > 0, 'the planted bug is seen');
});

test('Rule scans-hold-later-commits: while a scan holds an instant, reads still find a key that expires after it, and no write says otherwise', async () => {
  const world = new World(3, 1);
  await world.start();
  const { cluster, scheduler } = world;
  const { node } = cluster.leaderOf(0)!.running!;
  const { service } = node;
  const [group] = node.host.groups;
  const key = hashKey(Buffer.from('key'), 1);
  await scheduler.run(put(service, 'key', '1', { ttlSeconds: 0.05 }), LIMIT_MS);
  node.host.fenceCommits(group!, group!.raft.latestTimestamp);
  await scheduler.runFor(100);
  const held = await scheduler.run(service.get(key, { at: 0 }), LIMIT_MS);
  assert.notEqual(held, null);
  let answer: string | null = null;
  void remove(service, 'key').then(({ code, deleted }) => (answer = `${code}, deleted: ${deleted}`));
  await scheduler.runFor(100);
  assert.equal(answer, null, 'the answer waits as a write would');
  node.host.fenceCommits(group!, Infinity);
  await scheduler.runFor(100);
  assert.equal(answer, 'ok, deleted: false');
  assert.equal(await scheduler.run(service.get(key, { at: 0 }), LIMIT_MS), null);
  cluster.stopAll();
});

test('a node can read at a revision that is ahead of its clock, and later reads there need no other node', async () => {
  const world = new World(7, 1);
  await world.start();
  const { cluster, scheduler } = world;
  const leader = cluster.leaderOf(0)!;
  leader.machine.clock.jumpWall(400);
  await scheduler.runFor(300);
  const written = await scheduler.run(cluster.client(leader.name).put('key', 'new', null), LIMIT_MS);
  const at = written.kind === 'written' ? written.revision : 0;
  const [other, third] = cluster.hosts.filter(({ name }) => name !== leader.name);
  const { node } = other!.running!;
  const { service } = node;
  assert.ok(at > node.host.now(), `${at} is ahead of ${node.host.now()}`);
  const key = hashKey(Buffer.from('key'), 1);
  assert.equal((await scheduler.run(service.get(key, { at }), LIMIT_MS))?.revision, at);
  assert.equal(await scheduler.run(service.get(key, { at: at - 1 }), LIMIT_MS), null);
  const tomorrow = at + 86_400_000 * REVISIONS_PER_MS;
  await assert.rejects(scheduler.run(service.get(key, { at: tomorrow }), LIMIT_MS), { code: 'invalid_request' });
  // While the node's own clock is behind the revision, it asks a leader whether that is the future.
  await scheduler.runFor(500);
  assert.ok(at < node.host.now());
  const scan = { startKey: key.bytes, endKey: null, reverse: false, keysOnly: false, at };
  for (const host of [leader, third!]) {
    cluster.network.cut(host.name, other!.name);
    cluster.network.cut(other!.name, host.name);
  }
  const pages = await scheduler.run(service.openScan(scan), LIMIT_MS);
  assert.equal((await scheduler.run(collectItems(pages, 10, 1000), LIMIT_MS)).length, 1);
  pages.close();
  cluster.stopAll();
});
