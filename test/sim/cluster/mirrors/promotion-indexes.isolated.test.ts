// Indexes and expiry across promotions and second copies.

import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { MirrorBuildStep } from '../../../../src/database/indexes/mirror-build.ts';
import { hold, reset } from '../../../database/indexes/index-world.ts';
import { neededRows, storedRows } from '../../../database/indexes/stored-rows.ts';
import { COLORS, rangeOf, textOf } from '../../../../sim/cluster/mirrors/clients.ts';
import { staged, type MirrorWorld } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { DAY_MS, PAIR, stateOf, valuesAt } from './promotion-stories.ts';
import type { Site } from '../../../../sim/cluster/mirrors/site.ts';

afterEach(reset);

const KEYS = Array.from({ length: 30 }, (_, n) => `a/${n}`);
const DIVERGES = { catchesUp: false };
/** It outlasts a clock that is a day ahead. */
const LONG_TTL_SECONDS = 3 * 86_400;
const SKEWS = { ahead: DAY_MS, behind: -DAY_MS };
/** A copy has small pages, and the source holds no history for a standby that is away. */
const COPIES = { ...PAIR, historyWindowMs: 1000, tuning: { mirror: { pageBytes: 1 }, feeds: { historyMs: 1500 } } };

/** Gives each key a value, or deletes it. Some keep their color, and some expire. */
async function writeAll(world: MirrorWorld, ttls = [0, 0, LONG_TTL_SECONDS]): Promise<void> {
  const { prng } = world;
  for (const key of KEYS) {
    const value = { color: prng.pick(COLORS), tags: COLORS.filter(() => prng.chance(0.5)) };
    if (prng.chance(0.2)) await world.remove(key);
    else await world.put(key, value, { ttlSeconds: prng.pick(ttls) });
  }
}

async function createIndexes(world: MirrorWorld): Promise<void> {
  await world.run(world.source.node.indexes.create('color', { prefix: 'a/', fields: ['color'] }));
  await world.run(world.source.node.indexes.create('tags', { prefix: 'a/', fields: ['tags[]', 'color'] }));
}

/** Lets the builds of the standby write one page, and then wait. Returns what releases them. */
async function halfBuilt(world: MirrorWorld): Promise<() => void> {
  const stepCount = (): number => world.b.nodes.reduce((sum, { indexes }) => sum + indexes.stats.stepsAppended, 0);
  let hasBegun = false;
  const release = hold(MirrorBuildStep, () => (hasBegun ||= stepCount() > 0));
  await createIndexes(world);
  await world.until('the standby has begun', () => hasBegun && world.b.node.indexes.known.length === 2);
  return release;
}

/** Waits until queries may read the indexes, and compares the rows of each replica with its values. */
async function mustBeWhole(world: MirrorWorld, site: Site): Promise<void> {
  await world.until('the indexes are known', () => site.nodes.every(({ indexes }) => indexes.known.length === 2));
  for (const name of ['color', 'tags']) {
    for (let tries = 0; (await world.run(site.node.indexes.get(name))).state !== 'ready'; tries++) {
      assert.ok(tries < 100, 'expected that the index becomes ready');
      await world.pass(100);
    }
  }
  await (site === world.mirror ? world.catchUp() : world.pass(200));
  for (const { engine, host, indexes } of site.nodes) {
    const at = site === world.mirror ? site.mark : host.now();
    for (const group of host.groups) {
      for (const { id } of indexes.known) assert.ok(await world.run(Promise.resolve(indexes.isWhole([group], id, at))));
      const needed = await world.run(neededRows({ engine, group, at }, indexes.known));
      assert.deepEqual(await world.run(storedRows({ engine, group, at })), needed);
    }
  }
  for (const color of COLORS) assert.ok(await world.run(world.clients.query(site, {}, 'a/', color)));
}

/** The standby stores what `write` changes, but its mark stays. Then it loses its source. */
async function aboveMark(world: MirrorWorld, write: () => Promise<unknown>): Promise<void> {
  const { b } = world;
  await world.catchUp();
  const { setting } = b.node.mirror.role;
  const change = setting.change.bind(setting);
  setting.change = () => new Promise(() => {});
  await world.pass(100);
  await write();
  await world.pass(200);
  assert.ok(b.committedRows().some(({ revision }) => revision === world.writers.newest && revision > b.mark));
  world.cutLink();
  setting.change = change;
  await world.restart(b);
}

/** The standby is away for too long. Resolves when it has stored a part of its second copy. */
async function amidSecondCopy(world: MirrorWorld): Promise<void> {
  const { b } = world;
  await world.catchUp();
  world.cutLink();
  await writeAll(world);
  // These keys lie among the others, and make the copy take several parts.
  for (let i = 0; i < 100; i += 20) {
    const writes = Array.from({ length: 20 }, (_, j) => ({ key: `a/2-${i + j}`, value: '{"color":"none"}' }));
    await world.run(world.writers.write(world.a, 'batch', writes));
  }
  await world.outlastHistory();
  world.healLink();
  await world.until('a part of the copy is stored', () => (stateOf(b).copy?.from ?? '') !== '');
}

/** Resolves with the keys of the `expire` events up to now, in their order. */
async function expiries(world: MirrorWorld, site: Site, since: number): Promise<string[]> {
  const last = await world.put('a/last', 0);
  const options = { ranges: [rangeOf('a/')], since, withState: false, withPrevious: false };
  const watch = await world.run(site.node.service.openWatch(options));
  const keys: string[] = [];
  for (let revision = 0; revision < last;) {
    const event = await world.run(watch.next());
    for (const change of event?.kind === 'changes' ? event.changes : []) {
      if (change.kind === 'expire') keys.push(textOf(change.bytes, change.keyStart, change.keyLength));
      revision = change.revision;
    }
  }
  watch.close();
  return keys;
}

