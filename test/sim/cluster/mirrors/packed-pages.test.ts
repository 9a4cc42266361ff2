import assert from 'node:assert/strict';
import { test } from 'node:test';
import { staged, type Story } from '../../../../sim/cluster/mirrors/mirror-world.ts';

/** Each row has a page of its own, and there are more rows than the standby has credits. */
const SHAPE = { kind: 'standby', hasSourcePartitions: true, tuning: { mirror: { pageBytes: 1 } } } as const;

const manyAtOnce: Story = async (world) => {
  const keys = Array.from({ length: 80 }, (_, i) => `a/${i}`);
  const writing = Promise.all(keys.map((key) => world.writers.write(world.a, 'single', [{ key, value: '1' }])));
  const reading = async (): Promise<void> => {
    for (let i = 0; i < 40; i++) {
      await world.clients.multiGet(world.b, keys, { consistency: 'stale' });
      await world.scheduler.sleep(5);
    }
  };
  await world.run(Promise.all([writing, reading()]));
};

test('Rule mirrors-show-the-source: changes that come by partition show only when all have come', async () => {
  await staged({ ...SHAPE, roundTripMs: 60 }, manyAtOnce);
});

test('a standby with more partitions than its source gets packed changes', (t) =>
  staged({ ...SHAPE, sourcePartitions: 1, hasSourcePartitions: false }, async (world) => {
    const opening = t.mock.method(world.a.node.watches, 'open');
    await world.restart(world.b);
    await world.catchUp();
    assert.equal(opening.mock.calls[0]!.arguments[0].isPacked, true);
    await manyAtOnce(world);
  }));
