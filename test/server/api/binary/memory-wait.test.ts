import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryBudget } from '../../../../src/ports/memory-budget.ts';
import { until } from '../../../integration/data-directory.ts';
import { bytes, ManualClock, RawClient, startServer } from './harness.ts';

const key = bytes('large');

for (const [kind, read] of Object.entries({ get: { get: { key } }, multiGet: { multiGet: { keys: [key] } } })) {
  test(`a ${kind} waits 12 seconds for the memory of its response, and is then rejected`, async (t) => {
    const clock = new ManualClock();
    const memory = new MemoryBudget(1 << 20, clock);
    const { server } = await startServer(t, {}, clock, { memory });
    const client = await RawClient.open(t, server.port);
    client.send({ id: 2, put: { key, value: bytes(JSON.stringify('x'.repeat(500_000))) } });
    assert.equal((await client.next())!.body, 'put');
    // The first share fills the budget, and the second share takes the overdraft.
    for (let i = 0; i < 2; i++) assert.ok(memory.share('response').tryGrow(700_000));
    client.send({ id: 3, ...read });
    await until('the read waits', () => memory.queues.response.length === 1);
    clock.advance(11_900);
    assert.equal(memory.queues.response.length, 1);
    clock.advance(200);
    assert.equal(memory.queues.response.length, 0);
    assert.equal((await client.next())!.error?.code, 'overloaded');
  });
}
