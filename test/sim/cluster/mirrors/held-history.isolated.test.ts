import assert from 'node:assert/strict';
import { test } from 'node:test';
import { staged, type MirrorWorld, type Story } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { assertRefused, PAIR, stateOf } from './promotion-stories.ts';

const SHORT = { ...PAIR, historyWindowMs: 1000 };

/** The mirror is away for longer than the history window. Resolves with whether it had to copy. */
async function hasToCopy(world: MirrorWorld, meanwhile: () => Promise<unknown> = async () => {}): Promise<boolean> {
  const { historyFrom } = stateOf(world.mirror);
  world.cutLink();
  await world.put('a/1', 1);
  await world.put('a/1', 2);
  await meanwhile();
  await world.outlastHistory();
  world.healLink();
  await world.catchUp();
  return stateOf(world.mirror).historyFrom > historyFrom;
}

const catchesUp: Story = async (world) => assert.equal(await hasToCopy(world), false, 'the standby has copied');

test('a source holds the history for a standby that is away', async () => {
  await staged(SHORT, catchesUp);
});

test('a new source holds it for the old one, which holds nothing any more', () =>
  staged(SHORT, async (world) => {
    await world.promote();
    await catchesUp(world);
    await world.pass(10_000);
    const revision = await world.put('a/1', 3);
    await world.pass(10_000);
    await world.run(world.a.compact());
    assert.ok(world.a.node.engine.history.floor > revision);
  }));

test('a standby that is forgotten copies, and is listed again', () =>
  staged(SHORT, async (world) => {
    const { a } = world;
    const forget = async (): Promise<void> => {
      await world.pass(4000);
      assert.ok(a.status().standbys![0]!.lagSeconds >= 3);
      await world.run(a.node.mirror.forgetStandby('b'));
      assert.deepEqual(a.status().standbys, []);
    };
    assert.equal(await hasToCopy(world, forget), true);
    await world.until('its mark is listed', () => (a.status().standbys![0]?.lagSeconds ?? Infinity) < 3);
  }));

test('a standby that is away for longer than the limit holds nothing', () =>
  staged({ ...SHORT, tuning: { feeds: { historyMs: 5000 } } }, async (world) => {
    assert.equal(await hasToCopy(world, () => world.pass(6000)), true);
  }));

test('a ninth standby is refused until another one is forgotten', () =>
  staged(PAIR, async (world) => {
    const beat = (standby: string): Promise<unknown> => {
      const caller = { identity: null, prefixes: [''], standby, historyId: '' };
      return world.run(world.a.node.mirror.source.beat(caller, {}).catch((error: unknown) => error));
    };
    for (let i = 2; i <= 8; i++) await beat(`s${i}`);
    assertRefused(await beat('s9'), 'mirror_refused', /8 standbys already/);
    assert.equal(world.a.status().standbys?.length, 8);
    await world.run(world.a.node.mirror.forgetStandby('s2'));
    assert.ok(!((await beat('s9')) instanceof Error));
  }));
