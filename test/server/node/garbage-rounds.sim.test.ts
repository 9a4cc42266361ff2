import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { History } from '../../../src/storage/engine/tree/history.ts';
import { Prng } from '../../../sim/prng.ts';
import { GarbageRounds } from '../../../src/server/node/garbage-rounds.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { SimNode } from './sim-node.ts';

const INTERVAL_MS = 1000;
/** Longer than the lead of the clock's bound. */
const WINDOW_MS = 8000;
const KEYS = Array.from({ length: 30 }, (_, i) => `key:${i}`);
const VALUE_BYTES = 4000;

class World {
  readonly machine: SimMachine;
  readonly node: SimNode;

  private constructor(machine: SimMachine, node: SimNode) {
    this.machine = machine;
    this.node = node;
  }

  /** With large values in a table. */
  static async start(ttlSeconds = 0, garbageIntervalMs = INTERVAL_MS): Promise<World> {
    const machine = SimMachine.first(new Prng(1));
    const node = await SimNode.start(machine, { historyWindowMs: WINDOW_MS, tuning: { garbageIntervalMs } });
    const world = new World(machine, node);
    const value = Buffer.alloc((VALUE_BYTES * 3) / 4);
    for (const key of KEYS) {
      machine.prng.fill(value);
      await node.run(node.put(key, `"${value.toString('base64')}"`, { ttlSeconds }));
    }
    await node.run(node.node.engine.flush());
    assert.ok(world.tableBytes > KEYS.length * VALUE_BYTES);
    return world;
  }

