import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { DEFAULT_HOLD_LIMITS, type Consumer } from '../../../src/database/watch/consumer.ts';
import { KIB, leaveFree, start, valueOf } from './filling.ts';
import type { SimNode } from './sim-node.ts';

/** The reserve is three memtables and one segment. */
const SIZES = { memtableSizeBytes: 64 * KIB, logSegmentSizeBytes: 64 * KIB, historyWindowMs: 0 };
const RESERVE_BYTES = 256 * KIB;

/** A node with six reserves of free space, and a consumer that never advances. */
async function startWithStuckConsumer(): Promise<{ node: SimNode; consumer: Consumer; checkpoint: number }> {
  const node = await start(SimMachine.first(new Prng(1)), SIZES);
  leaveFree(node.machine, 6 * RESERVE_BYTES);
  const checkpoint = node.node.host.now();
  const fetchCheckpoint = (): Promise<number> => Promise.resolve(checkpoint);
  const consumer = node.node.consumers.add({ ...DEFAULT_HOLD_LIMITS, name: 'feed', isOn: () => true, fetchCheckpoint });
  return { node, consumer, checkpoint };
}

/** Overwrites one key with about this many bytes. Every write must succeed. */
async function overwrite(node: SimNode, bytes: number): Promise<void> {
  for (let i = 0; i < bytes / (4 * KIB); i++) {
    assert.equal((await node.run(node.put('key', valueOf(`key:${i}`)))).code, 'ok');
    await node.machine.scheduler.runFor(500);
  }
}

test('Rule consumers-keep-their-history: a small disk holds history, and drops it before it rejects a write', async () => {
  const { node, checkpoint } = await startWithStuckConsumer();
  const { engine } = node.node;
  await overwrite(node, RESERVE_BYTES);
  await node.run(engine.compact());
  assert.equal(engine.history.floor, checkpoint);
  await overwrite(node, 7 * RESERVE_BYTES);
  assert.ok(engine.history.floor > checkpoint);
});

test('a failed measurement of the disk does not end a retention hold', async (t) => {
  const { node, consumer } = await startWithStuckConsumer();
  await overwrite(node, RESERVE_BYTES);
  t.mock.method(node.machine.disk, 'freeBytes', () => Promise.reject(new Error('the disk does not respond')));
  await node.machine.scheduler.runFor(2 * DEFAULT_HOLD_LIMITS.historyPollMs);
  assert.deepEqual([consumer.hasRoom, node.node.engine.space.isInReserve], [true, false]);
});
