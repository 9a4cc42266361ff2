import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { SILENT_LOGGER, type Logger } from '../../../src/base/logger.ts';
import { Prng } from '../../../sim/prng.ts';
import { monitorWrites } from '../../../src/server/node/monitors.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';

const FULL = new CairnError('disk_full', 'no space left for tables');

class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly lines: unknown[] = [];
  refusal: CairnError | null = null;

  constructor() {
    const take =
      (level: string): Logger['info'] =>
      (fields, text) =>
        void this.lines.push([level, text, fields]);
    const logger = { ...SILENT_LOGGER, info: take('info'), warn: take('warn') };
    monitorWrites(() => this.refusal, new SimClock(this.scheduler), logger);
  }

  async be(refusal: CairnError | null, forMs: number): Promise<void> {
    this.refusal = refusal;
    await this.scheduler.runFor(forMs);
  }
}

test('a full disk is one line, also when single writes get through, and one when it is over', async () => {
  const world = new World();
  await world.be(null, 60_000);
  for (let i = 0; i < 100; i++) {
    await world.be(FULL, 1000);
    await world.be(null, 1000);
  }
  const begun = ['warn', 'writes are refused', { code: 'disk_full', reason: 'no space left for tables' }];
  assert.deepEqual(world.lines, [begun]);
  await world.be(null, 60_000);
  assert.deepEqual(world.lines.slice(1), [['info', 'writes are accepted again', { elapsedMs: 198_500 }]]);
});

test('writes that wait for the disk for a moment are not worth a line', async () => {
  const world = new World();
  for (let i = 0; i < 10; i++) {
    await world.be(new CairnError('overloaded', 'retry'), 1500);
    await world.be(null, 20_000);
  }
  assert.deepEqual(world.lines, []);
});
