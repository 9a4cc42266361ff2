import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULT_TUNING } from '../../../src/streams/backup/write/tuning.ts';
import { Prng } from '../../../sim/prng.ts';
import { Settings } from '../../../src/replication/cluster/settings.ts';
import { INLINE_COMPRESSOR } from '../../../sim/ports/inline-compressor.ts';
import { MemoryTarget, type TargetFault } from '../../../sim/ports/memory-target.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { spansOf } from '../../../sim/cluster/shared-target.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';

const LIMIT_MS = 60_000;
const PLAN = { address: '/backup', settings: {}, keep: '7d', baseEveryMs: 86_400_000 };

function leaderOf({ hosts }: SimCluster): SimCluster['hosts'][number] | undefined {
  return hosts.find(({ running }) => running?.node.host.meta.isServing);
}

/** Three nodes. `filesOf`: the target as the node with this name sees it. */
async function start(
  filesOf: (name: string) => Map<string, Uint8Array>,
  faultOf: (name: string) => TargetFault | null = () => null,
): Promise<[SimCluster, Scheduler]> {
  const prng = new Prng(1);
  const scheduler = new Scheduler(prng);
  const plan = { nodes: 3, groups: 3, replicationFactor: 3, hasMessageFaults: false } as const;
  const swarm = { ...drawSwarm(prng), ...plan, faults: new Set<never>() };
  const cluster: SimCluster = new SimCluster({
    scheduler,
    prng,
    swarm,
    reached: new Reached(),
    backups: (machine) => ({
      openTarget: () => {
        const { name } = cluster.hosts.find(({ running }) => running?.machine === machine) ?? { name: '' };
        return new MemoryTarget({ files: filesOf(name), clock: machine.clock, fault: () => faultOf(name) });
      },
      compressor: INLINE_COMPRESSOR,
    }),
    backupTuning: DEFAULT_TUNING,
  });
  await scheduler.run(cluster.startAll(), LIMIT_MS);
  assert.ok(await scheduler.runUntil(() => cluster.isWhole && leaderOf(cluster) !== undefined, LIMIT_MS));
  return [cluster, scheduler];
}

test('a target that one node does not share is refused, unless that node is down', async () => {
  const files = new Map<string, Uint8Array>();
  let oddName = '';
  const [cluster, scheduler] = await start((name) => (name === oddName ? new Map<string, Uint8Array>() : files));
  const leader = leaderOf(cluster)!;
  const odd = cluster.hosts.find((host) => host !== leader)!;
  oddName = odd.name;
  const backups = leader.running!.node.backups!;
  const message = new RegExp(
    `can use the backup target; node ${oddName}: memory: on this node, cairn-backup.json is missing`,
  );
  await assert.rejects(scheduler.run(backups.set(PLAN), LIMIT_MS), { code: 'backup_refused', message });
  assert.equal(await scheduler.run(backups.status(), LIMIT_MS), null);
  cluster.kill(odd, 'exit');
  await scheduler.run(backups.set(PLAN), LIMIT_MS);
  assert.equal((await scheduler.run(backups.status(), LIMIT_MS))?.node, leader.name);
  cluster.stopAll();
});

