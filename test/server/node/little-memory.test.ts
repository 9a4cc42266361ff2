import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { INLINE_COMPRESSOR } from '../../../sim/ports/inline-compressor.ts';
import { MemoryTarget } from '../../../sim/ports/memory-target.ts';
import { SimExecutor } from '../../../sim/ports/sim-executor.ts';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import type { IndexMorselInput } from '../../../src/database/indexes/index-job.ts';
import { sleep } from '../../../src/ports/backoff.ts';
import { defaultSizes } from '../../../src/server/config/default-sizes.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { largeBlocks } from '../../../src/storage/engine/jobs/sync-block-source.ts';
import { SimNode } from './sim-node.ts';

const MIB = 1 << 20;
const LARGE_VALUES = {
  memtableSizeBytes: 16 * MIB,
  logSegmentSizeBytes: 16 * MIB,
  maxValueBytes: MIB / 2,
  maxEntryBytes: MIB / 2,
  tuning: { ringBytes: 2 * MIB },
};

async function nodeWith(memoryMib: number, options: Partial<NodeOptions> = {}): Promise<SimNode> {
  const { memoryShare } = defaultSizes({ cores: 2, memoryBytes: memoryMib * MIB });
  const node = await SimNode.start(SimMachine.first(new Prng(1)), { ...options, memoryShare });
  await node.run(node.node.membership.start());
  return node;
}

for (const [memoryMib, priority, readsAhead] of [
  [512, 'background', false],
  [1024, 'scan', true],
] as const) {
  test(`a node with ${memoryMib} MiB builds an index on its ${priority} threads`, async (t) => {
    const node = await nodeWith(memoryMib);
    await node.run(node.put('k', '{"n":1}'));
    const { mock: jobs } = t.mock.method(SimExecutor.prototype, 'run');
    await node.run(node.node.indexes.create('n', { prefix: 'k', fields: ['n'] }));
    await node.run(sleep(node.machine.clock, 1000), 2000);
    const builds = jobs.calls.map((call) => call.arguments).filter(([name]) => name === 'indexMorsel');
    assert.deepEqual(
      builds.map(([, input, used]) => [used, (input as IndexMorselInput).readsAhead]),
      [[priority, readsAhead]],
    );
    assert.equal((await node.run(node.node.indexes.get('n'))).readyPartitions, 1);
  });
}

for (const [memoryMib, parts, changes] of [
  [512, [2, 2, 1], [4, 1]],
  [1024, [5], [5]],
] as const) {
  test(`a node with ${memoryMib} MiB backs up 5 MiB in parts of ${parts.join(', ')} MiB`, async () => {
    const target = new MemoryTarget();
    const node = await nodeWith(memoryMib, {
      backups: { openTarget: () => target, compressor: INLINE_COMPRESSOR },
      ...LARGE_VALUES,
    });
    const value = JSON.stringify('x'.repeat(MIB / 4));
    const write = async (count: number, text = value): Promise<void> => {
      for (let i = 0; i < count; i++) assert.equal((await node.run(node.put(`k${i}`, text))).code, 'ok');
      await node.run(sleep(node.machine.clock, 1000), 2000);
    };
    const sizesIn = (folder: string): number[] =>
      [...target.files]
        .filter(([name]) => name.startsWith(folder) && name.endsWith('.gz'))
        .map(([, bytes]) => Math.round(gunzipSync(bytes).length / MIB))
        .filter((size) => size > 0);
    await write(20);
    await node.run(node.node.backups!.set({ address: '/backup', settings: {}, keep: '7d', baseEveryMs: 3_600_000 }));
    await node.run(sleep(node.machine.clock, 4000), 5000);
    // The first change after a quiet time ends a file at once.
    await write(1, '1');
    await write(16);
    await write(4);
    await node.run(sleep(node.machine.clock, 12_000), 13_000);
    assert.deepEqual([sizesIn('base/'), sizesIn('changes/')], [parts, changes]);
  });
}

test('a job reports the large blocks that it reads, so that its worker can collect them', async (t) => {
  const node = await nodeWith(512, LARGE_VALUES);
  await node.run(node.put('k1', JSON.stringify('x'.repeat(MIB / 4))));
  await node.run(node.put('k2', '{"n":1}'));
  await node.run(node.node.engine.flush());
  const { mock: reads } = t.mock.method(largeBlocks, 'onRead');
  await node.run(node.node.indexes.create('n', { prefix: 'k', fields: ['n'] }));
  await node.run(sleep(node.machine.clock, 1000), 2000);
  assert.deepEqual(
    reads.calls.map(({ arguments: [bytes] }) => Math.round(bytes / 1024)),
    [256],
  );
});
