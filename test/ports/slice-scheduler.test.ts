import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Prng } from '../../sim/prng.ts';
import type { Timer } from '../../src/ports/clock.ts';
import { SliceScheduler, type SliceSchedulerOptions } from '../../src/ports/slice-scheduler.ts';

const BUDGET_MS = 4;

/** An event loop in which time passes only while tasks work. */
class Loop {
  readonly scheduler: SliceScheduler;
  readonly deferred: (() => void)[] = [];
  readonly timers: { readonly delayMs: number; readonly fire: () => void }[] = [];
  readonly #isCharged: boolean;
  #nowMs = 0;
  #costsMs: number[] = [];

  constructor({ accounting = 'charged', ...options }: Partial<SliceSchedulerOptions> = {}) {
    this.#isCharged = accounting === 'charged';
    this.scheduler = new SliceScheduler(this, { budgetMs: BUDGET_MS, accounting, ...options });
  }

  monotonicMs(): number {
    return this.#nowMs;
  }

  defer(callback: () => void): void {
    this.deferred.push(callback);
  }

  setTimer(delayMs: number, fire: () => void): Timer {
    this.timers.push({ delayMs, fire });
    return { cancel: () => undefined };
  }

  work(costMs: number): void {
    this.#nowMs += costMs;
    this.#costsMs.push(costMs);
    if (this.#isCharged) this.scheduler.charge(costMs);
  }

  /** Runs one loop turn, and returns the cost of each task that ran. */
  async turn(): Promise<number[]> {
    this.#costsMs = [];
    for (const callback of this.deferred.splice(0)) callback();
    await setImmediate();
    return this.#costsMs;
  }
}

test('timers and sockets get a turn between two long tasks', async () => {
  const loop = new Loop();
  loop.work(300);
  loop.scheduler.enqueue(() => loop.work(300));
  // The first of these turns is the end of the turn in which the first task ran.
  assert.deepEqual([await loop.turn(), await loop.turn()], [[], [300]]);
});

for (const accounting of ['charged', 'elapsed'] as const) {
  test(`the budget is renewed in the next loop turn (${accounting})`, async () => {
    const loop = new Loop({ accounting });
    assert.equal(loop.scheduler.isOver, false);
    loop.work(BUDGET_MS + 1);
    assert.equal(loop.scheduler.isOver, true);
    await loop.turn();
    assert.equal(loop.scheduler.isOver, false);
  });

  test(`random tasks run in order, use the whole budget, and exceed it by one task at most (${accounting})`, async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const prng = new Prng(seed);
      const maxTasksPerTurn = prng.pick([1, 3, Infinity]);
      const loop = new Loop({ accounting, maxTasksPerTurn });
      const order: number[] = [];
      let added = 0;
      for (let turn = 0; turn < 30 || order.length < added; turn++) {
        for (let count = turn < 30 ? prng.below(5) : 0; count > 0; count--) {
          const id = added++;
          const task = (): void => {
            order.push(id);
            loop.work(prng.pick([0, 0.25, 1, 3, 20]));
          };
          if (prng.chance(0.5)) loop.scheduler.enqueue(task);
          else void loop.scheduler.wait().then(task);
        }
        const costsMs = await loop.turn();
        const spentMs = costsMs.reduce((sum, ms) => sum + ms, 0);
        assert.ok(spentMs - (costsMs.at(-1) ?? 0) <= BUDGET_MS && costsMs.length <= maxTasksPerTurn, `seed ${seed}`);
        assert.ok(order.length === added || spentMs >= BUDGET_MS || costsMs.length === maxTasksPerTurn, `seed ${seed}`);
      }
      assert.deepEqual(order, [...order.keys()], `seed ${seed}`);
      await loop.turn();
      assert.equal(loop.deferred.length, 0, `seed ${seed}: an idle scheduler keeps the loop busy`);
    }
  });
}

test('background tasks get the rest of the budget, and one runs even if nothing is left', async () => {
  const loop = new Loop();
  for (let i = 0; i < 4; i++) loop.scheduler.enqueueBackground(() => loop.work(1));
  for (let i = 0; i < 3; i++) loop.scheduler.enqueue(() => loop.work(2));
  assert.deepEqual(await loop.turn(), [2, 2, 1]);
  assert.deepEqual(await loop.turn(), [2, 1, 1]);
  assert.deepEqual(await loop.turn(), [1]);
});

test('after an overrun, background tasks pause for as long while other tasks continue', async () => {
  const loop = new Loop();
  for (let i = 0; i < 2; i++) loop.scheduler.enqueueBackground(() => loop.work(20));
  assert.deepEqual(await loop.turn(), [20]);
  loop.scheduler.enqueue(() => loop.work(1));
  assert.deepEqual(await loop.turn(), [1]);
  assert.deepEqual(await loop.turn(), []);
  assert.equal(loop.deferred.length, 0);
  assert.equal(loop.timers[0]!.delayMs, 20);
  loop.timers[0]!.fire();
  assert.deepEqual(await loop.turn(), [20]);
});
