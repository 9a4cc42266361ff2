// Rule readers-notice-a-rewind, for mirrors and for the watches of clients.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { BinaryClient } from '../../../../src/client/client.ts';
import type { HistoryGoneError } from '../../../../src/client/errors.ts';
import type { ClientOptions } from '../../../../src/client/options.ts';
import { MAX_TIMELINES, Timelines } from '../../../../src/replication/cluster/timelines.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { StagedWatch } from '../staged-watch.ts';
import { MirrorWorld, staged } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { PAIR, thirdSite } from './promotion-stories.ts';
import { Site } from '../../../../sim/cluster/mirrors/site.ts';

let programs = 0;

/** Copies the directories of the source, and returns the function that puts them back. */
async function copySource(world: MirrorWorld, how: 'stopped' | 'running'): Promise<() => Promise<void>> {
  const { source } = world;
  if (how === 'stopped') source.kill('exit');
  const putBack = source.copyDirectories(world.prng);
  if (how === 'stopped') await world.restart(source);
  return () => {
    source.kill('exit');
    world.rewinding();
    putBack();
    return world.restart(source);
  };
}

function clientOf(world: MirrorWorld, sites: readonly Site[], options: Partial<ClientOptions> = {}): BinaryClient {
  const endpoints = sites.flatMap((site) => site.endpoints.map(({ host, port }) => `${host}:${port}`));
  const machine = SimMachine.inWorld(world.scheduler, world.prng.fork());
  const network = world.a.cluster.network.attach(`program${++programs}`, machine);
  return new BinaryClient({ endpoints, ...options }, { network, clock: machine.clock, random: machine.random });
}

async function watchWith(world: MirrorWorld, client: BinaryClient) {
  const seen = { keys: [] as string[], isLive: false, error: null as HistoryGoneError | null };
  const read = async (): Promise<void> => {
    for await (const { type, key } of client.watch({ prefix: 'a/', progress: true })) {
      if (type === 'progress') seen.isLive = true;
      else seen.keys.push(key);
    }
  };
  read().catch((error: HistoryGoneError) => (seen.error = error));
  await world.until('the watch has begun', () => seen.isLive);
  return seen;
}

async function otherCluster(world: MirrorWorld): Promise<Site> {
  const { a, scheduler, reached, swarm, prng } = world;
  const shared = { scheduler, reached, swarm, skewMs: 0, tuning: undefined, network: a.cluster.network };
  const other = new Site({ ...shared, name: 'c', prng: prng.fork() });
  await world.run(other.start());
  return other;
}

for (const sourceNodes of [1, 3]) {
  for (const how of ['stopped', 'running'] as const) {
    test(`a standby and a watch notice that ${sourceNodes} nodes are back at a ${how} copy, after new writes`, () =>
      staged({ kind: 'standby', sourceNodes }, async (world) => {
        const watch = await watchWith(world, clientOf(world, [world.a]));
        await world.put('a/kept', 1);
        const putBack = await copySource(world, how);
        await world.remove('a/kept');
        await world.catchUp();
        await world.until('the watch has the deletion', () => watch.keys.length === 2);
        if (sourceNodes > 1) await world.pass(3500);
        world.cutLink();
        await putBack();
        await world.pass(10_000);
        await world.put('a/new', 1);
        await world.restart(world.a);
        world.healLink();
        await world.until('both have noticed', () => world.b.hasDiverged && watch.error !== null);
        assert.match(world.b.status().error!, /put back to an older copy/);
        assert.deepEqual([watch.error!.code, watch.error!.extra['rewound']], ['history_gone', true]);
        assert.deepEqual(watch.keys, ['a/kept', 'a/kept']);
        await assert.rejects(world.promote(), { code: 'mirror_refused', message: /older copy/ });
      }));
  }

  test(`a mirror and a watch go on after ${sourceNodes} nodes have lost power behind an expiry`, () =>
    staged({ sourceNodes }, async (world) => {
      const watch = await watchWith(world, clientOf(world, [world.a]));
      await world.put('a/brief', 1, { ttlSeconds: 1 });
      await world.pass(5000);
      await world.restart(world.a, 'power-loss');
      await world.put('a/new', 1);
      await world.until('the watch goes on', () => watch.keys.length === 3);
    }));
}

test('a mirror notices a lost deletion that it knows only from its first copy', () =>
  staged(
    {},
    async (world) => {
      await world.run(world.a.node.mirror.source.history());
      await world.put('a/kept', 1);
      const putBack = await copySource(world, 'running');
      await world.remove('a/kept');
      await world.startMirror();
      await putBack();
      await world.until('the edge has diverged', () => world.b.hasDiverged);
    },
    { startsMirror: false },
  ));

test('a mirror that has nothing from behind the copy goes on', () =>
  staged({}, async (world) => {
    world.cutLink();
    const putBack = await copySource(world, 'stopped');
    await world.put('a/lost', 1);
    await putBack();
    world.healLink();
    await world.catchUp();
    assert.equal(world.b.status().state, 'following');
  }));

test('a standby that is forced after a rewind keeps the lost writes, and an edge without them diverges', async (t) => {
  const world = new MirrorWorld(PAIR);
  t.after(() => world.end());
  await world.start();
  const putBack = await copySource(world, 'stopped');
  await world.put('a/lost', 1);
  await world.catchUp();
  await world.pass(20_000);
  await putBack();
  await world.until('the standby has diverged', () => world.b.hasDiverged);
  await world.pass(20_000);
  const edge = await thirdSite(world, '');
  t.after(() => edge.cluster.stopAll());
  world.a.kill('exit');
  await world.pass(20_000);
  await world.promote({ force: true });
  assert.equal(await world.get(world.b, 'a/lost'), 1);
  await world.until('the edge has diverged', () => edge.hasDiverged);
});

