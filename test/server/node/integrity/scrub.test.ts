import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import { writeNewFileSync } from '../../../../src/ports/file-io.ts';
import { Scrub, type ScrubOptions } from '../../../../src/server/node/integrity/scrub.ts';
import { SimNode } from '../sim-node.ts';

const DAY_MS = 24 * 3_600_000;
const TABLE_BYTES = 64_000_000;
const ALL = Array.from({ length: 70 }, (_, i) => 70 - i);

/** Weeks of a whole node take too long to simulate, so the scrub gets only a list of tables. */
class World {
  machine = SimMachine.first(new Prng(1));
  live = ALL;
  forbidden = 0;
  metadataChecks = 0;
  metadataRefreshes = 0;
  readonly verified: number[] = [];
  scrub = this.#start();

  run(days: number): Promise<unknown> {
    return this.machine.scheduler.runFor(days * DAY_MS);
  }

  restart(): void {
    this.machine = this.machine.next(this.machine.prng, 'exit');
    this.scrub = this.#start();
  }

  #start(): Scrub {
    const { disk, clock } = this.machine;
    disk.blocking.makeDirectory('/data');
    const damage: ScrubOptions['damage'] = {
      tables: [],
      onChange: () => () => undefined,
      liveTables: () => this.live.map((fileNumber) => ({ fileNumber, sizeBytes: TABLE_BYTES })),
      verify: async (fileNumber) => {
        if (fileNumber === this.forbidden) throw new Error('EACCES');
        this.verified.push(fileNumber);
        return 'intact';
      },
    };
    const metadata = {
      tryRun: async (): Promise<void> => void this.metadataChecks++,
      refresh: async (): Promise<void> => void this.metadataRefreshes++,
    };
    const scrub = new Scrub({ damage, metadata, disk, clock, dataDir: '/data', logger: SILENT_LOGGER });
    void scrub.start();
    return scrub;
  }
}

test('Rule scrub-reaches-every-table: a node that restarts daily verifies a seventh of its tables each day', async () => {
  const world = new World();
  for (let day = 1; day <= 14; day++) {
    await world.run(1);
    assert.equal(world.verified.length, 10 * day);
    assert.equal(world.scrub.verifiedAtMs > 0, day >= 7);
    world.restart();
  }
  assert.deepEqual(world.verified, [...ALL, ...ALL]);
});

test('Rule metadata-is-rewritten: the scrub checks the metadata every ten minutes, and refreshes it in each pass', async () => {
  const world = new World();
  await world.run(1.001);
  assert.deepEqual([world.metadataChecks, world.metadataRefreshes], [143, 1]);
  await world.run(14);
  assert.equal(world.metadataRefreshes, 3);
});

test('a pass skips removed tables, and leaves new tables to the next pass', async () => {
  const world = new World();
  await world.run(1);
  world.live = [71, 2, 1];
  await world.run(6.1);
  assert.deepEqual(world.verified.slice(10), [2, 1, 71]);
});

test('a scrub that is far behind reads at most 8 MB/s', async () => {
  const world = new World();
  await world.run(1);
  world.machine.clock.jumpWall(30 * DAY_MS);
  while (world.verified.length === 10) await world.machine.scheduler.runFor(1000);
  await world.machine.scheduler.runFor(84_000);
  assert.equal(world.verified.length, 21);
});

test('Rule scrub-reaches-every-table: a clock that is set back by a year does not suspend the scrub', async () => {
  const world = new World();
  await world.run(1);
  world.machine.clock.jumpWall(-365 * DAY_MS);
  await world.run(6.99);
  assert.deepEqual(world.verified, ALL);
});

test('a table that cannot be opened does not block the others, but the pass does not count as complete', async () => {
  const world = new World();
  world.forbidden = 70;
  await world.run(7);
  assert.deepEqual([world.verified, world.scrub.verifiedAtMs], [ALL.slice(1), 0]);
});

test('an invalid position file begins a new pass', async () => {
  for (const text of ['', 'null', '{"startedAtMs":', '{"damagedFileNumbers":[]}']) {
    const world = new World();
    writeNewFileSync(world.machine.disk.blocking, '/data/scrub.json', Buffer.from(text));
    world.restart();
    await world.run(1);
    assert.deepEqual(world.verified, ALL.slice(0, 10));
  }
});

test('the scrub of a node finds a flipped bit that no request reads', async () => {
  const machine = SimMachine.first(new Prng(1));
  const sim = await SimNode.start(machine, { tuning: { scrubPassMs: 2000 } });
  const { engine, integrity } = sim.node;
  await sim.run(sim.put('key', '"value"'));
  await sim.run(engine.flush());
  await machine.scheduler.runFor(2500);
  assert.deepEqual(integrity.status().damagedTables, []);
  const path = machine.disk.paths().find((name) => name.endsWith('.sst'))!;
  machine.disk.flipBit(path, 10, 0);
  await machine.scheduler.runFor(2500);
  assert.deepEqual(
    integrity.status().damagedTables.map((table) => table.path),
    [path],
  );
});
