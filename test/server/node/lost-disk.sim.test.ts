import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { put } from '../../../sim/writing.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { at, NodeWorld } from './node-world.ts';

const STEPS = /has lost its disk.*`cairn node remove n1`.*--join n[23]:9091/;

/** n1 has started alone with `options`, the joiners have joined it, and it has lost its disk. */
async function afterLoss(t: TestContext, { options = {}, joiners = ['n2', 'n3'] } = {}): Promise<NodeWorld> {
  const world = new NodeWorld(t);
  await world.write(await world.start('n1', options));
  for (const name of joiners) await world.start(name, { join: [at('n1')] });
  await world.scheduler.runFor(10_000);
  world.loseDisk('n1');
  return world;
}

const ALONE: Record<string, Partial<NodeOptions>> = {
  'no list of nodes': {},
  '--cluster': { cluster: [at('n1')] },
  '--discover': { discover: [at('n1')] },
};

for (const [name, options] of Object.entries(ALONE)) {
  test(`Rule lost-disk-founds-no-cluster: the first node with ${name} does not open`, async (t) => {
    const world = await afterLoss(t, { options });
    await assert.rejects(world.start('n1', options), { code: 'configuration', message: STEPS });
  });

  test(`a late call stops the first node with ${name}, although a client has written at once`, async (t) => {
    const world = await afterLoss(t, { options });
    world.cutOffFirst();
    await world.write(await world.start('n1', options));
    world.network.heal();
    await world.until(() => world.stops.length > 0);
    assert.match(world.stops[0]!, STEPS);
    assert.match(world.stops[0]!, /save the writes that only this node has acknowledged, empty \/data/);
    await assert.rejects(world.start('n1', { join: [at('n2')] }), { message: world.stops[0]! });
  });
}

test('a late call stops the node and names the steps, even if its disk is full', async (t) => {
  const world = await afterLoss(t);
  world.cutOffFirst();
  await world.start('n1');
  world.machines.get('n1')!.disk.capacityBytes = 0;
  world.network.heal();
  await world.until(() => world.stops.length > 0);
  assert.match(world.stops[0]!, STEPS);
  assert.ok(world.loggedErrors.some((text) => text.startsWith('cannot store the note')));
});

test('a single peer that has called in vain for an hour is heard before the node opens', async (t) => {
  const world = await afterLoss(t, { joiners: ['n2'] });
  await world.scheduler.runFor(3_600_000);
  for (let i = 0; i < 50; i++) {
    await assert.rejects(world.start('n1'), STEPS);
    world.loseDisk('n1');
    // The peer gives up the connection that the loss has cut, and the next start meets another phase of its backoff.
    await world.scheduler.runFor(world.prng.between(5000, 10_000));
  }
});

test('the node stays stopped after its removal, and then joins with the same directory', async (t) => {
  const world = await afterLoss(t);
  await assert.rejects(world.start('n1'), STEPS);
  await world.removeFirst();
  await assert.rejects(world.start('n1'), STEPS);
  await world.start('n1', { join: [at('n2')] });
  const { identity } = await world.start('n1');
  assert.equal(identity.clusterId, world.nodes.get('n2')!.identity.clusterId);
});

test('a call stops a new cluster of any age that has had no write', async (t) => {
  const world = await afterLoss(t);
  world.cutOffFirst();
  await world.start('n1');
  await world.scheduler.runFor(60_000);
  world.network.heal();
  await world.until(() => world.stops.length > 0);
  assert.doesNotMatch(world.stops[0]!, /save the writes/);
});

const USES: Record<string, (world: NodeWorld, node: Node) => Promise<unknown>> = {
  'has had a write': (world, node) => world.write(node).then(() => world.scheduler.runFor(10_000)),
  'has only a schema': (world, { schemas }) =>
    world.scheduler
      .run(schemas.set({ prefix: 'k', mode: 'enforce', schema: 'true' }))
      .then(() => world.scheduler.runFor(10_000)),
  'has restarted': (world) => world.start('n1'),
  'has grown': (world) => world.start('n4', { join: [at('n1')] }),
};

for (const [name, use] of Object.entries(USES)) {
  test(`Rule lost-disk-founds-no-cluster: a cluster that ${name} only logs a stray call`, async (t) => {
    const world = await afterLoss(t);
    world.cutOffFirst();
    await use(world, await world.start('n1'));
    world.network.heal();
    await world.scheduler.runFor(30_000);
    assert.deepEqual(world.stops, []);
    assert.equal(world.loggedErrors.length, 1);
    assert.match(world.loggedErrors[0]!, /of another cluster calls this node as its member "n1"/);
    await world.write(world.nodes.get('n1')!);
  });
}

test('a node with another name starts a new cluster at the old address', async (t) => {
  const world = await afterLoss(t);
  const node = await world.start('n1', { nodeId: 'other' });
  await world.scheduler.runFor(30_000);
  assert.deepEqual([...world.stops, ...world.loggedErrors], []);
  await world.write(node);
});

test('a new cluster starts on purpose when the old nodes are stopped and the note is deleted', async (t) => {
  const world = await afterLoss(t);
  await assert.rejects(world.start('n1'), /delete \/data\/lost-disk\.txt/);
  for (const name of ['n2', 'n3']) world.kill(name);
  world.machines.get('n1')!.disk.blocking.remove('/data/lost-disk.txt');
  await world.write(await world.start('n1'));
});

test('a lost founder of a cluster of two is not ready', async (t) => {
  const world = new NodeWorld(t);
  const options = { cluster: [at('n1'), at('n2')] };
  for (const name of ['n1', 'n2']) await world.start(name, options);
  await world.write(world.nodes.get('n1')!);
  for (const name of ['n1', 'n2']) {
    const machine = world.machines.get(name)!;
    world.loseDisk(name);
    const { service } = await world.start(name, options);
    await world.scheduler.runFor(30_000);
    assert.equal(service.readiness().ready, false);
    assert.notEqual((await world.run(put(service, 'key', '2'))).code, 'ok');
    world.kill(name);
    world.machines.set(name, machine);
    await world.start(name, options);
  }
});
