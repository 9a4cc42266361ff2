import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import type { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { nodesOf, requestSplit, split, started, untilSplit } from './splitting.ts';

const KEYS = Array.from({ length: 200 }, (_, i) => `key:${i}`);

async function fill(world: StagedCluster, value: string): Promise<void> {
  const host = world.cluster.hosts[0]!;
  const codes = await world.run(Promise.all(KEYS.map((key) => world.put(host, key, `${key} ${value}`))));
  assert.deepEqual(new Set(codes), new Set(['ok']));
}

function valuesAt(world: StagedCluster, hostNumber: number): Promise<unknown[]> {
  return world.run(Promise.all(KEYS.map((key) => world.get(world.cluster.hosts[hostNumber]!, key))));
}

for (const [nodes, from, to] of [
  [1, 1, 4],
  [3, 1, 32],
  [5, 2, 8],
] as const) {
  test(`Rule children-equal-their-parent: ${nodes} nodes keep all writes beside a split from ${from} to ${to}`, async () => {
    const world = await started({ nodes, groups: from });
    await fill(world, 'old');
    await requestSplit(world, to);
    const expected = new Map(KEYS.map((key) => [key, `${key} old`]));
    const host = world.cluster.hosts[0]!;
    const splitting = untilSplit(world, to);
    const writeUntilSealed = async (): Promise<void> => {
      for (let i = 0; host.running?.node.splits.status.split?.stage !== 'switching'; i++) {
        const key = KEYS[i % KEYS.length]!;
        // A write that meets the seal is not executed, and its simulated node closes without a response.
        const code = await Promise.race([world.put(host, key, `${key} ${i}`), splitting]);
        if (code === undefined) return;
        assert.equal(code, 'ok');
        expected.set(key, `${key} ${i}`);
      }
    };
    await Promise.all([writeUntilSealed(), splitting]);
    assert.deepEqual(await valuesAt(world, nodes - 1), [...expected.values()]);
    await fill(world, 'new');
    assert.deepEqual(
      await valuesAt(world, 0),
      KEYS.map((key) => `${key} new`),
    );
    world.cluster.stopAll();
  });
}

test('Rule children-keep-their-voters: the children of two splits start on the nodes of their parent', async () => {
  const world = await started({ nodes: 3, groups: 1 });
  await split(world, 2);
  await split(world, 8);
  for (const { host, identity } of nodesOf(world)) {
    assert.deepEqual([identity.partitions, identity.foundingPartitions, identity.split], [8, 1, undefined]);
    for (const { raft } of host.groups) assert.equal(raft.configuration.voters.length, 3);
  }
  world.cluster.stopAll();
});

/** Cuts the second node off as soon as it has prepared, so that it does not see the commit. */
async function preparedAndCutOff(world: StagedCluster): Promise<Host> {
  const host = world.cluster.hosts.find((each) => each !== world.metaLeader())!;
  const { participant } = host.running!.node.splits;
  const handle = participant.handle.bind(participant);
  let isPrepared = false;
  participant.handle = async (request) => {
    const response = await handle(request);
    isPrepared ||= request.kind === 'prepare';
    return response;
  };
  await requestSplit(world, 4);
  await world.until('the node is prepared', () => isPrepared);
  world.cluster.network.cut(world.metaLeader()!.name, host.name);
  await world.until('a node has switched', () => nodesOf(world).some(({ identity }) => identity.partitions === 4));
  return host;
}

test('Rules all-prepare-before-commit and one-count-for-a-node: a node that missed the commit switches after a crash', async () => {
  const world = await started({ nodes: 3, groups: 1 });
  await fill(world, 'old');
  const host = await preparedAndCutOff(world);
  assert.equal(host.running!.node.identity.partitions, 1);
  world.cluster.kill(host, 'power-loss');
  await world.run(world.cluster.start(host));
  await untilSplit(world, 4);
  const { engine, host: groups } = host.running!.node;
  assert.ok(groups.groups.every(({ replicaId }) => engine.splits.replicaBytes(replicaId) > 0));
  world.cluster.stopAll();
});

test('Rule nothing-follows-a-seal: writes wait while a node does not prepare, and resume after the abort', async () => {
  const world = await started({ nodes: 3, groups: 1 });
  const leader = world.metaLeader()!;
  const { participant } = world.cluster.hosts.find((each) => each !== leader)!.running!.node.splits;
  const handle = participant.handle.bind(participant);
  let isAsked = false;
  participant.handle = (request) => {
    isAsked ||= request.kind === 'prepare';
    return request.kind === 'prepare' ? new Promise(() => {}) : handle(request);
  };
  await requestSplit(world, 2);
  await world.until('the partition is sealed', () => isAsked);
  assert.equal(await world.run(world.put(leader, 'a', 'sealed')), 'unavailable');
  assert.equal(await world.run(world.get(leader, 'a')), null);
  assert.equal(await world.run(world.put(leader, 'a', 'aborted')), 'ok');
  assert.match(leader.running!.node.splits.status.split!.problem!, /does not respond in time/);
  participant.handle = handle;
  await untilSplit(world, 2);
  assert.equal(await world.run(world.get(leader, 'a')), 'aborted');
  world.cluster.stopAll();
});
