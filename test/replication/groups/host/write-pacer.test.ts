import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { Scheduler } from '../../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../../sim/ports/sim-clock.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { WritePacer } from '../../../../src/replication/groups/host/write-pacer.ts';

const COMMIT_MS = 3;
const BYTES_PER_MS = 1000;

/** Each byte that this leader appends fills `overhead` bytes of memtables. */
function newWorld(overhead = 1) {
  const scheduler = new Scheduler(new Prng(1));
  const clock = new SimClock(scheduler);
  const engine = { pacedBytesPerMs: BYTES_PER_MS, filledBytes: 0 };
  const pacer = new WritePacer(engine, clock);
  /** Resolves with the time until the response. */
  const write = (bytes: number, outcome: CairnError | null = null): Promise<number> =>
    new Promise((resolve) => {
      const startMs = clock.monotonicMs();
      const done = pacer.paced<null>(() => resolve(clock.monotonicMs() - startMs), bytes, startMs);
      engine.filledBytes += overhead * bytes;
      clock.setTimer(COMMIT_MS, () => done(outcome));
    });
  const keepWriting = (writers: number, bytes: number): void => {
    const next = (): void => void write(bytes).then(next);
    for (let i = 0; i < writers; i++) next();
  };
  return { scheduler, engine, pacer, write, keepWriting };
}

test("the writes of a leader fill memtables at the engine's rate, whatever their size, number and overhead", async () => {
  for (const [writers, bytes, overhead] of [
    [100, 2000, 1],
    [4, 50_000, 1],
    [40, 1000, 3],
  ] as const) {
    const { scheduler, engine, keepWriting } = newWorld(overhead);
    keepWriting(writers, bytes);
    await scheduler.runFor(2000);
    const before = engine.filledBytes;
    await scheduler.runFor(4000);
    const share = (engine.filledBytes - before) / 4000 / BYTES_PER_MS;
    assert.ok(share > 0.9 && share < 1.1, `${share} with ${writers} writers of ${bytes} bytes`);
  }
});

test('a small write and a failed write do not wait behind large writes, and no write waits for more than 500 ms', async () => {
  const { scheduler, write, keepWriting } = newWorld();
  keepWriting(100, 2000);
  await scheduler.runFor(1000);
  assert.ok((await scheduler.run(write(20))) < COMMIT_MS + 1);
  assert.ok((await scheduler.run(write(2000, new CairnError('not_leader', 'lost')))) < COMMIT_MS + 1);
  assert.ok(Math.abs((await scheduler.run(write(1e7))) - 500) <= 4);
});

test('a node that closes sends each delayed response at once, and only once', async () => {
  const { scheduler, pacer } = newWorld();
  let answers = 0;
  for (let i = 0; i < 3; i++) pacer.paced<null>(() => answers++, 100_000, 0)(null);
  assert.equal(answers, 0);
  pacer.close();
  pacer.answerAll();
  pacer.paced<null>(() => answers++, 100_000, 0)(null);
  assert.equal(answers, 4);
  await scheduler.runFor(1000);
  assert.equal(answers, 4);
});
