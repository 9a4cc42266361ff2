import assert from 'node:assert/strict';
import { test } from 'node:test';
import { answered, TxnWorld } from './txn-world.ts';

test('of two transactions that each compare the key that the other writes, only one succeeds', async (t) => {
  const world = new TxnWorld(1, 1);
  t.after(() => world.cluster.stopAll());
  await world.start();
  const [a, b] = world.keysApart(2) as [string, string];
  // The first key chooses the primary partition, so each transaction locks only the key that it does not write.
  const racing = [
    world.txn(world.nodes[0]!, { if: { [a]: 0, [b]: 0 }, put: { [a]: 1 } }),
    world.txn(world.nodes[0]!, { if: { [b]: 0, [a]: 0 }, put: { [b]: 1 } }),
  ];
  const outcomes = await world.run(Promise.all(racing));
  assert.equal(outcomes.filter((outcome) => answered(outcome).succeeded).length, 1);
});
