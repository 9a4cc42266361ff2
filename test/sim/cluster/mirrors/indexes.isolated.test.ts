import assert from 'node:assert/strict';
import { afterEach, mock, test } from 'node:test';
import { BuildStep } from '../../../../src/database/indexes/index-steps.ts';
import { MirrorBuildStep, MirrorPage } from '../../../../src/database/indexes/mirror-build.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';
import { hold, reset } from '../../../database/indexes/index-world.ts';
import { neededRows, storedRows } from '../../../database/indexes/stored-rows.ts';
import { COLORS } from '../../../../sim/cluster/mirrors/clients.ts';
import { staged, type MirrorWorld, type Story } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import type { Site } from '../../../../sim/cluster/mirrors/site.ts';

afterEach(reset);

const DAY_MS = 86_400_000;
const SKEWS = { ahead: DAY_MS, behind: -DAY_MS };
/** A step takes five keys. */
const KEYS = 30;
const NAME = 'color';

/** Writes, changes and deletes values. Some keep their color, and some expire within a second or an hour. */
async function churn(world: MirrorWorld, count: number): Promise<void> {
  const { prng } = world;
  for (let i = 0; i < count; i++) {
    const key = `a/${prng.pick(Array.from({ length: KEYS }, (_, n) => n))}`;
    const ttlSeconds = prng.pick([0, 0, 0, 1, 3600]);
    if (prng.chance(0.15)) await world.remove(key);
    else await world.put(key, { color: prng.pick(COLORS), i }, { ttlSeconds });
  }
}

async function fill(world: MirrorWorld): Promise<void> {
  for (let n = 0; n < KEYS; n++) await world.put(`a/${n}`, { color: COLORS[n % 3] }, { ttlSeconds: n % 2 ? 3600 : 0 });
}

async function create(world: MirrorWorld): Promise<void> {
  await world.run(world.source.node.indexes.create(NAME, { prefix: 'a/', fields: ['color'] }));
}

function isBuilding({ nodes }: Site): boolean {
  return nodes.some(({ indexes }) => indexes.stats.building > 0);
}

/** Waits until a query may read the index, and compares the rows of each replica with its values. */
async function mustBeWhole(world: MirrorWorld, site: Site): Promise<void> {
  await world.until('the index is known', () => site.nodes.every(({ indexes }) => indexes.known.length === 1));
  for (let tries = 0; (await world.run(site.node.indexes.get(NAME))).state !== 'ready'; tries++) {
    assert.ok(tries < 100, 'expected that the index becomes ready');
    await world.pass(100);
  }
  await world.catchUp();
  for (const { engine, host, indexes } of site.nodes) {
    const at = site === world.mirror ? site.mark : host.now();
    for (const group of host.groups) {
      assert.equal(await world.run(Promise.resolve(indexes.isWhole([group], indexes.known[0]!.id, at))), true);
      const needed = await world.run(neededRows({ engine, group, at }, indexes.known));
      assert.deepEqual(await world.run(storedRows({ engine, group, at })), needed);
    }
  }
  for (const color of COLORS) assert.ok(await world.run(world.clients.query(site, {}, 'a/', color)));
}

/** Lets the mirror's build write one page, and then wait. Returns what releases it. */
async function halfBuilt(world: MirrorWorld): Promise<() => void> {
  const { mirror } = world;
  const stepCount = (): number => mirror.nodes.reduce((sum, { indexes }) => sum + indexes.stats.stepsAppended, 0);
  const release = hold(MirrorBuildStep, () => stepCount() > 0);
  await create(world);
  await world.until('the mirror has begun its build', () => stepCount() > 0 && isBuilding(mirror));
  return release;
}

const underWrites: Story = async (world) => {
  await fill(world);
  await world.catchUp();
  const release = await halfBuilt(world);
  await churn(world, 30);
  await world.catchUp();
  // The rows that these changes have written are on disk when the build comes to them.
  await world.run(Promise.all(world.mirror.nodes.map(({ engine }) => engine.flush())));
  await world.restart(world.mirror);
  release();
  await churn(world, 40);
  await mustBeWhole(world, world.mirror);
  await churn(world, 20);
  await world.pass(1500);
  await mustBeWhole(world, world.mirror);
};