  get tableBytes(): number {
    return this.node.node.engine.stats().levels.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  async deleteKeys(keys = KEYS): Promise<void> {
    for (const key of keys) await this.node.run(this.node.delete(key));
  }

  async assertAtRest(): Promise<void> {
    const { disk, scheduler } = this.machine;
    const { mutationCount } = disk;
    await scheduler.runFor(60 * INTERVAL_MS);
    assert.equal(disk.mutationCount, mutationCount);
  }
}

const CAUSES: Readonly<Record<string, (world: World) => Promise<unknown>>> = {
  deleted: (world) => world.deleteKeys(),
  overwritten: async ({ node }) => {
    for (const key of KEYS) await node.run(node.put(key, '1'));
  },
  expired: ({ machine }) => machine.scheduler.runFor(1000),
};

for (const [cause, makeGarbage] of Object.entries(CAUSES)) {
  test(`Rule idle-nodes-come-to-rest: ${cause} values go behind the history window, then nothing is written`, async () => {
    const world = await World.start(cause === 'expired' ? 1 : 0);
    const { scheduler } = world.machine;
    const before = world.tableBytes;
    await makeGarbage(world);
    await scheduler.runFor(WINDOW_MS - 1000);
    assert.ok(world.tableBytes >= before);
    await scheduler.runFor(1000 + 3 * INTERVAL_MS);
    assert.ok(world.tableBytes < VALUE_BYTES, `${world.tableBytes} bytes`);
    assert.equal(await world.node.run(world.node.get('key:1')), cause === 'overwritten' ? '1' : null);
    await world.assertAtRest();
  });
}

for (const [cause, makeGarbage] of Object.entries(CAUSES)) {
  test(`the heartbeats of the etcd keyspace do not keep ${cause} values, and cause no further flush`, async () => {
    const world = await World.start(cause === 'expired' ? 1 : 0);
    const { engine, etcd } = world.node.node;
    await world.machine.scheduler.runFor(500);
    await world.node.run(etcd.keyspace.enable());
    await makeGarbage(world);
    // A table without tombstones is merged when its newest row, here a heartbeat, has left the window too.
    const windows = cause === 'overwritten' ? 2 : 1;
    await world.machine.scheduler.runFor(windows * WINDOW_MS + 3 * INTERVAL_MS);
    assert.ok(world.tableBytes < VALUE_BYTES, `${world.tableBytes} bytes`);
    await world.machine.scheduler.runFor(3 * WINDOW_MS);
    assert.equal(engine.stats().flushedTables, 2);
  });
}

test('a key that is renewed all the time, as the lock of a trigger is, does not keep deleted values', async () => {
  const world = await World.start();
  await world.deleteKeys();
  for (let passedMs = 0; passedMs < WINDOW_MS + 3 * INTERVAL_MS; passedMs += 1000) {
    await world.node.run(world.node.put('lock', '1', { ttlSeconds: 5 }));
    await world.machine.scheduler.runFor(1000);
  }
  assert.ok(world.tableBytes < VALUE_BYTES, `${world.tableBytes} bytes`);
});

test('a reader keeps what it sees, and the node writes nothing while it waits', async () => {
  const world = await World.start();
  const { engine, host } = world.node.node;
  const pin = engine.history.pin(host.now());
  await world.deleteKeys();
  await world.machine.scheduler.runFor(2 * WINDOW_MS);
  await world.assertAtRest();
  assert.ok(world.tableBytes > KEYS.length * VALUE_BYTES);
  pin.release();
  await world.machine.scheduler.runFor(2 * INTERVAL_MS);
  assert.ok(world.tableBytes < VALUE_BYTES);
});

test('a node that takes a write now and then gives the space back too, with few flushes', async () => {
  const world = await World.start(0, 100);
  const { node, machine } = world;
  await CAUSES['overwritten']!(world);
  for (let second = 0; second < 60; second++) {
    await node.run(node.put('heartbeat', String(second)));
    await machine.scheduler.runFor(1000);
  }
  assert.ok(world.tableBytes < VALUE_BYTES);
  assert.equal(node.node.engine.stats().flushedTables, 2);
});

/**
 * Counts the work of 200 rounds whose compactions have this size. Either there is always something to flush, and
 * each flush causes one compaction, or there is nothing to flush and always something to compact.
 */
async function workOf(
  writtenBytes: number,
  endless: 'flushes' | 'compactions',
): Promise<{ flushes: number; compactions: number }> {
  const work = { flushes: 0, compactions: 0 };
  const hasGarbage = (): boolean => endless === 'compactions' || work.compactions < work.flushes;
  const engine = {
    unflushedRevisions: endless === 'flushes' ? { oldest: 1, newest: 1, newestData: 1, newestDeletion: 0 } : null,
    pressure: 'none' as const,
    history: { attainableAt: (now: number) => now } as History,
    hasSpaceToFlush: () => Promise.resolve(true),
    flush: () => Promise.resolve(void work.flushes++),
    settled: () => Promise.resolve(),
    hasGarbageAt: () => Promise.resolve(hasGarbage()),
    collectGarbage: () =>
      Promise.resolve(hasGarbage() && ++work.compactions > 0 ? { readBytes: 0, writtenBytes, drainedTables: 0 } : null),
    trimScanCaches: () => undefined,
  };
  const rounds = new GarbageRounds({
    engine,
    host: { now: () => 1e9, raiseClockDurably: () => null },
    intervalMs: INTERVAL_MS,
  });
  for (let round = 0; round < 200; round++) await rounds.run();
  return work;
}

test('flushes wait only behind large compactions', async () => {
  const flushCount = async (writtenBytes: number): Promise<number> => (await workOf(writtenBytes, 'flushes')).flushes;
  assert.deepEqual([await flushCount(2 << 20), await flushCount(64 << 20), await flushCount(400 << 20)], [200, 8, 2]);
});

test('rounds write 32 MB each on average, however large one compaction is', async () => {
  for (const megabytes of [8, 20, 320]) {
    const { compactions } = await workOf(megabytes << 20, 'compactions');
    assert.equal(compactions * megabytes, 200 * 32);
  }
});

test('without space for the compaction, a node does not fill the disk again in each round', async () => {
  const world = await World.start();
  const { disk, scheduler } = world.machine;
  await world.deleteKeys(KEYS.slice(20));
  await world.node.run(world.node.node.engine.flush());
  const before = world.tableBytes;
  disk.inject({ operation: 'write', code: 'ENOSPC', path: /tables/, times: Infinity });
  disk.capacityBytes = disk.usedBytes + (1 << 20);
  await scheduler.runFor(3 * WINDOW_MS);
  await world.assertAtRest();
  assert.equal(world.tableBytes, before);
});
