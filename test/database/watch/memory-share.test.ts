import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { ALL_KEYS } from '../../../src/base/key-ranges.ts';
import { historyGone } from '../../../src/storage/engine/history-gone.ts';
import { SimNode } from '../../server/node/sim-node.ts';

const MIB = 1 << 20;
const PUTS = 40;

test('a node in a small container keeps fewer recent changes, and a stalled watch still gets all changes', async () => {
  const sizes = { memtableSizeBytes: 16 * MIB, logSegmentSizeBytes: 4 * MIB, maxValueBytes: MIB / 4 };
  const options = { ...sizes, maxEntryBytes: MIB / 2, tuning: { ringBytes: 2 * MIB }, memoryShare: 1 / 8 };
  const sim = await SimNode.start(SimMachine.first(new Prng(1)), options);
  const { watches } = sim.node;
  const watch = await sim.run(watches.open({ ranges: [ALL_KEYS], since: 0, withState: false, withPrevious: false }));
  const value = JSON.stringify('x'.repeat(250_000));
  for (let i = 0; i < PUTS; i++) await sim.run(sim.put(`key${i}`, value));
  const { bytes } = watches.recent;
  assert.ok(bytes > 4 * MIB && bytes <= 8 * MIB, `${bytes} bytes`);

  let delivered = 0;
  for (let events = 0; events < 2 * PUTS && delivered < PUTS; events++) {
    const event = await sim.run(watch.next());
    if (event?.kind === 'changes') delivered += event.changes.length;
  }
  assert.equal(delivered, PUTS);
  watch.close();
  await sim.run(sim.node.close());
});

test('the read of a watch is abandoned when the watch is closed', async (t) => {
  const sim = await SimNode.start(SimMachine.first(new Prng(1)));
  const { watches } = sim.node;
  const { revision: since } = await sim.run(sim.put('a', '1'));
  await sim.run(sim.put('b', '1'));
  const reads = t.mock.method(watches.stored, 'versions');
  const watch = await sim.run(watches.open({ ranges: [ALL_KEYS], since, withState: false, withPrevious: false }));
  assert.equal((await sim.run(watch.next()))?.kind, 'changes');
  const { isAbandoned } = reads.mock.calls[0]!.arguments[1];
  assert.equal(isAbandoned?.(), false);
  watch.close();
  assert.equal(isAbandoned?.(), true);
  await sim.run(sim.node.close());
});

test('an abandoned read asks no other node, and so does not claim that the history is gone', async (t) => {
  const sim = await SimNode.start(SimMachine.first(new Prng(1)));
  const { reader } = sim.node.watches;
  t.mock.method(reader, 'readHere', () => Promise.reject(historyGone(1, 2)));
  const keys = { ranges: [ALL_KEYS], partitions: [0], withPrevious: false };
  const request = { ...keys, after: 1, within: null, upTo: 3, maxBytes: MIB, isAbandoned: () => true };
  await assert.rejects(sim.run(reader.read(request, () => 0)), { code: 'unavailable' });
  await sim.run(sim.node.close());
});
