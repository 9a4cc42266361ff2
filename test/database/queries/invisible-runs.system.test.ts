import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node } from '../../../src/server/node/node.ts';
import { batch, deletionOf } from '../../../sim/writing.ts';
import { createIndexes, fill, ROOMY, valuesOf } from './planner/indexed-world.ts';
import { keysOf, PARTITIONS, query, QueryWorld } from './query-world.ts';

const prefix = 'order:';
const VALUES = valuesOf(3000, (n) => ({ n, kind: 1 }));
const EARLY = VALUES.filter((_, n) => n % 1400 === 100);

/** Only the first few keys exist at the revision. */
async function worldWithLaterKeys(nodes: number): Promise<{ world: QueryWorld; at: number }> {
  const world = await QueryWorld.start(nodes, { ...ROOMY, replicationFactor: 1 });
  await createIndexes(world, { n: { prefix, fields: ['n'] } });
  await fill(world, EARLY);
  const { revision: at } = await world.run(query(world.service, { prefix }));
  await fill(world, VALUES);
  return { world, at };
}

/** Each rest of a cursor takes so long, as if it had passed a hundred thousand keys. */
function slowDown(world: QueryWorld, { engine }: Node, restMs: number): { rests: number } {
  const count = { rests: 0 };
  const scan = engine.scan.bind(engine);
  engine.scan = (range) => {
    const cursor = scan(range);
    const load = cursor.load.bind(cursor);
    cursor.load = async () => {
      count.rests++;
      await new Promise<void>((resolve) => world.scheduler.schedule(restMs, resolve));
      return load();
    };
    return cursor;
  };
  return count;
}

/** Returns a function that tells the rests of each step since its last call. */
function watchSteps({ queries: { steps } }: Node, count: { rests: number }): () => number[] {
  const handle = steps.handle.bind(steps);
  const restsOfSteps: number[] = [];
  steps.handle = async (step, timeoutMs) => {
    const before = count.rests;
    return handle(step, timeoutMs).finally(() => restsOfSteps.push(count.rests - before));
  };
  return () => restsOfSteps.splice(0);
}

test('a step ends among keys that were written after its timestamp, and the next one goes on there', async () => {
  const { world, at } = await worldWithLaterKeys(2);
  const other = world.nodes[1]!;
  await fill(
    world,
    valuesOf(3000, (n) => ({ n: 200 + n / 4 }), `${prefix}00200`),
  );
  const count = slowDown(world, other, 300);
  const takeRestsOfSteps = watchSteps(other, count);
  const keys = EARLY.map(([key]) => key);
  for (const [more, expected] of [
    [{ index: false }, keys],
    [{ index: 'n', sort: ['n'] }, keys],
    [{ index: 'n', sort: ['-n'] }, keys.toReversed()],
  ] as const) {
    assert.deepEqual(keysOf(await world.run(query(world.service, { prefix, at, ...more }))), expected);
    const restsOfSteps = takeRestsOfSteps();
    assert.ok(restsOfSteps.length > 2 && Math.max(...restsOfSteps) <= 1, restsOfSteps.join());
  }
});

for (const more of [{ index: false }, { index: 'n', sort: ['n'] }, { index: 'n', sort: ['-n'] }]) {
  test(`a step ends among deleted keys, and later queries seek over them: ${JSON.stringify(more)}`, async () => {
    const world = await QueryWorld.start(2, { ...ROOMY, replicationFactor: 1 });
    const other = world.nodes[1]!;
    await createIndexes(world, { n: { prefix, fields: ['n'] } });
    await fill(world, VALUES);
    const keys = [VALUES[0]![0], VALUES[2900]![0]];
    const deletions = VALUES.flatMap(([key]) => (keys.includes(key) ? [] : [deletionOf(PARTITIONS, key)]));
    while (deletions.length > 0) await world.run(batch(world.service, deletions.splice(0, 400)));
    const takeRestsOfSteps = watchSteps(other, slowDown(world, other, 300));
    const ask = async (): Promise<number[]> => {
      const found = keysOf(await world.run(query(world.service, { prefix, ...more })));
      assert.deepEqual(found, more.sort?.[0] === '-n' ? keys.toReversed() : keys);
      return takeRestsOfSteps();
    };
    const first = await ask();
    assert.ok(first.length > 2 && Math.max(...first) <= 2, first.join());
    await ask();
    assert.deepEqual(await ask(), [0]);
  });
}

test('a timeout holds although the search for a better index is slow, and ends that search', async () => {
  const { world, at } = await worldWithLaterKeys(1);
  const count = slowDown(world, world.nodes[0]!, 1000);
  const { clock } = world.machines[0]!;
  const beganMs = clock.monotonicMs();
  const slow = query(world.service, { prefix, at, filter: { kind: 1 }, timeout: 0.1 });
  await assert.rejects(world.run(slow), { code: 'query_too_slow' });
  assert.ok(clock.monotonicMs() - beganMs < 1000);
  await world.scheduler.runFor(10_000);
  assert.ok(count.rests <= 3, `${count.rests} rests`);
});
