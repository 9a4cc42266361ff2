import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { checkHistory } from '../../../sim/cluster/check-history.ts';
import { ClientHistory } from '../../../sim/cluster/client-history.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { portGet } from '../../../sim/cluster/port-get.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import type { WorkloadShape } from '../../../sim/cluster/swarm.ts';
import { Workload } from '../../../sim/cluster/workload.ts';
import { Prng } from '../../../sim/prng.ts';
import { put, putOf, write } from '../../../sim/writing.ts';
import { revisionToMs } from '../../../src/base/times.ts';
import { hashKey } from '../../../src/database/commands/key.ts';

const RULE = 'Rule stale-reads-show-a-past-state';
const PARTITIONS = 2;
const TTL_MS = 1000;
/** It is below the election timeout, so the leader stays. */
const SLOW_LOG_MS = 50;

interface Staged {
  readonly world: StagedCluster;
  readonly leader: Host;
  readonly key: string;
  readonly revision: number;
  /** By the leader's clock. Negative before the expiry. */
  readonly expiredForMs: () => number;
}

async function settled(t: TestContext, nodes: number): Promise<StagedCluster> {
  // A key that expired below the history floor is absent in any case.
  const limits = { ...ROOMY, historyWindowMs: 600_000 };
  const world = new StagedCluster(1, { nodes, replicationFactor: nodes, groups: PARTITIONS, limits });
  t.after(() => world.cluster.stopAll());
  await world.start();
  await world.scheduler.runFor(2000);
  return world;
}

/** A cluster whose last write is a key with a ttl in partition 1. */
async function staged(t: TestContext, nodes: number): Promise<Staged> {
  const world = await settled(t, nodes);
  const leader = world.cluster.leaderOf(1)!;
  const { service, revisionClock } = leader.running!.node;
  const [key] = world.keysOf(1, 1) as [string];
  const { revision } = await world.run(put(service, key, '1', { ttlSeconds: TTL_MS / 1000 }));
  const expiredForMs = (): number => revisionToMs(revisionClock.now()) - revisionToMs(revision) - TTL_MS;
  return { world, leader, key, revision, expiredForMs };
}

async function staleGet({ running }: Host, name: string): Promise<{ isFound: boolean; stalenessMs: number }> {
  let stalenessMs = NaN;
  const options = { at: 0, consistency: 'stale', onStaleness: (ms: number) => void (stalenessMs = ms) } as const;
  const version = await portGet(running!, running!.node.service, hashKey(Buffer.from(name), PARTITIONS), options);
  return { isFound: version !== null, stalenessMs };
}

function killOthers({ cluster }: StagedCluster, survivor: Host): void {
  for (const host of cluster.hosts) if (host !== survivor) cluster.kill(host, 'exit');
}

for (const nodes of [1, 3]) {
  test(`${RULE}: on ${nodes} nodes, a key is never absent while its renewal commits`, async (t) => {
    const { world, leader, key, revision, expiredForMs } = await staged(t, nodes);
    await world.scheduler.runFor(-expiredForMs() - 5);
    for (const host of world.cluster.hosts) host.logWriteMs = SLOW_LOG_MS;
    const renewal = put(leader.running!.node.service, key, '2', { condition: { revisions: [revision] } });
    await world.scheduler.runFor(7);
    const reads = [];
    for (let i = 0; i < 20; i++) {
      reads.push(...world.cluster.hosts.map((host) => staleGet(host, key)));
      await world.scheduler.runFor(5);
    }
    assert.equal((await world.run(renewal)).error, null);
    assert.deepEqual(
      (await world.run(Promise.all(reads))).filter(({ isFound }) => !isFound),
      [],
    );
  });

  test(`${RULE}: on ${nodes} nodes, the first stale get misses an expired key of an idle partition`, async (t) => {
    const { world, key } = await staged(t, nodes);
    await world.scheduler.runFor(TTL_MS + 100);
    for (const host of world.cluster.hosts) assert.equal((await world.run(staleGet(host, key))).isFound, false);
  });
}

/** Commits a transaction that renews the key, and leaves its intent on the key. */
async function lockKey({ world, leader, key }: Staged): Promise<void> {
  const { service, records, writer } = leader.running!.node;
  const isLocked = (): boolean => records.holderOf(1, Buffer.from(key)) !== null;
  // The intent stays, because its leader takes no resolve.
  const take = writer.write.bind(writer);
  writer.write = (partition, work, done) => (partition === 1 && isLocked() ? null : take(partition, work, done));
  const success = [world.keysOf(0, 1)[0]!, key].map((name) => ({ ...putOf(PARTITIONS, name, '2'), condition: null }));
  void write(service, { kind: 'txn', compares: [], success, failure: [] });
  await world.until('the key is locked', isLocked);
}

test(`${RULE}: a key is not absent while a committed transaction that renewed it is unresolved`, async (t) => {
  const stage = await staged(t, 3);
  const { world, key, expiredForMs } = stage;
  await lockKey(stage);
  await world.scheduler.runFor(TTL_MS + 6000);
  for (const host of world.cluster.hosts) {
    const { isFound, stalenessMs } = await world.run(staleGet(host, key));
    assert.ok(isFound && stalenessMs > expiredForMs(), `${isFound}, at most ${stalenessMs} ms old`);
  }
});

