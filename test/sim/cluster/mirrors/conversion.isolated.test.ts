import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { MirrorWorld } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import type { Site } from '../../../../sim/cluster/mirrors/site.ts';
import { stageOf, type Stage } from '../../../../sim/cluster/queries/conversion-stages.ts';
import { FEATURE_VERSIONS } from '../../../../src/base/versions.ts';
import { MirrorBuildStep } from '../../../../src/database/indexes/mirror-build.ts';
import { hold, reset } from '../../../database/indexes/index-world.ts';
import { neededRows, storedRows } from '../../../database/indexes/stored-rows.ts';
import { keysOf, query } from '../../../database/queries/query-world.ts';
import { DAY_MS, PAIR } from './promotion-stories.ts';

afterEach(reset);

const NEW_VERSION = FEATURE_VERSIONS['ordered-times'];
const WINDOW_MS = 4000;
/** The instants rise with the keys, and the texts fall. A step of a build takes five keys. */
const BY_INSTANT = Array.from({ length: 14 }, (_, i) => `a/${i + 10}`);
const BY_TEXT = BY_INSTANT.toReversed();
const SORTED = { prefix: 'a/', sort: ['at'], index: 'at' };

async function writeAll(world: MirrorWorld, fraction: string): Promise<void> {
  const twoDigits = (hours: number): string => String(hours).padStart(2, '0');
  for (const [i, key] of BY_INSTANT.entries())
    await world.put(key, { at: `2027-01-09T${23 - i}:${i + 10}:00${fraction}+${twoDigits(13 - i)}:00` });
}

/** A source and its standby at version 21, each with a ready text index. */
async function startWithTextIndex(world: MirrorWorld): Promise<void> {
  for (const { cluster } of world.sites) cluster.hosts[0]!.highestVersion = NEW_VERSION - 1;
  await world.start();
  await writeAll(world, '');
  await world.run(world.a.node.indexes.create('at', { prefix: 'a/', fields: ['at'] }));
  await world.pass(1000);
  await world.catchUp();
}

async function upgrade(world: MirrorWorld, site: Site): Promise<void> {
  site.cluster.hosts[0]!.highestVersion = NEW_VERSION;
  await world.restart(site);
  assert.equal(await world.run(site.node.upgrade.run()), NEW_VERSION);
}

function untilStage(world: MirrorWorld, site: Site, stage: Stage): Promise<void> {
  return world.until(
    `${site.name} is at "${stage}"`,
    () => site.nodes.every((node) => stageOf(node) === stage),
    20_000,
  );
}

async function sortedKeys(world: MirrorWorld, site: Site): Promise<string[]> {
  await world.catchUp();
  return keysOf(await world.run(query(site.node.service, SORTED)));
}

async function mustHaveConverted(world: MirrorWorld): Promise<void> {
  for (const site of world.sites) await untilStage(world, site, 'ended');
  await world.pass(1000);
  for (const site of world.sites) {
    assert.deepEqual(await sortedKeys(world, site), BY_INSTANT);
    const { engine, host, indexes } = site.node;
    for (const group of host.groups) {
      const replica = { engine, group, at: host.now() };
      assert.deepEqual(await world.run(storedRows(replica)), await world.run(neededRows(replica, indexes.known)));
    }
  }
  await world.check();
}

for (const [where, skewMs] of Object.entries({ ahead: DAY_MS, behind: -DAY_MS })) {
  const clock = `with a clock that is a day ${where}`;

  test(`a standby converts its own indexes before its source does, ${clock}`, async (t) => {
    const world = new MirrorWorld({ ...PAIR, skewMs, historyWindowMs: WINDOW_MS });
    t.after(() => world.end());
    await startWithTextIndex(world);
    await upgrade(world, world.b);
    await untilStage(world, world.b, 'switched');
    await writeAll(world, '.5');
    assert.deepEqual([await sortedKeys(world, world.a), await sortedKeys(world, world.b)], [BY_TEXT, BY_INSTANT]);
    await upgrade(world, world.a);
    await mustHaveConverted(world);
  });

  test(`a standby that is killed and promoted in the middle of its conversion finishes it, ${clock}`, async (t) => {
    const world = new MirrorWorld({ ...PAIR, skewMs, historyWindowMs: WINDOW_MS });
    t.after(() => world.end());
    const { a, b } = world;
    await startWithTextIndex(world);
    let hasBegun = false;
    const release = hold(MirrorBuildStep, () => (hasBegun ||= b.node.indexes.stats.stepsAppended > 0));
    for (const site of [b, a]) await upgrade(world, site);
    await untilStage(world, a, 'switched');
    await world.restart(b, 'power-loss');
    await writeAll(world, '.5');
    assert.deepEqual([await sortedKeys(world, a), await sortedKeys(world, b)], [BY_INSTANT, BY_TEXT]);
    assert.deepEqual([hasBegun, stageOf(b.node)], [true, 'building']);
    await world.promote();
    release();
    await writeAll(world, '.25');
    await mustHaveConverted(world);
  });
}
