import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionAtMs } from '../../../src/base/times.ts';
import { ClockCeiling } from '../../../sim/checkers/clock-ceiling.ts';

const START_MS = Date.UTC(2026, 0, 1);
const DAY_MS = 86_400_000;

class World {
  nowMs = 0;
  readonly offsetsMs: number[];
  readonly ceiling: ClockCeiling;

  constructor(
    offsetsMs: number[],
    groups: readonly (readonly string[])[] | number = [[...offsetsMs.keys()].map(String)],
  ) {
    this.offsetsMs = offsetsMs;
    this.ceiling = new ClockCeiling({
      wallMs: () => new Map(this.offsetsMs.map((offset, i) => [String(i), START_MS + this.nowMs + offset])),
      groups,
      nowMs: () => this.nowMs,
      fastestRate: 1,
    });
    this.ceiling.look();
  }

  check(aheadMs: number): void {
    this.ceiling.check(revisionAtMs(START_MS + this.nowMs + aheadMs), 'revision');
  }
}

test('a revision may be half a second ahead of the median clock, whatever a minority shows', () => {
  const world = new World([0, 0, DAY_MS]);
  world.check(500);
  assert.throws(() => world.check(600), /Rule revisions-only-rise: .* 90 ms ahead/);
  world.nowMs += 10_000;
  world.check(500);
  assert.throws(() => world.check(DAY_MS));
});

test('what most clocks once showed is not too far ahead, also after they were set back', () => {
  const world = new World([0, 0, 0]);
  world.offsetsMs[0] = world.offsetsMs[1] = 5000;
  world.ceiling.look();
  world.offsetsMs[0] = world.offsetsMs[1] = -DAY_MS;
  world.nowMs += 1000;
  world.check(5500);
  assert.throws(() => world.check(5600));
});

test('a restart may go on at the durable bound', () => {
  const world = new World([0, 0, 0, 0, DAY_MS]);
  world.ceiling.crashed(3000);
  world.check(3500);
  assert.throws(() => world.check(3600));
});

test('if groups have different voters, the group whose clocks are furthest ahead counts', () => {
  const offsetsMs = [0, 0, 0, 2000, 2000];
  new World(offsetsMs, [
    ['0', '1', '3'],
    ['0', '3', '4'],
  ]).check(2500);
  assert.throws(() => new World(offsetsMs, [['0', '1', '3']]).check(2500));
});

test('if nodes come and go, the clocks that are furthest ahead may meet in one group', () => {
  new World([0, 0, 0, 2000, 2000], 3).check(2500);
  assert.throws(() => new World([0, 0, 0, 0, 2000], 3).check(2500));
});

test('the ceiling tells when it reached an instant: gradually, or when most clocks jumped', () => {
  const world = new World([0, 0, 0]);
  const { ceiling } = world;
  const inMs = (durationMs: number): number => ceiling.reachedAtMs(START_MS + durationMs);
  assert.equal(inMs(10_510), 10_000, 'not yet, but known');
  world.nowMs = 4000;
  ceiling.look();
  assert.equal(inMs(1510), 1000);
  world.offsetsMs[0] = world.offsetsMs[1] = DAY_MS;
  ceiling.look();
  assert.equal(inMs(3_600_000), 4000);
  assert.equal(inMs(DAY_MS + 5510), 5000);
});
