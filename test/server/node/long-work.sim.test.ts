// Long work shares the compactor or its worker with the compactions that writes need. Each test runs such work beside
// clients that write faster than the node can compact.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { sleep } from '../../../src/ports/backoff.ts';
import type { Node } from '../../../src/server/node/node.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { directoryKeys, testKey } from '../../encoding/codec/test-keys.ts';
import { aloneOn } from './alone.ts';
import { KIB, write } from './filling.ts';
import { SimNode } from './sim-node.ts';

const SLICE_MS = 300;
const LIMIT_MS = 180_000;
/** With this limit, all data stays in level 1, and a compaction of level 0 rewrites all of it. */
const ONE_LEVEL = { levelBaseSizeBytes: 1 << 24 };
const THREE_LEVELS = { levelBaseSizeBytes: 64 * KIB };

/** Returns a node that has just started, with about 30 tables, of which one is in level 0. Its compactions are slow. */
async function restarted(
  tuning: NonNullable<NodeOptions['tuning']>,
  options: Partial<NodeOptions> = {},
): Promise<SimNode> {
  const shared = { memtableSizeBytes: 64 * KIB, historyWindowMs: 1000, tuning };
  const first = await SimNode.start(SimMachine.first(new Prng(1)), shared);
  await write(first, 0, 450);
  await first.run(first.node.compact());
  for (const key of ['a', 'z']) await first.run(first.put(key, '1'));
  await first.run(first.node.engine.flush());
  await first.run(first.node.engine.settled());
  await first.run(first.node.close());

  const machine = first.machine.restart(new Prng(2));
  const { executor } = aloneOn(machine);
  const run = executor.run.bind(executor);
  executor.run = async (name, input, priority) => {
    if (name === 'compactionSlice') await sleep(machine.clock, SLICE_MS);
    return run(name, input, priority);
  };
  return SimNode.start(machine, { ...shared, ...options, executor });
}

/** Four clients write from the start of the first merge until `work` ends. Fails if a write is rejected. */
async function writeDuring(node: SimNode, work: Promise<unknown>, keyOf: (count: number) => string): Promise<void> {
  const { clock, prng, scheduler } = node.machine;
  const endMs = scheduler.nowMs + LIMIT_MS;
  let [hasEnded, count] = [false, 0];
  const client = async (): Promise<void> => {
    while (!node.node.engine.stats().compactionRunning) await sleep(clock, 10);
    await sleep(clock, SLICE_MS);
    while (!hasEnded) {
      assert.ok(scheduler.nowMs < endMs, 'the work does not end');
      const value = Array.from({ length: 70 }, () => prng.uint32().toString(36)).join('');
      assert.equal((await node.put(keyOf(count++), `"${value}"`)).code, 'ok');
      await sleep(clock, 10);
    }
  };
  await node.run(Promise.all([work.then(() => (hasEnded = true)), client(), client(), client(), client()]));
  assert.ok(count > 500, `only ${count} writes`);
}

const KEY_ORDERS: Record<string, (count: number) => string> = {
  scattered: (count) => `key:${(count * 7919) % 100_003}`,
  ascending: (count) => `log:${1e9 + count}`,
};

for (const [shape, tuning] of Object.entries({ 'one level': ONE_LEVEL, 'three levels': THREE_LEVELS })) {
  for (const [order, keyOf] of Object.entries(KEY_ORDERS)) {
    test(`Rules manual-compactions-end and long-work-paces-writes: a compaction of ${shape} ends beside writes of ${order} keys, and rejects none`, async () => {
      const node = await restarted(tuning);
      await writeDuring(node, node.node.compact(), keyOf);
    });
  }

  test(`Rule long-work-paces-writes: a key rotation of ${shape} ends beside writes, and rejects none`, async () => {
    const node = await restarted(tuning, { encryptionKeys: directoryKeys(testKey(1)) });
    const rotation = async (): Promise<void> => {
      while (node.node.encryption.status().bytesLeft > 0) await sleep(node.machine.clock, 100);
    };
    await writeDuring(node, rotation(), KEY_ORDERS.scattered!);
  });
}

const CLEANUPS: Record<string, (node: Node) => Promise<unknown>> = {
  'a collection of garbage': ({ engine }) => engine.collectGarbage(),
  'a purge': ({ engine, host }) => engine.purge(host.now(), () => Promise.resolve()),
};

for (const [name, cleanUp] of Object.entries(CLEANUPS)) {
  test(`Rule long-work-paces-writes: writes that begin during ${name} are not rejected`, async () => {
    const node = await restarted({ ...ONE_LEVEL, garbageIntervalMs: 1e9 });
    const { engine, host } = node.node;
    for (const key of ['a', 'z']) await node.run(node.delete(key));
    await node.run(engine.flush());
    await node.machine.scheduler.runFor(3000);
    await node.run(Promise.resolve(host.raiseClockDurably(host.now())));
    // A collection resolves only when the compactor is idle.
    const work = Promise.race([cleanUp(node.node), sleep(node.machine.clock, 60_000)]);
    await writeDuring(node, work, KEY_ORDERS.scattered!);
  });
}

test('a long manual compaction of an idle node does not lower the pace of later writes', async () => {
  const node = await restarted(ONE_LEVEL);
  const { engine } = node.node;
  await node.run(engine.compact());
  const pace = engine.pacedBytesPerMs;
  await node.run(engine.compact());
  await node.machine.scheduler.runFor(60_000);
  assert.ok(engine.pacedBytesPerMs > 0.9 * pace);
});
