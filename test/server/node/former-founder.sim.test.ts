import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { isMutation, type SimDisk } from '../../../sim/ports/sim-disk.ts';
import { nodeOf } from '../../../src/replication/cluster/members/cluster-map.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { at, NodeWorld } from './node-world.ts';

const FOUNDERS = ['n1', 'n2', 'n3'].map(at);

/** n1 was removed, and has then started once with an empty directory and its old `--cluster`. */
async function withFormerFounder(t: TestContext): Promise<NodeWorld> {
  const world = new NodeWorld(t);
  for (const { nodeId } of FOUNDERS) await world.start(nodeId, { cluster: FOUNDERS });
  await world.until(() => world.nodes.get('n2')!.membership.map !== null);
  await world.removeFirst();
  world.loseDisk('n1');
  await world.start('n1', { cluster: FOUNDERS });
  return world;
}

/** Opens n1 with `--join`, and reopens it on request, as `ReopeningNode` does. */
async function join(world: NodeWorld): Promise<Node> {
  let reopenings = 0;
  const node = await world.open('n1', { join: [at('n2')], onReopen: () => void reopenings++ });
  if (reopenings === 0) return node;
  await node.close();
  return world.open('n1', { join: [at('n2')] });
}

/** Kills n1 during the `step`th change of its disk, and names that change. Returns null if the join ends earlier. */
async function interruptJoin(world: NodeWorld, disk: SimDisk, step: number): Promise<string | null> {
  let changes = 0;
  const killed = new Promise<string>((resolve) => {
    disk.onOperation = (operation, path) => {
      if (!isMutation(operation) || ++changes < step) return;
      resolve(`${operation} ${path}`);
      world.kill('n1');
    };
  });
  return world.run(Promise.race([killed, join(world).then(() => null)]));
}

async function startAsMember(world: NodeWorld): Promise<Node> {
  const node = await world.run(join(world));
  const { map } = world.nodes.get('n2')!.membership;
  assert.equal(nodeOf(map!, 'n1')?.incarnation, node.identity.incarnation);
  assert.deepEqual(node.identity.members, []);
  assert.ok(!node.host.allGroups.some(({ isPresent }) => isPresent), 'no replica of the founder remains');
  return node;
}

for (const end of ['exit', 'power-loss'] as const) {
  test(`a former founder starts as the joined member, at whichever step its reset ends (${end})`, async (t) => {
    const world = await withFormerFounder(t);
    const founderDisk = world.machines.get('n1')!.disk.crash(world.prng);
    const changes: (string | null)[] = [];
    let node: Node;
    // All steps can share one cluster, because n1 is killed before it receives a replica.
    do {
      const { disk } = world.boot('n1', founderDisk.crashImage(world.prng));
      changes.push(await interruptJoin(world, disk, changes.length + 1));
      world.boot('n1', end);
      node = await startAsMember(world).catch((cause: unknown) => {
        throw new Error(`the start fails after step ${changes.length}: ${changes.at(-1) ?? 'the end'}`, { cause });
      });
    } while (changes.at(-1) !== null);
    assert.ok(changes.includes('remove /data/CURRENT'), 'the steps include the reset of the storage');
    void node.membership.start();
    await world.until(() => node.host.allGroups.every(({ isPresent }) => isPresent) && node.service.readiness().ready);
    await world.write(node);
  });
}
