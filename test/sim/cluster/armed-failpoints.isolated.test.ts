import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { DETOURS, FAILPOINTS, watchFailpoints } from '../../../src/base/failpoints.ts';
import { Prng } from '../../../sim/prng.ts';
import { FailpointInjector, drawArmedFailpoints } from '../../../sim/cluster/armed-failpoints.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { FAILPOINT_FAULTS } from '../../../sim/cluster/failpoint-faults.ts';

afterEach(() => watchFailpoints(null));

test('every failpoint is armed in some runs, and some runs have none', () => {
  const seeds = Array.from({ length: 200 }, (_, seed) => drawArmedFailpoints(new Prng(seed), 7, 8000));
  const names = new Set(seeds.flatMap((plan) => plan.map(({ fault }) => fault)));
  assert.deepEqual([...names].sort(), [...Object.keys(FAILPOINTS), ...Object.keys(DETOURS)].sort());
  assert.ok(seeds.some(({ length }) => length === 0));
  for (const plan of seeds) plan.forEach(({ number }, i) => assert.equal(number, 7 + i));
});

test('the simulator knows which node has reached a failpoint', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 4 });
  const { cluster, scheduler } = world;
  const elected: string[] = [];
  watchFailpoints({
    passed: (name) => {
      if (name !== 'raft-leader-elected') return;
      const host = cluster.hosts.find(({ machine }) => machine.events === scheduler.process)!;
      elected.push(host.name);
    },
    takes: () => false,
  });
  const told: string[] = [];
  cluster.probe = (node) => void told.push(node);
  await world.start();
  assert.ok(told.length >= 4);
  assert.deepEqual(elected, told);
  cluster.stopAll();
});

for (const fault of FAILPOINT_FAULTS) {
  test(`${fault.name}: the fault hits a leader at a failpoint, and is undone completely`, async () => {
    for (const hasMessageFaults of [false, true]) {
      const world = new StagedCluster(2, { nodes: 3, groups: 1, hasMessageFaults });
      await world.start();
      const { cluster, scheduler } = world;
      const leader = cluster.leaderOf(0)!;
      const prng = new Prng(3);
      let undone: Promise<void> | null = null;
      watchFailpoints({
        passed: (name) => {
          if (name !== 'raft-committed' || undone !== null) return;
          undone = fault({ cluster, scheduler }, leader, prng, 1000);
        },
        takes: () => false,
      });
      void world.put(leader, 'key', 'value');
      await world.until('the fault is injected', () => undone !== null);
      await world.run(undone!);
      assert.ok(!leader.isDown && !leader.machine.events.isPaused);
      await world.until('somebody leads', () => cluster.isWhole, 5000);
      // A transfer of leadership may still be in progress.
      await scheduler.runFor(500);
      for (const host of cluster.hosts) assert.equal(await world.run(world.get(host, 'key')), 'value', host.name);
      cluster.stopAll();
    }
  });
}

test('a process that ends in the middle of an event sends nothing after the failpoint', async () => {
  for (const hasMessageFaults of [false, true]) {
    const world = new StagedCluster(2, { nodes: 3, groups: 1, hasMessageFaults });
    await world.start();
    const { cluster, scheduler } = world;
    const leader = cluster.leaderOf(0)!;
    const followers = cluster.hosts.filter((host) => host !== leader);
    watchFailpoints({
      // Acknowledgements leave at the end of the same loop turn.
      passed: (name) => {
        const host = followers.find(({ machine }) => machine.events === scheduler.process);
        if (name === 'raft-acknowledged' && host !== undefined) cluster.kill(host, 'exit');
      },
      takes: () => false,
    });
    void world.put(leader, 'key', 'value');
    await world.until('both followers are dead', () => followers.every(({ isDown }) => isDown));
    await scheduler.runFor(20);
    const { commitIndex, lastIndex } = world.group(leader, 0).raft;
    assert.ok(commitIndex < lastIndex, String(hasMessageFaults));
    cluster.stopAll();
  }
});

test('an armed failpoint injects faults repeatedly, until its time is over', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  const { cluster, scheduler } = world;
  await world.start();
  const reached = new Reached();
  const injector = new FailpointInjector(cluster, scheduler, reached);
  watchFailpoints(injector);
  const fault = 'cluster-tick-set';
  await world.run(injector.run([{ number: 1, atMs: 0, fault, durationMs: 3000, dice: 1 }]));
  const injected = reached.get(`fault at ${fault}`);
  assert.ok(injected > 1, `${injected} times`);
  assert.ok(reached.get(`failpoint ${fault}`) > injected);
  await scheduler.runFor(3000);
  assert.equal(reached.get(`fault at ${fault}`), injected);
  assert.ok(cluster.isWhole);
  cluster.stopAll();
});
