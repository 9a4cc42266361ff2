import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BLOCKED } from '../../../../src/storage/engine/engine.js';
import { query, QueryWorld } from '../query-world.js';
import { createIndexes, fill, ROOMY, valuesOf } from './indexed-world.js';

test('`examined` depends neither on the rows of other prefixes nor on which values are on disk', async () => {
  const world = await QueryWorld.start(1, ROOMY);
  await createIndexes(world, { n: { prefix: '', fields: ['kind', 'n'] } });
  // The first range fills the page, and the second one replaces all its items.
  await fill(
    world,
    valuesOf(60, (n) => ({ kind: n < 30 ? 1 : 0, n }), 'mine:'),
  );
  const json = { prefix: 'mine:', filter: { kind: { $in: [0, 1] } }, sort: ['n'], limit: 5, index: 'n' };
  const examined = async (): Promise<unknown> => (await world.run(query(world.service, json))).plan.examined;
  assert.equal(await examined(), 10);

  // Only `read` finds a value, as if no block were in memory.
  const { engine } = world.nodes[0]!;
  const [lookup, read] = [engine.lookup.bind(engine), engine.read.bind(engine)];
  const blocked: typeof lookup = () => BLOCKED;
  const examinedOnDisk = async (): Promise<unknown> => {
    engine.lookup = blocked;
    engine.read = (...key) => {
      engine.lookup = lookup;
      const reading = read(...key);
      engine.lookup = blocked;
      return reading;
    };
    const count = await examined();
    Object.assign(engine, { lookup, read });
    return count;
  };
  assert.equal(await examinedOnDisk(), 10);
  await fill(
    world,
    valuesOf(180, (n) => ({ kind: 1, n: n / 3 }), 'other:'),
  );
  assert.equal(await examinedOnDisk(), 10);
});
