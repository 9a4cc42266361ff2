// What a forced promotion leaves behind: a source that is not fenced yet, and later one that has diverged.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { FENCE_OUTCOMES } from '../../../../src/streams/mirror/standby/fence-calls.ts';
import { staged, type MirrorWorld } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { assertRefused, PAIR, promoting, stateOf, thirdSite } from './promotion-stories.ts';
import type { Site } from '../../../../sim/cluster/mirrors/site.ts';

const DIVERGES = { catchesUp: false };
const INVITES_FORCE = /--force` works without the source/;

function warnings({ nodes }: Site): (boolean | undefined)[] {
  return nodes.map(({ mirror }) => mirror.status().unfencedSource);
}

async function force(world: MirrorWorld): Promise<void> {
  world.cutLink();
  await world.promote({ force: true });
}

async function assertWarnsOfTwoSources(world: MirrorWorld, site: Site, found: RegExp): Promise<void> {
  const refusal = await world.run(promoting(site));
  assertRefused(refusal, 'mirror_refused', found);
  assert.match((refusal as CairnError).message, /would create two sources/);
  assert.doesNotMatch((refusal as CairnError).message, INVITES_FORCE);
}

test('each node says that the old source is not fenced, also after a restart, until it is', () =>
  staged(
    { ...PAIR, mirrorNodes: 3 },
    async (world) => {
      const { a, b } = world;
      await force(world);
      assert.deepEqual(warnings(b), [true, true, true]);
      await world.restart(b);
      await world.pass(6000);
      assert.deepEqual(warnings(b), [true, true, true]);
      world.healLink();
      await world.until('no node warns', () => !warnings(b).includes(true));
      assert.equal(a.status().role, 'standby');
    },
    DIVERGES,
  ));

test('a new source that is switched away goes on until it has fenced the old one', () =>
  staged(
    PAIR,
    async (world) => {
      const { a, b } = world;
      a.kill('power-loss');
      await world.promote({ force: true });
      const c = await thirdSite(world, 'c');
      assert.ok(!((await world.run(promoting(c))) instanceof CairnError));
      assert.deepEqual([b.status().role, ...warnings(b)], ['standby', true]);
      await world.run(a.start());
      await world.until('the old source is fenced', () => stateOf(a).fence !== undefined && !warnings(b)[0]);
      c.cluster.stopAll();
      // The world knows only two sites, and reads at its source in the end.
      assert.ok(!((await world.run(promoting(b, true))) instanceof CairnError));
    },
    DIVERGES,
  ));

test('an old source that is forgotten is neither shown nor fenced', () =>
  staged(
    PAIR,
    async (world) => {
      const { a, b } = world;
      a.kill('power-loss');
      await world.promote({ force: true });
      await world.run(b.node.mirror.forgetFormerSource());
      assert.deepEqual(warnings(b), [undefined]);
      await assert.rejects(world.run(b.node.mirror.forgetFormerSource()), { code: 'name_not_found' });
      await world.pass(6000);
      await world.run(a.start());
      await world.pass(11_000);
      assert.equal(a.status().role, 'source');
    },
    DIVERGES,
  ));

test('a standby that is about to begin a history does not deny it to a fence', () =>
  staged(PAIR, async (world) => {
    const { a, b } = world;
    const promotion = promoting(b);
    await world.until('the fence is stored', () => stateOf(a).fence !== undefined);
    world.cutLink();
    const caller = { identity: null, prefixes: [''], standby: 'a', historyId: stateOf(a).fence!.successorId };
    const { fenced } = await world.run(b.node.mirror.source.fence(caller, { successorId: 'ab', isForced: true }));
    // After `unrelated` the caller would never ask again.
    assert.equal(fenced?.outcome, FENCE_OUTCOMES.mirror);
    world.healLink();
    await world.run(promotion);
    await world.promote();
  }));

test('an old source that has diverged warns of two sources instead of suggesting --force', () =>
  staged(
    PAIR,
    async (world) => {
      const { a, b } = world;
      await force(world);
      world.healLink();
      await world.until('the old source has diverged', () => a.status().state === 'diverged');
      await assertWarnsOfTwoSources(world, a, /has diverged.*Another cluster is the source.*empty data directories/);
      assert.equal(b.status().role, 'source');
    },
    DIVERGES,
  ));

test('a fenced source that has not found its successor warns of two sources', () =>
  staged(PAIR, async (world) => {
    const { a } = world;
    a.following = null;
    await world.restart(a);
    await world.promote();
    await assertWarnsOfTwoSources(world, a, /demoted in favour of the standby "b", which may be the source/);
    a.following = { ...world.b.following!, endpoints: world.b.endpoints, standby: 'a' };
    await world.restart(a);
  }));

test('a standby that knows only a source that has handed over to another one warns of two sources', () =>
  staged(PAIR, async (world) => {
    const c = await thirdSite(world, 'c');
    c.following = { ...c.following!, endpoints: world.a.endpoints };
    await world.restart(c);
    await world.promote();
    await world.catchUp();
    await assertWarnsOfTwoSources(world, c, /Another standby has taken over/);
    c.cluster.stopAll();
  }));

test('a standby that has only lost its source is told of --force', () =>
  staged(PAIR, async (world) => {
    world.cutLink();
    assertRefused(await world.run(promoting(world.b)), 'mirror_refused', INVITES_FORCE);
  }));
