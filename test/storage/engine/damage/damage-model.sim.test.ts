import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations } from '../../../../src/base/mutations.ts';
import { isCorruption } from '../../../../src/storage/engine/damage/read-errors.ts';
import { directoryKeys, testKey } from '../../../encoding/codec/test-keys.ts';
import { DamageWorld, GROUPS, pathOf } from './damage-world.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 6);
const STEPS = 80;

afterEach(() => plantMutations([]));

function damageTable(world: DamageWorld, shortened: Set<string>): void {
  const { prng, engine, harness } = world;
  const { fileNumber, sizeBytes } = prng.pick(engine.damage.liveTables());
  const path = pathOf(fileNumber);
  if (shortened.has(path)) return;
  if (prng.chance(0.75)) {
    for (let left = prng.between(1, 3); left > 0; left--)
      harness.disk.flipBit(path, prng.below(sizeBytes), prng.below(8));
    return;
  }
  shortened.add(path);
  if (prng.chance(0.5)) world.remove(path);
  else world.truncate(path, prng.below(sizeBytes));
}

async function runModel(seed: number): Promise<void> {
  const world = await DamageWorld.open(seed, seed % 3 === 2 ? { keys: directoryKeys(testKey(1)) } : {});
  const { prng } = world;
  const shortened = new Set<string>();
  const flush = (): Promise<void> => world.flushWrites(prng.pick([0.02, 0.2, 0.5]));
  const actions: ((group: number) => unknown)[] = [
    flush,
    flush,
    flush,
    flush,
    () => damageTable(world, shortened),
    () => damageTable(world, shortened),
    () => world.restart(),
    () => world.verifyAll(),
    () => world.engine.collectGarbage(),
    () => world.engine.compact().catch((error: unknown) => assert.ok(isCorruption(error))),
    (group) => world.replace(world.damagedGroups[0] ?? group),
    (group) => world.failedGets([group]),
    (group) => world.attempt([group], () => world.replace(group, world.engine)),
    (group) => world.attempt([group], () => world.scan([group], prng.chance(0.5))),
    (group) => world.attempt([group], () => world.scanOnWorker([group])),
    () => world.attempt(GROUPS, () => world.scan(GROUPS, prng.chance(0.5))),
  ];
  await world.flushWrites();
  for (let step = 0; step < STEPS; step++) await prng.pick(actions)(prng.pick(GROUPS));
  await world.failedGets();
  await world.repairAndClose();
}

test('Rules holes-hide-older-versions and damaged-tables-await-repair: with random damage, every read is right or fails, and repairs lose nothing', async () => {
  for (let seed = 0; seed < SEEDS; seed++) {
    await runModel(seed).catch((cause: unknown) => assert.fail(new Error(`seed ${seed}`, { cause })));
  }
});

test('the model finds the planted bug engine-compacts-over-holes', async () => {
  plantMutations(['engine-compacts-over-holes']);
  await assert.rejects(async () => {
    for (let seed = 0; seed < 20; seed++) await runModel(seed);
  }, /wrong result/);
});
