// How etcd lost writes or revisions, or its members differed, with the numbers of its issues, staged
// here. 14571 is about turning authentication on, which Cairn does not have yet.
import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations } from '../../../src/base/mutations.ts';
import { watchFailpoints } from '../../../src/base/failpoints.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { txnOf, TxnWorld } from '../../database/transactions/txn-world.ts';
import { versionsOf } from '../../../sim/versions-of.ts';
import { put, remove, write } from '../../../sim/writing.ts';
import { areLevel } from '../../../sim/cluster/same-state.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { StagedWatch } from './staged-watch.ts';
import { killAt } from './kill-at.ts';

const DAY_MS = 86_400_000;
const KEYS = ['a', 'b', 'c', 'd'];

afterEach(() => {
  plantMutations([]);
  watchFailpoints(null);
});

/** Fails if members have other versions or revisions of a key. */
async function checkMembers(world: StagedCluster, keys: readonly string[]): Promise<void> {
  await world.until('all members have applied the same', () => areLevel(world.cluster), 20_000);
  for (const key of keys) {
    const [first, ...others] = await world.run(
      Promise.all(world.cluster.hosts.map(({ running }) => versionsOf(running!.node.service, key))),
    );
    assert.ok(first!.versions.length > 0);
    for (const { versions } of others) assert.deepEqual(versions, first!.versions);
  }
}

/** Writes through any node until `isOver`. Then waits for the retries, which could take effect between two reads. */
async function writeOn(world: StagedCluster, isOver: () => boolean): Promise<void> {
  const writes = [];
  for (let i = 0; !isOver(); i++) {
    const host = world.cluster.hosts[i % 3]!;
    const { running } = host;
    if (running !== null) writes.push({ host, running, done: world.put(host, KEYS[i % KEYS.length]!, `${i}`) });
    await world.cluster.sleep(2);
  }
  await Promise.all(writes.filter(({ host, running }) => host.running === running).map(({ done }) => done));
}

test('etcd 13766: revisions differed between members after crashes under load', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 2, limits: { ...ROOMY, historyWindowMs: 600_000 } });
  await world.start();
  let isOver = false;
  const writing = writeOn(world, () => isOver);
  for (const host of world.cluster.hosts) {
    await world.scheduler.runFor(200);
    void host.running!.node.engine.flush().catch(() => undefined);
    killAt('cluster-entries-applied', world, host, 'exit');
    await world.until('the process has ended', () => host.running === null);
    await world.run(world.cluster.start(host));
  }
  isOver = true;
  await world.run(writing);
  await checkMembers(world, KEYS);
  world.cluster.stopAll();
});

test('etcd 14685: revisions differed between members after a crash while one tidied up its files', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 2, limits: { ...ROOMY, historyWindowMs: 600_000 } });
  await world.start();
  let isOver = false;
  const writing = writeOn(world, () => isOver);
  const [host] = world.cluster.hosts;
  for (let i = 0; i < 2; i++) {
    await world.scheduler.runFor(200);
    await world.run(host!.running!.node.engine.flush());
  }
  killAt('engine-tables-compacted', world, host!, 'power-loss');
  void host!.running!.node.engine.compact().catch(() => undefined);
  await world.until('the machine is off', () => host!.running === null);
  await world.run(world.cluster.start(host!));
  isOver = true;
  await world.run(writing);
  await checkMembers(world, KEYS);
  world.cluster.stopAll();
});

/** What a node without others has after a power loss directly behind its answer. */
async function loseAnsweredWrite(): Promise<unknown> {
  const world = new StagedCluster(1, { nodes: 1, groups: 1 });
  await world.start();
  const { cluster } = world;
  const [host] = cluster.hosts;
  const writing = world.put(host!, 'key', 'answered').then((code) => {
    cluster.kill(host!, 'power-loss');
    return code;
  });
  assert.equal(await world.run(writing), 'ok');
  await world.run(cluster.start(host!));
  await world.until('it serves again', () => cluster.isWhole);
  const value = await world.run(world.get(host!, 'key'));
  cluster.stopAll();
  return value;
}

test('etcd 14370: a cluster of one member lost a write that it had answered', async () => {
  assert.equal(await loseAnsweredWrite(), 'answered');
  plantMutations(['cluster-persisted-before-durable']);
  await assert.rejects(loseAnsweredWrite(), /sync-before-answer|durability: .* its log ends/);
});

test('etcd 17780: revisions fell after a crash in a compaction that dropped the last delete', async () => {
  const world = new StagedCluster(1, { nodes: 1, groups: 1, limits: { ...ROOMY, historyWindowMs: 0 } });
  await world.start();
  const { cluster, scheduler } = world;
  const host = cluster.hosts[0]!;
  const { engine, service } = host.running!.node;
  await world.run(world.put(host, 'key', 'value'));
  await world.run(engine.flush());
  const { revision: last } = await world.run(remove(service, 'key'));
  await world.run(engine.flush());
  await scheduler.runFor(100);
  killAt('engine-manifest-written', world, host, 'power-loss');
  void engine.compact().catch(() => undefined);
  await world.until('the machine is off', () => host.running === null);
  // Only what is on the disk can keep revisions from falling.
  host.machine.clock.jumpWall(-DAY_MS);
  cluster.clocks.look();
  await world.run(cluster.start(host));
  await world.until('it serves again', () => cluster.isWhole);
  const watch = await world.run(StagedWatch.open(host, { since: last }));
  const { code, revision } = await world.run(put(host.running!.node.service, 'key', '"new"'));
  assert.equal(code, 'ok');
  assert.ok(revision > last, `${revision} after ${last}`);
  await scheduler.runFor(1_000);
  assert.ok(watch.error === 'history_gone' || watch.story.join() === 'key=new', `told ${watch.story.join()}`);
  cluster.stopAll();
});

test('etcd 18667: members differed after a transaction that failed in the middle on some of them', async () => {
  const world = new TxnWorld(1);
  await world.start();
  const [host] = world.nodes;
  const [first, second] = world.keysApart(2) as [string, string];
  for (const key of [first, second]) assert.equal(await world.run(world.put(host!, key, 'old')), 'ok');
  // No operation of a transaction names an old revision, so this one fails for another reason.
  for (const keys of [[first], [first, second]]) {
    const txn = txnOf({ put: Object.fromEntries(keys.map((key) => [key, 'new'])) });
    const key = hashKey(Buffer.from(keys.at(-1)!), host!.running!.node.service.partitionCount);
    const failing = { ...txn, success: [...txn.success, { kind: 'increment', key, path: '', by: 1 } as const] };
    assert.ok((await world.run(write(host!.running!.node.service, failing))) instanceof Error);
  }
  await world.settle();
  await checkMembers(world, [first, second]);
  for (const node of world.nodes) assert.deepEqual(await world.run(world.read(node, [first, second])), ['old', 'old']);
  world.cluster.stopAll();
});
