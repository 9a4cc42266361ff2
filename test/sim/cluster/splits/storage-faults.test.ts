import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FlippedRecord } from '../../../../sim/cluster/flipped-record.ts';
import type { Host } from '../../../../sim/cluster/host.ts';
import { Prng } from '../../../../sim/prng.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { nodesOf, requestSplit, untilSplit } from '../../../database/splits/splitting.ts';
import { DamagedWorld } from '../table-repair/damaged-world.ts';

/** Begins a split, and keeps it from switching. Resolves when all copies are ready, with the call that lets it go on. */
async function copied(world: DamagedWorld): Promise<() => void> {
  let isHeld = true;
  const ready = new Set<unknown>();
  for (const { participant } of nodesOf(world).map(({ splits }) => splits)) {
    const handle = participant.handle.bind(participant);
    participant.handle = async (request) => {
      if (isHeld && request.kind === 'flush') throw new CairnError('split_refused', 'the test is not ready');
      const response = await handle(request);
      if (response.report?.state === 'ready') ready.add(participant);
      return response;
    };
  }
  await requestSplit(world, 8);
  await world.until('all copies are ready', () => ready.size === 3);
  return () => (isHeld = false);
}

function childrenOf({ running }: Host): number[] {
  return running!.node.engine.splits.unusedReplicas();
}

test('Rule children-equal-their-parent: a node whose copy is damaged copies again', async () => {
  const world = await new DamagedWorld({ groups: 4 }).fill();
  const host = world.host('n2');
  const parentTables = new Set(world.tablesOf(host));
  const goOn = await copied(world);
  const [damagedChild] = childrenOf(host);
  for (const path of world.tablesOf(host)) if (!parentTables.has(path)) host.machine.disk.flipBit(path, 100, 0);
  await world.findDamage(host);
  goOn();
  await untilSplit(world, 8);
  assert.notEqual(world.group(host, 0).replicaId, damagedChild);
  await world.finish();
});

test('a damaged log does not hold up the split of a partition that the node has no replica of', async () => {
  const world = await new DamagedWorld({ nodes: 4, groups: 4, replicationFactor: 3 }).fill();
  const lackedBy = (each: Host): number => world.groupsOf(each).findIndex(({ isPresent }) => !isPresent);
  const host = world.cluster.hosts.find((each) => lackedBy(each) >= 0)!;
  const partition = lackedBy(host);
  world.cluster.kill(host, 'power-loss');
  assert.ok(FlippedRecord.inNeighbours(host.machine.disk, new Prng(2)) !== null);
  await world.run(world.cluster.start(host));
  assert.ok(world.group(host, partition).raft.repairing);
  await requestSplit(world, 8);
  await untilSplit(world, 8);
  await world.finish();
});

test('a node whose disk fills drops its copy, and the split ends when there is room again', async () => {
  const world = await new DamagedWorld({ groups: 4 }).fill();
  const host = world.host('n2');
  const goOn = await copied(world);
  const { proposing } = host.running!.node.host;
  Object.defineProperty(proposing, 'isUnable', { value: true, configurable: true });
  await world.until('the children are dropped', () => childrenOf(host).length === 0);
  await world.until('the split says why it waits', () =>
    /the disk is full/.test(host.running!.node.splits.status.split?.problem ?? ''),
  );
  Reflect.deleteProperty(proposing, 'isUnable');
  goOn();
  await untilSplit(world, 8);
  await world.finish();
});

test('a copy that finds no space inside a slice leaves no file, and the split ends when there is room again', async () => {
  for (const operation of ['write', 'sync'] as const) {
    const world = await new DamagedWorld({ groups: 4 }).fill();
    const host = world.host('n2');
    const { disk } = host.machine;
    disk.inject({ operation, code: 'ENOSPC', path: /\.sst$/, nth: 3, times: Infinity });
    await requestSplit(world, 8);
    await world.until('the split says why it waits', () =>
      /the copy has failed: .*ENOSPC/.test(host.running!.node.splits.status.split?.problem ?? ''),
    );
    const { levels } = host.running!.node.engine.stats();
    const liveCount = levels.reduce((sum, { files }) => sum + files, 0);
    assert.deepEqual([world.tablesOf(host).length, childrenOf(host)], [liveCount, []]);
    disk.heal();
    await untilSplit(world, 8);
    await world.finish();
  }
});