test('an edge copies a source that has no room for its timeline, and goes on after a restart', (t) =>
  staged(
    {},
    async (world) => {
      await world.put('a/kept', 1);
      t.mock.method(world.a.node.timelines, 'renew', () => Promise.reject(new CairnError('disk_full', 'no room')));
      await world.startMirror();
      await world.pass(2000);
      await world.restart(world.a);
      await world.put('a/new', 1);
    },
    { startsMirror: false },
  ));

test('an edge that has copied a full source goes on after its own restart and a restart of the source', (t) =>
  staged(
    {},
    async (world) => {
      await world.put('a/0', 1);
      t.mock.method(Timelines.prototype, 'renew', () => Promise.reject(new CairnError('disk_full', 'no room')));
      await world.restart(world.a);
      await world.pass(1000);
      await world.startMirror();
      for (const site of [world.b, world.a]) {
        await world.catchUp();
        await world.pass(3000);
        await world.restart(site);
      }
      await world.pass(5000);
      assert.equal(world.b.hasDiverged, false);
    },
    { startsMirror: false },
  ));

test('a mirror follows a source that starts on a full disk, and still notices an older copy', (t) =>
  staged({}, async (world) => {
    const putBack = await copySource(world, 'stopped');
    await world.put('a/lost', 1);
    const full = t.mock.method(Timelines.prototype, 'renew', () =>
      Promise.reject(new CairnError('disk_full', 'no room')),
    );
    for (let starts = 0; starts < 2; starts++) {
      await world.restart(world.a);
      await world.pass(5000);
      await world.restart(world.b);
      await world.catchUp();
    }
    full.mock.restore();
    await putBack();
    await world.until('the edge has diverged', () => world.b.hasDiverged);
  }));

test('a token that is older than all stored timelines is accepted', () =>
  staged({}, async (world) => {
    world.cutLink();
    const setting = world.a.node.settings.all.find(({ definition }) => definition.name === 'timelines')!;
    const epoch = setting.current!.epoch + 1;
    const timelines = Array.from({ length: MAX_TIMELINES }, (_, i) => ({ id: `later${i}`, epoch }));
    await world.run(setting.update(() => ({ timelines })));
    await world.restart(world.a);
    await world.put('a/new', 1);
  }));

test('the id of a lost event is refused, and that of an expiry during the downtime is not', () =>
  staged({}, async (world) => {
    await world.put('a/brief', 1, { ttlSeconds: 10 });
    const putBack = await copySource(world, 'stopped');
    const host = world.a.cluster.hosts[0]!;
    const watch = await world.run(StagedWatch.open(host));
    const lost = await world.put('a/lost', 1);
    await world.pass(20_000);
    assert.deepEqual(watch.story, ['a/lost=1', 'a/brief!']);
    await putBack();
    const resume = (since: number) => world.run(StagedWatch.open(host, { since, resumed: 'by-event-id' }));
    await assert.rejects(resume(lost), { code: 'history_gone' });
    (await resume(1)).close();
    (await resume(watch.events[1]!.revision)).close();
  }));

test('a client prefers a promoted standby to another cluster, and its watch goes on there', () =>
  staged({ kind: 'standby' }, async (world) => {
    const other = await otherCluster(world);
    const sites = [world.a, other, world.b];
    other.kill('exit');
    const watches = [
      await watchWith(world, clientOf(world, sites)),
      await watchWith(world, clientOf(world, sites, { sameCluster: false })),
    ];
    await world.run(other.start());
    await world.promote();
    world.a.kill('exit');
    await world.put('a/new', 1);
    await world.until('both watches go on', () => watches.every(({ keys }) => keys.includes('a/new')));
    await world.restart(world.a);
    other.cluster.stopAll();
  }));

test('a new client accepts the endpoints of a source and its mirror, but not those of another cluster', () =>
  staged({ kind: 'standby' }, async (world) => {
    const other = await otherCluster(world);
    await world.run(clientOf(world, [world.b, world.a]).connect());
    for (const sites of [
      [world.a, other],
      [other, world.b],
    ]) {
      await assert.rejects(world.run(clientOf(world, sites).connect()), /belong to different clusters/);
    }
    other.cluster.stopAll();
  }));

test('a client refuses another cluster, or with `sameCluster: false` warns and ends its watches and locks', (t) =>
  staged({}, async (world) => {
    const warned = t.mock.method(process, 'emitWarning', () => {});
    const other = await otherCluster(world);
    other.kill('exit');
    const moving = clientOf(world, [world.a, other], { sameCluster: false });
    const bound = clientOf(world, [world.a, other], { deadlineMs: 2000 });
    const watch = await watchWith(world, moving);
    const { value: lock } = await world.run(moving.elect('chief', 1, { ttlSeconds: 600 }).next());
    await world.run(bound.connect());
    await world.run(other.start());
    world.a.kill('exit');

    await assert.rejects(world.run(bound.put('a/order', 1)), /belongs to another cluster.*create a new client/);
    assert.equal(await world.run(moving.get('a/order')), null);
    assert.match(watch.error!.message, /another cluster/);
    assert.match((lock!.signal.reason as Error).message, /another cluster/);
    assert.equal(warned.mock.callCount(), 1);

    await world.restart(world.a);
    await world.run(bound.get('a/order', { deadlineMs: 10_000 }));
    other.cluster.stopAll();
  }));
