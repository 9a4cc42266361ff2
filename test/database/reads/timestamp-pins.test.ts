import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { readTimestampAtMs } from '../../../src/base/times.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { SimNode } from '../../server/node/sim-node.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';

async function started(): Promise<{
  readonly node: SimNode;
  readonly timeIn: (ms: number) => number;
  readonly read: (at: number) => Promise<number | undefined>;
}> {
  const node = await SimNode.start(SimMachine.first(new Prng(1)));
  const key = hashKey(Buffer.from('a'), node.service.partitionCount);
  return {
    node,
    timeIn: (ms) => readTimestampAtMs(node.machine.clock.wallMs() + ms),
    read: async (at) => (await node.service.get(key, { at }))?.revision,
  };
}

test('a read at the time of now is answered', async () => {
  const { node, timeIn, read } = await started();
  const { revision } = await node.run(node.put('a', '1'));
  assert.equal(await node.run(read(timeIn(0))), revision);
});

test('a read at a time that is about to come waits, and has the writes up to then', async () => {
  const { node, timeIn, read } = await started();
  const [found, { revision }] = await node.run(Promise.all([read(timeIn(900)), node.put('a', '1')]));
  assert.equal(found, revision);
});

test('a later time is refused, and so is a revision that nothing can have yet', async () => {
  const { node, timeIn, read } = await started();
  for (const at of [timeIn(1100), timeIn(100) - 1]) await assert.rejects(node.run(read(at)), /is in the future/);
});

test('a watch can begin at the time of now, and not at one far ahead', async () => {
  const { node, timeIn } = await started();
  const ranges = [{ startKey: Buffer.from('a'), endKey: null }];
  const open = (since: number): Promise<{ close(): void }> =>
    node.run(node.node.service.openWatch({ ranges, since, withState: false, withPrevious: false }));
  (await open(timeIn(0))).close();
  await assert.rejects(open(timeIn(1100)), /is in the future; now is \d+ \(as times, \d{4}-\S+Z and \d{4}-\S+Z\)/);
});
