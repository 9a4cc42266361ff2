import assert from 'node:assert/strict';
import { afterEach, test, type TestContext } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import {
  BATCH_WINDOW_MS,
  MAX_BATCH_WINDOW_MS,
  READERS_STAY_MS,
} from '../../../src/replication/groups/host/batch-windows.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { StagedWatch } from './staged-watch.ts';
import { DeferredEntries } from '../../../sim/cluster/standing/deferred-entries.ts';
import { Health } from '../../../sim/cluster/standing/health.ts';

/** The longest write in fine weather: two messages and two log writes, one behind the other. */
const WRITE_MS = 10;

afterEach(() => plantMutations([]));

/** Three nodes with one partition, whose clients write through its leader. */
class WrittenCluster extends StagedCluster {
  static async open(t: TestContext): Promise<WrittenCluster> {
    const world = new WrittenCluster(1, { nodes: 3, groups: 1 });
    t.after(() => world.cluster.stopAll());
    await world.start();
    // By then the partition has its preferred leader, and the followers' checks of their lag no longer count as reads.
    await world.scheduler.runFor(1000 + READERS_STAY_MS);
    return world;
  }

  get leader(): Host {
    return this.cluster.leaderOf(0)!;
  }

  get followers(): Host[] {
    return this.cluster.hosts.filter((host) => host !== this.leader);
  }

  /** The follower for which entries are deferred now. */
  get spare(): Host | undefined {
    const member = this.group(this.leader, 0).raft.progress.find(({ deferredEntries }) => deferredEntries > 0);
    return member && this.host(member.nodeId);
  }

  /** Begins a write in each millisecond. Says how long each took, and whether any was deferred. */
  async write(count: number): Promise<{ readonly tookMs: number[]; readonly wasDeferred: boolean }> {
    const { scheduler, leader } = this;
    const writes: Promise<number>[] = [];
    let wasDeferred = false;
    for (let i = 0; i < count; i++) {
      const beganMs = scheduler.nowMs;
      const answered = this.put(leader, `k${i % 10}`, 'v').then((code) => {
        assert.equal(code, 'ok');
        return scheduler.nowMs - beganMs;
      });
      writes.push(answered);
      await scheduler.runFor(1);
      wasDeferred ||= this.group(leader, 0).raft.hasDeferred;
    }
    return { tookMs: await this.run(Promise.all(writes)), wasDeferred };
  }

  /** Stops writing in a moment in which entries are deferred. */
  async leaveDeferred(): Promise<Host> {
    for (let i = 0; i < 100 && this.spare === undefined; i++) {
      void this.put(this.leader, 'k', 'v');
      await this.scheduler.runFor(1);
    }
    return this.spare ?? assert.fail('expected deferred entries');
  }
}

test('of two followers, one gets frequent writes in batches', async (t) => {
  const world = await WrittenCluster.open(t);
  const records = (hosts: readonly Host[]): number =>
    hosts.reduce((sum, { running }) => sum + running!.node.log.statistics.records, 0);
  const before = records(world.followers);
  await world.write(200);
  const written = records(world.followers) - before;
  assert.ok(written < 1.3 * 200, `the followers wrote ${written} log records for 200 writes`);
});

test('a write after a pause goes to both followers at once', async (t) => {
  const world = await WrittenCluster.open(t);
  await world.write(30);
  await world.scheduler.runFor(5 * BATCH_WINDOW_MS);
  void world.put(world.leader, 'k', 'v');
  await world.scheduler.runFor(1);
  assert.equal(world.spare, undefined);
});

test('Rule deferred-messages-follow: all replicas apply the last write soon', async (t) => {
  const world = await WrittenCluster.open(t);
  await world.leaveDeferred();
  const { lastIndex } = world.group(world.leader, 0).raft;
  const hasAll = (host: Host): boolean => world.group(host, 0).appliedIndex >= lastIndex;
  await world.until('all have applied it', () => world.followers.every(hasAll), 2 * BATCH_WINDOW_MS + WRITE_MS);
});