test(`${RULE}: a key that a stale get has missed stays absent without a quorum`, async (t) => {
  const { world, leader, key } = await staged(t, 3);
  const follower = world.cluster.hosts.find((host) => host !== leader)!;
  await world.scheduler.runFor(TTL_MS + 100);
  assert.equal((await world.run(staleGet(follower, key))).isFound, false);
  killOthers(world, follower);
  for (const pauseMs of [0, 5000]) {
    await world.scheduler.runFor(pauseMs);
    assert.equal((await world.run(staleGet(follower, key))).isFound, false);
  }
});

test(`${RULE}: a key that expired unread, long before the quorum was lost, is absent`, async (t) => {
  const { world, leader, key } = await staged(t, 3);
  const follower = world.cluster.hosts.find((host) => host !== leader)!;
  await world.scheduler.runFor(20_000);
  await world.run(world.get(follower, 'other'));
  await world.scheduler.runFor(100);
  killOthers(world, follower);
  assert.equal((await world.run(staleGet(follower, key))).isFound, false);
});

test(`${RULE}: without a quorum, a key that may have been renewed is found, as of before its expiry`, async (t) => {
  const { world, leader, key, expiredForMs } = await staged(t, 3);
  await world.scheduler.runFor(TTL_MS + 2000);
  await world.run(staleGet(leader, world.keysOf(1, 2)[1]!));
  killOthers(world, leader);
  const { isFound, stalenessMs } = await world.run(staleGet(leader, key));
  assert.ok(isFound);
  assert.ok(stalenessMs >= expiredForMs() && stalenessMs < 3000, `at most ${stalenessMs} ms old`);
});

/** Sends stale gets one after the other for longer than a request may take. Returns how many of them have waited. */
async function countWaits({ world, key, expiredForMs }: Staged, reader: Host): Promise<number> {
  const { scheduler } = world;
  let waits = 0;
  for (let i = 0; i < 40; i++) {
    const [beganMs, leastStalenessMs] = [scheduler.nowMs, expiredForMs()];
    const { isFound, stalenessMs } = await world.run(staleGet(reader, key));
    assert.ok(isFound && stalenessMs >= leastStalenessMs, `${isFound}, at most ${stalenessMs} ms old`);
    if (scheduler.nowMs - beganMs > 10) waits++;
    await scheduler.runFor(100);
  }
  return waits;
}

/** Returns a node whose last ReadIndex round is after the key's expiry, and whose closed timestamp is before it. */
async function readerInDoubt({ world, leader }: Staged, role: 'leader' | 'follower'): Promise<Host> {
  const reader = role === 'leader' ? leader : world.cluster.hosts.find((host) => host !== leader)!;
  await world.scheduler.runFor(TTL_MS + 2000);
  await world.run(staleGet(reader, world.keysOf(1, 2)[1]!));
  return reader;
}

for (const role of ['leader', 'follower'] as const) {
  test(`Rule stale-gets-wait-once: at a ${role} whose peers have exited, at most one get of an expired key waits`, async (t) => {
    const stage = await staged(t, 3);
    const reader = await readerInDoubt(stage, role);
    killOthers(stage.world, reader);
    assert.ok((await countWaits(stage, reader)) <= 1);
  });

  test(`Rule stale-gets-wait-once: at a ${role} whose peers hang, one get waits, and the key is absent once they resume`, async (t) => {
    const stage = await staged(t, 3);
    const { world, key } = stage;
    const reader = await readerInDoubt(stage, role);
    const others = world.cluster.hosts.filter((host) => host !== reader);
    for (const { machine } of others) machine.events.pause();
    assert.equal(await countWaits(stage, reader), 1);
    for (const { machine } of others) machine.events.resume(false);
    await world.scheduler.runFor(5000);
    await world.run(put(reader.running!.node.service, key, '3', { ttlSeconds: TTL_MS / 1000 }));
    await world.scheduler.runFor(TTL_MS + 2000);
    assert.equal((await world.run(staleGet(reader, key))).isFound, false);
  });

  test(`Rule stale-gets-wait-once: at a ${role} that has noticed the loss of its quorum, no get of a locked key waits`, async (t) => {
    const stage = await staged(t, 3);
    await lockKey(stage);
    const reader = await readerInDoubt(stage, role);
    killOthers(stage.world, reader);
    await stage.world.scheduler.runFor(5000);
    assert.equal(await countWaits(stage, reader), 0);
  });
}

test(`Rule stale-gets-wait-once: in a partition with a quorum, only the first get waits for an intent that stays`, async (t) => {
  const stage = await staged(t, 3);
  await lockKey(stage);
  assert.equal(await countWaits(stage, await readerInDoubt(stage, 'follower')), 1);
});

test(`${RULE}: clients that renew keys just in time over slow disks pass the checkers`, async (t) => {
  const { cluster, scheduler } = await settled(t, 3);
  for (const host of cluster.hosts) host.logWriteMs = SLOW_LOG_MS;
  const shape: WorkloadShape = {
    clients: 8,
    keys: 200,
    calls: new Map([
      ['put', 5],
      ['stale-get', 1],
    ]),
    hotShare: 0,
    longestPauseMs: 10,
    lulls: false,
    longestBatch: 1,
    longestValueBytes: 0,
    ttlShare: 1,
  };
  const nowMs = (): number => scheduler.nowMs;
  const history = new ClientHistory(nowMs);
  const sleep = (ms: number): Promise<void> => scheduler.sleep(ms);
  const workload = new Workload({ prng: new Prng(1), shape, history, reached: cluster.reached, sleep, nowMs });
  const clients = Array.from({ length: shape.clients }, (_, number) => workload.run(number, cluster.client(), 20));
  await scheduler.run(Promise.all(clients), 60_000);
  assert.ok(history.staleReads.length > 30);
  checkHistory(history, undefined);
});