for (const [where, skewMs] of Object.entries(SKEWS)) {
  const clock = `with a clock that is a day ${where}`;
  const isAhead = skewMs > 0;
  const mirrorNodes = isAhead ? 3 : 1;

  test(`indexes stay whole over a planned promotion there and back while values expire, ${clock}`, () =>
    staged({ ...PAIR, skewMs }, async (world) => {
      await createIndexes(world);
      for (let round = 0; round < 2; round++) {
        await writeAll(world, [0, 1, LONG_TTL_SECONDS]);
        await world.promote();
        await mustBeWhole(world, world.source);
        await world.pass(1500);
        for (const site of [world.a, world.b]) await mustBeWhole(world, site);
      }
    }));

  test(`${isAhead ? 'builds go on' : 'indexes are whole'} after a forced promotion has undone rows, ${clock}`, () =>
    staged(
      { ...PAIR, skewMs, mirrorNodes },
      async (world) => {
        const { a, b } = world;
        await writeAll(world);
        await world.catchUp();
        const release = await (isAhead ? halfBuilt(world) : createIndexes(world));
        const atMark = await valuesAt(world, a, ...KEYS);
        await aboveMark(world, () => writeAll(world, [0, 1, LONG_TTL_SECONDS]));
        await world.run(b.compact());
        await world.promote({ force: true });
        assert.deepEqual(await valuesAt(world, b, ...KEYS), atMark);
        release?.();
        await mustBeWhole(world, b);
        await writeAll(world);
        await mustBeWhole(world, b);
      },
      DIVERGES,
    ));

  test(`${isAhead ? 'indexes are whole' : 'builds go on'} after a second copy, ${clock}`, () =>
    staged({ ...COPIES, skewMs }, async (world) => {
      await writeAll(world, [0, 1, LONG_TTL_SECONDS]);
      await world.catchUp();
      const release = await (isAhead ? createIndexes(world) : halfBuilt(world));
      await amidSecondCopy(world);
      release?.();
      await writeAll(world);
      await mustBeWhole(world, world.b);
    }));

  test(`a forced promotion amid a second copy and a build has the values and rows of its mark, ${clock}`, () =>
    staged(
      { ...COPIES, skewMs },
      async (world) => {
        const { a, b } = world;
        await writeAll(world);
        await world.catchUp();
        const release = await halfBuilt(world);
        const atMark = await valuesAt(world, a, ...KEYS);
        await amidSecondCopy(world);
        world.cutLink();
        await world.restart(b);
        assert.notEqual(stateOf(b).copy, null);
        assert.ok(b.committedRows().some(({ revision }) => revision > b.mark));
        release();
        await world.promote({ force: true });
        assert.deepEqual(await valuesAt(world, b, ...KEYS), atMark);
        await mustBeWhole(world, b);
      },
      DIVERGES,
    ));
}

test('a value expires once, at both sites, after a planned promotion', () =>
  staged({ ...PAIR, skewMs: -DAY_MS }, async (world) => {
    const { a, b } = world;
    const since = await world.put('a/short', 1, { ttlSeconds: 5 });
    await world.put('a/long', 1, { ttlSeconds: 3600 });
    await world.promote();
    assert.deepEqual(await valuesAt(world, b, 'a/short', 'a/long'), [1, 1]);
    await world.pass(7000);
    for (const site of [b, a]) {
      assert.deepEqual(await valuesAt(world, site, 'a/short', 'a/long'), [null, 1]);
      assert.deepEqual(await expiries(world, site, since), ['a/short']);
    }
  }));

test('a forced promotion puts back the expiry that each value had at the mark', () =>
  staged(
    PAIR,
    async (world) => {
      const { b } = world;
      const keys = ['a/expired', 'a/expiring', 'a/lasting', 'a/untouched'];
      await world.put('a/expired', 1, { ttlSeconds: 1 });
      await world.put('a/expiring', 1, { ttlSeconds: 20 });
      await world.put('a/lasting', 1);
      await world.put('a/untouched', 1, { ttlSeconds: 21 });
      await world.pass(2500);
      await aboveMark(world, async () => {
        await world.put('a/expired', 2);
        await world.put('a/expiring', 2);
        await world.put('a/lasting', 2, { ttlSeconds: 15 });
      });
      const { firstRevision } = await world.promote({ force: true });
      assert.deepEqual(await valuesAt(world, b, ...keys), [null, 1, 1, 1]);
      await world.pass(22_000);
      assert.deepEqual(await valuesAt(world, b, ...keys), [null, null, 1, null]);
      assert.deepEqual(await expiries(world, b, firstRevision), ['a/expiring', 'a/untouched']);
    },
    DIVERGES,
  ));

test("a replica does not read an index at a revision whose values the build's leader had dropped", () =>
  staged({ mirrorNodes: 3, historyWindowMs: 1000 }, async (world) => {
    const { b } = world;
    const at = await world.put('a/1', { color: 'red' }, { ttlSeconds: 1 });
    await world.pass(5000);
    const leader = b.cluster.leaderOf(0)!.running!.node;
    await world.run(leader.engine.compact());
    await createIndexes(world);
    await mustBeWhole(world, b);
    const { engine, indexes, host } = b.nodes.find((node) => node !== leader)!;
    const replica = { engine, group: host.groups[0]!, at };
    assert.notDeepEqual(await world.run(storedRows(replica)), await world.run(neededRows(replica, indexes.known)));
    assert.equal(await world.run(Promise.resolve(indexes.isWhole([replica.group], indexes.known[0]!.id, at))), false);
  }));