test('Rule deferred-messages-follow: the checker finds entries that stay deferred', async (t) => {
  const world = await WrittenCluster.open(t);
  const { cluster, scheduler } = world;
  const health = new Health(cluster, () => scheduler.nowMs);
  const checker = new DeferredEntries(cluster, health, () => scheduler.nowMs);
  const verdict = async (): Promise<string | null> => {
    await world.write(50);
    health.look();
    checker.look();
    await scheduler.runFor(600);
    return checker.look();
  };
  assert.equal(await verdict(), null);
  plantMutations(['cluster-window-never-ends']);
  assert.match((await verdict()) ?? '', /has deferred entry/);
});

test('when the faster follower stops, writes wait for one batch and then go to the other at once', async (t) => {
  const world = await WrittenCluster.open(t);
  const spare = await world.leaveDeferred();
  world.followers.find((host) => host !== spare)!.machine.events.pause();
  const { tookMs } = await world.write(80);
  assert.ok(Math.max(...tookMs) <= BATCH_WINDOW_MS + WRITE_MS, `${tookMs.join(' ')}`);
  assert.ok(Math.max(...tookMs.slice(3 * BATCH_WINDOW_MS)) <= WRITE_MS, `${tookMs.join(' ')}`);
});

test('Rule deferred-messages-follow: steady writes extend a window, up to its limit', async (t) => {
  const world = await WrittenCluster.open(t);
  const lags = world.followers.map(() => 0);
  for (let i = 0; i < 20 * MAX_BATCH_WINDOW_MS; i++) {
    void world.put(world.leader, 'k', 'v');
    await world.scheduler.runFor(1);
    const { appliedIndex } = world.group(world.leader, 0);
    for (const [n, host] of world.followers.entries()) {
      lags[n] = Math.max(lags[n]!, appliedIndex - world.group(host, 0).appliedIndex);
    }
  }
  // Each millisecond adds one entry.
  for (const lag of lags) assert.ok(lag > 2 * BATCH_WINDOW_MS && lag <= MAX_BATCH_WINDOW_MS + WRITE_MS, `${lag}`);
});

test('a follower that stops during an extended window delays writes by one short window at most', async (t) => {
  const world = await WrittenCluster.open(t);
  const { raft } = world.group(world.leader, 0);
  for (let i = 0; !raft.progress.some(({ deferredEntries }) => deferredEntries > BATCH_WINDOW_MS + 2); i++) {
    assert.ok(i < 200, 'expected an extended window');
    void world.put(world.leader, 'k', 'v');
    await world.scheduler.runFor(1);
  }
  world.followers.find((host) => host !== world.spare)!.machine.events.pause();
  const { tookMs } = await world.write(MAX_BATCH_WINDOW_MS);
  assert.ok(Math.max(...tookMs) <= BATCH_WINDOW_MS + WRITE_MS, `${tookMs.join(' ')}`);
});

const READERS: Record<string, (world: WrittenCluster, host: Host) => Promise<unknown>> = {
  get: (world, host) => world.get(host, 'k'),
  watch: async (_, host) => (await StagedWatch.open(host)).close(),
};

for (const [name, read] of Object.entries(READERS)) {
  test(`Rule deferred-messages-follow: nothing is deferred for a while after a ${name} on a follower`, async (t) => {
    const world = await WrittenCluster.open(t);
    const defersAfterRead = async (): Promise<boolean> => {
      await world.run(read(world, await world.leaveDeferred()));
      return (await world.write(30)).wasDeferred;
    };
    assert.equal(await defersAfterRead(), false);
    await world.scheduler.runFor(READERS_STAY_MS + 500);
    plantMutations(['cluster-readers-wait-for-batches']);
    assert.equal(await defersAfterRead(), true);
  });
}
