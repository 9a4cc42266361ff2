import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Scheduler } from '../../../sim/ports/scheduler.js';
import { SimNetwork } from '../../../sim/ports/sim-network.js';
import { Prng } from '../../../sim/prng.js';
import { SimMachine } from '../../../sim/sim-machine.js';
import { put } from '../../../sim/writing.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { makeDirectoryDurablySync } from '../../../src/ports/file-io.js';
import type { NodeOptions } from '../../../src/server/node/node-options.js';
import { openNode, type Node } from '../../../src/server/node/node.js';
import { aloneOn } from './alone.js';

const STEPS = /has lost its disk.*`cairn node remove n1`.*--join n[23]:9091/;
const LIMIT_MS = 120_000;
const at = (host: string) => ({ nodeId: host, host, port: 9091 });

/** Nodes whose machines can be replaced. Two clusters may exist, which the checkers of `SimCluster` do not allow. */
class World {
  readonly prng: Prng;
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly nodes = new Map<string, Node>();
  readonly machines = new Map<string, SimMachine>();
  readonly loggedErrors: string[] = [];
  /** The errors that have ended a running node. */
  readonly stops: string[] = [];

  constructor(t: TestContext) {
    this.prng = new Prng(1);
    this.scheduler = new Scheduler(this.prng);
    this.network = new SimNetwork({ scheduler: this.scheduler, prng: this.prng });
    t.after(() => this.machines.forEach((machine) => machine.powerOff()));
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.run(promise, LIMIT_MS);
  }

  async until(isSo: () => boolean): Promise<void> {
    assert.ok(await this.scheduler.runUntil(isSo, LIMIT_MS));
  }

  async start(nodeId: string, options: Partial<NodeOptions> = {}): Promise<Node> {
    const machine =
      this.machines.get(nodeId)?.next(this.prng, 'exit') ?? SimMachine.inWorld(this.scheduler, this.prng.fork());
    this.machines.set(nodeId, machine);
    this.network.crashHost(nodeId);
    this.network.startHost(nodeId);
    makeDirectoryDurablySync(machine.disk.blocking, '/data');
    const opening = openNode({
      ...aloneOn(machine),
      nodeId,
      host: nodeId,
      network: this.network.host(nodeId),
      logger: { ...SILENT_LOGGER, error: (_, text) => void this.loggedErrors.push(text) },
      onFatal: ({ message }) => {
        this.stops.push(message);
        this.kill(nodeId);
      },
      onRemoved: () => this.kill(nodeId),
      tuning: { ringBytes: 64 * 1024 },
      ...options,
    });
    const node = await this.run(opening);
    void node.membership.start();
    this.nodes.set(nodeId, node);
    return node;
  }

  kill(nodeId: string): void {
    this.machines.get(nodeId)!.powerOff();
    this.network.crashHost(nodeId, 'hang');
  }

  loseDisk(nodeId: string): void {
    this.kill(nodeId);
    this.machines.delete(nodeId);
  }

  async write(node: Node): Promise<void> {
    assert.equal((await this.run(put(node.service, 'key', '1'))).code, 'ok');
  }

  cutOffFirst(): void {
    this.network.split(['n1'], ['n2', 'n3']);
  }

  async removeFirst(): Promise<void> {
    const { membership, host } = this.nodes.get('n2')!;
    await this.run(membership.request({ kind: 'state', nodeId: 'n1', state: 'leaving' }));
    await this.until(() => membership.map!.nodes.length === 2 && host.meta.raft.configuration.members.length === 2);
  }
}

/** n1 has started alone with `options`, the joiners have joined it, and it has lost its disk. */
async function afterLoss(t: TestContext, { options = {}, joiners = ['n2', 'n3'] } = {}): Promise<World> {
  const world = new World(t);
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

const USES: Record<string, (world: World, node: Node) => Promise<unknown>> = {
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
  const world = new World(t);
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
