import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import type { Clock } from '../../../../src/ports/clock.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { SimNode } from '../../../server/node/sim-node.ts';

/** How many entries are applied before the clock is read. */
const ENTRIES_PER_SLICE = 31;

/** The clock of a processor that is so slow that each slice ends when it reads the clock. */
function slowClock(clock: Clock): Clock {
  let lostMs = 0;
  return {
    wallMs: () => clock.wallMs(),
    monotonicMs: () => clock.monotonicMs() + (lostMs += 5),
    setTimer: (delayMs, callback) => clock.setTimer(delayMs, callback),
    defer: (callback) => clock.defer(callback),
  };
}

/**
 * One log record has writes of two partitions, which are applied one after the other. So the last
 * write of the first partition is answered before the second one is applied, although its revision
 * is later. A scan between the two revisions shows them in this order. So a client that got the
 * answer must see the other write too.
 */
test('on a node alone a client that has its answer reads every write that a scan shows without its own', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await SimNode.start(machine, { partitions: 2, clock: slowClock(machine.clock) });
  const keysOf = (partition: number): string[] =>
    Array.from({ length: 200 }, (_, i) => `key:${100 + i}`).filter(
      (name) => hashKey(Buffer.from(name), 2).partition === partition,
    );
  const first = keysOf(0).slice(0, ENTRIES_PER_SLICE);
  const last = first.pop()!;
  const [other] = keysOf(1);
  // All of this is one turn of the event loop.
  for (const key of first) void node.put(key, '1');
  void node.put(other!, '1');
  const scanning = node.scan();
  const reading = node.put(last, '1').then(() => node.get(other!));
  const seen = await node.run(reading);
  const keys = await node.run(scanning);
  assert.ok(keys.includes(other!) && !keys.includes(last), 'the scan lies between the two writes');
  assert.equal(seen, '1');
});

test('a few large entries of one partition are applied in several slices, and a reader waits only for its own index', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await SimNode.start(machine, {
    clock: slowClock(machine.clock),
    logSegmentSizeBytes: 1 << 20,
    tuning: { ringBytes: 1 << 20 },
  });
  const { host } = node.node;
  const group = host.groups[0]!;
  const firstIndex = group.appliedIndex + 1;
  const large = JSON.stringify('x'.repeat(14_000));
  const writing = Promise.all(Array.from('abcdef', (key) => node.put(key, large)));
  const appliedThen = host.whenReached(group, firstIndex)!.then(() => group.appliedIndex);
  assert.equal(await node.run(appliedThen), firstIndex + 4);
  await node.run(writing);
});
