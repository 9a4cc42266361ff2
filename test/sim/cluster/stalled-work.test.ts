import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import type { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { nodesOf, requestSplit, started, untilSplit } from '../../database/splits/splitting.ts';
import { DamagedWorld } from './table-repair/damaged-world.ts';

const SINGLE_NODE = { nodes: 1, replicationFactor: 1, faults: new Set(['node-change'] as const) };

/** The partitions in which the node votes, according to their leaders. */
function partitionsOf(world: StagedCluster, { name }: Host): number[] {
  const led = world.cluster.hosts.flatMap((host) => world.groupsOf(host)).filter(({ isServing }) => isServing);
  const hasVote = led.filter(({ raft: { configuration } }) =>
    configuration.members.some(({ id, nodeId }) => nodeId === name && configuration.isVoter(id)),
  );
  return hasVote.map(({ partition }) => partition).sort((a, b) => a - b);
}

async function join(world: StagedCluster, name: string): Promise<Host> {
  const host = world.cluster.add(name);
  await world.run(world.cluster.start(host));
  return host;
}

async function askToLeave(world: StagedCluster, { name, running }: Host): Promise<void> {
  await world.run(running!.node.membership.request({ kind: 'state', nodeId: name, state: 'leaving' }));
}

test('Rule stalled-work-yields: the intact partitions leave a node whose other partitions are damaged', async () => {
  const world = await new DamagedWorld({ ...SINGLE_NODE, replicationFactor: 3 }).fill();
  const failing = world.host('n1');
  for (const partition of [0, 1]) world.damage(failing, world.keyOf(partition));
  await world.findDamage(failing);
  const fresh = await join(world, 'n2');
  await askToLeave(world, failing);
  await world.until('the intact partition has moved', () => partitionsOf(world, fresh).length > 0, 5000);
  assert.deepEqual(partitionsOf(world, fresh), [2]);
  assert.equal(typeof (await world.run(world.get(fresh, world.keyOf(2)))), 'string');
  world.cluster.stopAll();
});

test('Rule stalled-work-yields: a node that takes no snapshot does not stop the moves to another node', async () => {
  const world = await new DamagedWorld({ ...SINGLE_NODE, groups: 16 }).fill();
  const { host, membership } = world.host('n1').running!.node;
  const send = host.snapshots.send.bind(host.snapshots);
  const refused = new Set<number>();
  host.snapshots.send = (group, member, to) => {
    if (to.nodeId !== 'n2' || group === host.meta) return send(group, member, to);
    refused.add(group.partition);
    group.raft.reportSnapshot(member);
  };
  await join(world, 'n2');
  await world.scheduler.runFor(7000);
  assert.equal(refused.size, 2);
  const fresh = await join(world, 'n3');
  const hasAll = (): boolean => partitionsOf(world, fresh).length > 0 && !membership.moves!.nodes.has('n3');
  await world.until('n3 has all its replicas', hasAll, 20_000);
  world.cluster.stopAll();
});

test('Rule stalled-work-yields: replicas move while their node cannot delete an old replica', async () => {
  const world = await started({ ...SINGLE_NODE, groups: 4 });
  const source = world.host('n1');
  let isDeleting = false;
  source.running!.node.host.changes.forget = () => new Promise(() => (isDeleting = true));
  const fresh = await join(world, 'n2');
  await world.until('the deletion has begun', () => isDeleting);
  await askToLeave(world, source);
  await world.until('all partitions have moved', () => partitionsOf(world, fresh).length === 4, 10_000);
  world.cluster.stopAll();
});

test('Rule stalled-work-yields: a split whose copy hangs lets replicas move, and begins again afterwards', async () => {
  const world = await started({ ...SINGLE_NODE, groups: 4 });
  const { engine, splits } = nodesOf(world)[0]!;
  const copy = engine.splits.copyToChildren.bind(engine.splits);
  let resume = (): void => undefined;
  const hang = new Promise<void>((resolve) => (resume = resolve));
  let copying = { steps: 0 };
  engine.splits.copyToChildren = (...parameters) => {
    const { tables, firstReplicaId } = copy(...parameters);
    copying = tables;
    return { tables, firstReplicaId: hang.then(() => firstReplicaId) };
  };
  await requestSplit(world, 8);
  await world.scheduler.runFor(70_000);
  assert.equal(splits.status.split?.stage, 'copying', 'the split goes on while no replica waits');
  const fresh = await join(world, 'n2');
  // The copy begins again, and then advances without copying more bytes.
  for (const steps of [0, 1]) {
    copying.steps = steps;
    await world.scheduler.runFor(40_000);
    assert.equal(splits.status.split?.stage, 'copying', 'the split goes on while its copy advances');
  }
  await world.until('a replica has moved', () => partitionsOf(world, fresh).length > 0, 30_000);
  resume();
  await untilSplit(world, 8);
  world.cluster.stopAll();
});
