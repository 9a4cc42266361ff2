import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import type { Watch } from '../../../src/database/watch/watch.ts';
import { SimNode } from '../../server/node/sim-node.ts';

const MIB = 1 << 20;

/** Opens one watch for each end of a range. They all get one change, of which the budget holds only one list. */
async function watchLargeValue(ends: readonly string[]) {
  const sizes = { memtableSizeBytes: 16 * MIB, logSegmentSizeBytes: 4 * MIB, maxValueBytes: MIB / 4 };
  const options = { ...sizes, maxEntryBytes: MIB / 2, tuning: { ringBytes: 2 * MIB }, memoryBudgetBytes: MIB };
  const sim = await SimNode.start(SimMachine.first(new Prng(1)), options);
  const watches: Watch[] = [];
  for (const end of ends) {
    const ranges = [{ startKey: Buffer.from('a'), endKey: Buffer.from(end) }];
    watches.push(await sim.run(sim.node.watches.open({ ranges, since: 0, withState: false, withPrevious: false })));
  }
  await sim.run(sim.put('a', JSON.stringify('x'.repeat(250_000))));
  return { sim, watches, memory: sim.node.memory };
}

async function nextChanges(watch: Watch) {
  for (;;) {
    const event = (await watch.next())!;
    if (event.kind === 'changes') return event.changes;
  }
}

test('Rule memory-is-budgeted: watches that read the same large list one after another hold one copy', async () => {
  const { sim, watches, memory } = await watchLargeValue('bbbbbb'.split(''));
  const lists = new Set();
  for (const watch of watches) lists.add(await sim.run(nextChanges(watch)));
  assert.equal(lists.size, 1);
  assert.ok(memory.usedBytes > 250_000 && memory.usedBytes < MIB);
  for (const watch of watches) watch.sent();
  assert.equal(memory.usedBytes, 0);
  await sim.run(sim.node.close());
});

test('watches of different large lists wait for memory, and only those of stalled clients end', async () => {
  const { sim, watches, memory } = await watchLargeValue('bcdefgh'.split(''));
  const stalled = watches.splice(0, 2);
  for (const watch of stalled) await sim.run(nextChanges(watch));
  const reading = watches.map(async (watch) => {
    assert.equal((await nextChanges(watch)).length, 1);
    assert.ok(memory.usedBytes < 1.5 * MIB);
    watch.sent();
  });
  await sim.run(Promise.all(reading), 30_000);
  assert.equal(stalled[0]!.refusal?.code, 'overloaded');
  for (const watch of stalled) watch.close();
  assert.equal(memory.usedBytes, 0);
  await sim.run(sim.node.close());
});