test('an owner that alone is cut off from the target hands the backup over; the next one keeps it if all are, until it dies', async () => {
  for (const [fault, limitMs] of [
    ['fails', 10_000],
    [{ slowMs: 600_000 }, 50_000],
  ] as const) {
    const files = new Map<string, Uint8Array>();
    let isCutOff: (name: string) => boolean = () => false;
    const [cluster, scheduler] = await start(
      () => files,
      (name) => (isCutOff(name) ? fault : null),
    );
    const owner = leaderOf(cluster)!;
    await scheduler.run(owner.running!.node.backups!.set(PLAN), LIMIT_MS);
    await scheduler.runFor(3000);
    isCutOff = (name) => name === owner.name;
    const answer = await scheduler.run(cluster.client(owner.name).put('key', 'value', null), LIMIT_MS);
    assert.ok(answer.kind === 'written');
    assert.ok(await scheduler.runUntil(() => spansOf(files).at(-1)!.to >= answer.revision, limitMs));
    const backups = owner.running!.node.backups!;
    const heir = (await scheduler.run(backups.status(), LIMIT_MS))?.node;
    assert.deepEqual([backups.job.namedOwner, leaderOf(cluster)], [heir, owner]);
    isCutOff = () => true;
    await scheduler.runFor(45_000);
    assert.equal(backups.job.namedOwner, heir);
    if (fault === 'fails') {
      isCutOff = () => false;
      cluster.kill(
        cluster.hosts.find(({ name }) => name === heir)!,
        'exit',
      );
      assert.ok(await scheduler.runUntil(() => [0, 1, 2].every((partition) => cluster.leaderOf(partition)), LIMIT_MS));
      const last = await scheduler.run(cluster.client(owner.name).put('key', 'last', null), LIMIT_MS);
      assert.ok(last.kind === 'written');
      assert.ok(await scheduler.runUntil(() => spansOf(files).at(-1)!.to >= last.revision, 15_000));
    }
    cluster.stopAll();
  }
});

test('with the usual times, a backup goes on within seconds when its owner dies, and when all nodes restart', async () => {
  const files = new Map<string, Uint8Array>();
  const [cluster, scheduler] = await start(() => files);
  /** Writes through this node, and resolves with the time until the write can be restored. */
  const lagMs = async (name: string): Promise<number> => {
    const sinceMs = scheduler.nowMs;
    assert.ok(await scheduler.runUntil(() => [0, 1, 2].every((partition) => cluster.leaderOf(partition)), LIMIT_MS));
    const answer = await scheduler.run(cluster.client(name).put('key', 'value', null), LIMIT_MS);
    assert.ok(answer.kind === 'written');
    assert.ok(await scheduler.runUntil(() => (spansOf(files).at(-1)?.to ?? 0) >= answer.revision, LIMIT_MS));
    return scheduler.nowMs - sinceMs;
  };
  await scheduler.run(cluster.hosts[0]!.running!.node.backups!.set(PLAN), LIMIT_MS);
  await scheduler.runFor(3000);

  const owner = leaderOf(cluster)!;
  const others = cluster.hosts.filter((host) => host !== owner);
  cluster.kill(owner, 'exit');
  const afterDeathMs = await lagMs(others[0]!.name);
  assert.ok(afterDeathMs < DEFAULT_TUNING.leaseTimeoutMs, `${afterDeathMs} ms`);

  for (const host of others) cluster.kill(host, 'exit');
  await scheduler.run(cluster.startAll(), LIMIT_MS);
  const afterRestartMs = await lagMs(owner.name);
  assert.ok(afterRestartMs < 10_000, `${afterRestartMs} ms`);
  cluster.stopAll();
});

test('a node with a backup starts although the owner of the job is slow to read', async (t) => {
  const files = new Map<string, Uint8Array>();
  const [cluster, scheduler] = await start(() => files);
  const leader = leaderOf(cluster)!;
  await scheduler.run(leader.running!.node.backups!.set(PLAN), LIMIT_MS);
  // By then the log records that the plan is committed, so a start applies it.
  await scheduler.runUntil(() => false, 3000);
  const { clock } = cluster.hosts.find((host) => host !== leader)!.running!.machine;
  const { open } = Settings.prototype;
  let isDelayed = false;
  t.mock.method(Settings.prototype, 'open', async function (this: Settings, ...given: Parameters<typeof open>) {
    if (given[0].name === 'job-owner/backup') {
      await new Promise<void>((resolve) => clock.setTimer(100, resolve));
      isDelayed = true;
    }
    return await open.apply(this, given);
  });
  cluster.kill(leader, 'exit');
  await scheduler.run(cluster.start(leader), LIMIT_MS);
  assert.ok(isDelayed);
  assert.equal(leader.running?.node.backups?.plan?.keep, PLAN.keep);
  cluster.stopAll();
});