for (const [where, skewMs] of Object.entries(SKEWS)) {
  test(`an index from before the first copy is whole on an edge whose clock is a day ${where}`, async () => {
    const story: Story = async (world) => {
      await fill(world);
      await create(world);
      await churn(world, 10);
      await world.startMirror();
      await churn(world, 20);
      await mustBeWhole(world, world.mirror);
    };
    await staged({ skewMs }, story, { startsMirror: false });
  });

  test(`an index is built under writes and over a restart on a mirror whose clock is a day ${where}`, async () => {
    await staged({ skewMs, ...(skewMs < 0 && { kind: 'standby', mirrorNodes: 3 }) }, underWrites);
  });

  test(`builds go on over a promotion there and back, with a clock that is a day ${where}`, async () => {
    await staged({ skewMs, kind: 'standby' }, async (world) => {
      await fill(world);
      await world.catchUp();
      const releaseSource = hold(BuildStep, () => world.a.node.indexes.stats.stepsAppended > 0);
      const releaseMirror = await halfBuilt(world);
      await churn(world, 10);
      assert.ok(isBuilding(world.a) && isBuilding(world.b));
      await world.promote();
      releaseSource();
      releaseMirror();
      await churn(world, 30);
      for (const site of [world.a, world.b]) await mustBeWhole(world, site);
      await world.promote();
      await churn(world, 30);
      for (const site of [world.a, world.b]) await mustBeWhole(world, site);
    });
  });
}

test('a mirror does not read an index at a revision whose values its build has not seen', async () => {
  await staged({ skewMs: -DAY_MS }, async (world) => {
    const at = await world.put('a/1', { color: 'red' });
    await world.remove('a/1');
    await world.catchUp();
    await create(world);
    await mustBeWhole(world, world.b);
    const { indexes, host } = world.b.node;
    assert.equal(await indexes.isWhole([host.groups[0]!], indexes.known[0]!.id, at), false);
  });
});

test('a change between the look-up of a page and its step keeps its rows', async () => {
  await staged({ skewMs: DAY_MS }, async (world) => {
    await world.put('a/1', { color: 'red' });
    await world.put('a/2', { color: 'red' });
    await world.catchUp();
    let resume: (() => void) | null = null;
    mock.method(MirrorPage.prototype, 'leaveOutStored', () => new Promise<void>((resolve) => (resume = resolve)));
    await create(world);
    await world.until('the page is listed', () => resume !== null);
    await world.put('a/1', { color: 'blue' });
    await world.put('a/2', { color: 'red', more: true });
    await world.catchUp();
    mock.restoreAll();
    resume!();
    await mustBeWhole(world, world.b);
  });
});

test('an index is not read below a change that has overtaken the last step of its build', async () => {
  await staged({ skewMs: DAY_MS }, async (world) => {
    const at = await world.put('a/1', { color: 'red' });
    await world.catchUp();
    const { indexes, host, mirror } = world.b.node;
    const highestRevision = mirror.role.highestRevision.bind(mirror.role);
    let resume: (() => void) | null = null;
    mock.method(mirror.role, 'highestRevision', async (group: Group) => {
      const highest = await highestRevision(group);
      await new Promise<void>((resolve) => (resume = resolve));
      return highest;
    });
    await create(world);
    await world.until('the last page is listed', () => resume !== null);
    const changed = await world.put('a/1', { color: 'blue' });
    await world.catchUp();
    mock.restoreAll();
    resume!();
    await mustBeWhole(world, world.b);
    assert.ok(at < changed - 1);
    assert.equal(await indexes.isWhole([host.groups[0]!], indexes.known[0]!.id, changed - 1), false);
  });
});

test('an index that the source deletes leaves no row on a mirror', async () => {
  await staged({ skewMs: -DAY_MS }, async (world) => {
    await fill(world);
    await create(world);
    await mustBeWhole(world, world.b);
    await world.run(world.a.node.indexes.remove(NAME));
    const { engine, host, indexes } = world.b.node;
    await world.until('the edge knows it', () => indexes.known.length === 0);
    await churn(world, 10);
    await world.until('the removal ends', () => indexes.stats.removing === 0);
    assert.deepEqual(await world.run(storedRows({ engine, group: host.groups[0]!, at: host.now() })), []);
  });
});
