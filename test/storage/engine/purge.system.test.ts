import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { newDisk } from './engine-harness.ts';
import { ModelWorld } from './model-world.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 2);
const STEPS = 800;
const GROUPS = 3;

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`a purge changes no read, also if it runs out of space half-way, seed ${seed}`, async () => {
    const prng = new Prng(seed);
    const disk = newDisk(seed);
    const world = new ModelWorld(prng, {
      memtableSizeBytes: 128 * 1024,
      historyWindowMs: prng.pick([0, 0.02, 0.2]),
      targetTableSizeBytes: prng.pick([300, 2 * 1024]),
      levelBaseSizeBytes: prng.pick([512, 4 * 1024]),
      table: { blockSizeBytes: prng.pick([128, 1024]), compress: prng.chance(0.5) },
      level0: { compactionTables: prng.pick([2, 8]) },
    });
    await world.open(disk, GROUPS);
    let purgeCount = 0;
    for (let step = 0; step < STEPS; step++) {
      const dice = prng.unit();
      if (dice < 0.92) world.write();
      else if (dice < 0.97) await world.flush();
      else {
        await world.flush();
        await world.engine.settled();
        const { compactions } = world.engine.stats();
        if (prng.chance(0.5)) {
          disk.inject({ operation: 'write', code: 'ENOSPC', path: /sst$/, nth: prng.between(1, 30), times: Infinity });
        }
        await world.engine.purge(world.now, () => Promise.resolve());
        disk.heal();
        if (world.engine.stats().compactions > compactions) purgeCount++;
        await world.check();
        if (prng.chance(0.7)) continue;
        await world.engine.close();
        await world.open(disk, GROUPS);
      }
    }
    assert.ok(purgeCount > 0);
    await world.checkEverything();
    world.assertNoErrors();
    await world.engine.close();
  });
}
