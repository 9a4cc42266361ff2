import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nextTurn, SLICE_MS } from '../../../src/ports/slice.ts';
import { QuerySlices } from '../../../src/database/queries/query-slices.ts';

const STEP_MS = 0.25;

/** Time passes only while queries work. */
class Loop {
  nowMs = 0;
  turn = 0;
  longestTurnMs = 0;
  readonly slices = new QuerySlices(this);

  monotonicMs(): number {
    return this.nowMs;
  }

  defer(callback: () => void): void {
    setImmediate(callback);
  }

  setTimer(): never {
    assert.fail('queries need no timer');
  }

  /** Works as a scan does, which looks at its slice before a read and after each key. */
  async query(steps: number): Promise<number> {
    const slice = this.slices.slice();
    for (let left = steps; left > 0;) {
      if (slice.isOver) await slice.turn();
      do this.nowMs += STEP_MS;
      while (--left > 0 && !slice.step());
      await Promise.resolve();
    }
    return this.turn;
  }

  async watch<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void work.then(() => (isDone = true));
    for (; !isDone; this.turn++) {
      const startMs = this.nowMs;
      await nextTurn(this);
      this.longestTurnMs = Math.max(this.longestTurnMs, this.nowMs - startMs);
    }
    return work;
  }
}

test('64 long queries share one slice of each loop turn evenly', async () => {
  const loop = new Loop();
  const ends = await loop.watch(Promise.all(Array.from({ length: 64 }, () => loop.query(200))));
  assert.ok(loop.longestTurnMs <= SLICE_MS + 4 * STEP_MS, `a turn took ${loop.longestTurnMs} ms`);
  assert.ok(Math.min(...ends) > 0.5 * Math.max(...ends), 'none is served before the others');
});

test('a short query does not wait for long ones', async () => {
  const loop = new Loop();
  const long = loop.watch(Promise.all(Array.from({ length: 63 }, () => loop.query(100))));
  while (loop.turn < 300) await nextTurn(loop);
  const { turn } = loop;
  assert.ok((await loop.query(10)) <= turn + 2);
  await long;
});
