import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { LogFields, Logger } from '../../../src/base/logger.ts';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { Prng } from '../../../sim/prng.ts';
import { monitorLeaders, type Monitor } from '../../../src/server/node/monitors.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';

const PARTITIONS = 64;

class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly lines: (LogFields & { readonly level: string })[] = [];
  leaderless = 0;
  silentNodes: readonly string[] = [];
  readonly watch: Monitor;

  constructor() {
    const take =
      (level: string): Logger['info'] =>
      (fields) =>
        void this.lines.push({ level, ...fields });
    this.watch = monitorLeaders({
      partitions: PARTITIONS,
      leaderless: () => this.leaderless,
      silentNodes: () => this.silentNodes,
      clock: new SimClock(this.scheduler),
      logger: { ...SILENT_LOGGER, info: take('info'), warn: take('warn') },
    });
  }

  async wait(ms: number): Promise<void> {
    await this.scheduler.runFor(ms);
  }
}

test('an election is not worth a line', async () => {
  const world = new World();
  for (let i = 0; i < 10; i++) {
    world.leaderless = PARTITIONS;
    await world.wait(4000);
    world.leaderless = 0;
    await world.wait(1000);
  }
  assert.deepEqual(world.lines, []);
});

test('an outage is one line when it lasts, with who is not heard, and one when it is over', async () => {
  const world = new World();
  await world.wait(60_000);
  world.leaderless = PARTITIONS;
  world.silentNodes = ['n2', 'n3'];
  await world.wait(600_000);
  const begun = { level: 'warn', leaderless: PARTITIONS, partitions: PARTITIONS, notHeard: ['n2', 'n3'] };
  assert.deepEqual(world.lines, [begun]);
  world.leaderless = 0;
  await world.wait(60_000);
  assert.deepEqual(world.lines.slice(1), [{ level: 'info', partitions: PARTITIONS, elapsedMs: 600_000 }]);
});

test('an outage that grows partition by partition is some lines, not one for each', async () => {
  const world = new World();
  for (world.leaderless = 1; world.leaderless < PARTITIONS; world.leaderless++) await world.wait(10_000);
  assert.deepEqual(
    world.lines.map(({ leaderless }) => leaderless),
    [1, 2, 4, 8, 16, 32],
  );
});

test('nothing is logged once it is closed', async () => {
  const world = new World();
  world.leaderless = PARTITIONS;
  await world.wait(1000);
  world.watch.close();
  await world.wait(60_000);
  assert.deepEqual(world.lines, []);
});
