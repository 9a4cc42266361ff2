import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StepServer } from '../../../src/database/queries/step-server.ts';
import { query, QueryWorld } from './query-world.ts';

test('below cluster version 22, a query projects positions without sending one to another node', async (t) => {
  const world = await QueryWorld.start(3, { replicationFactor: 1, highestVersion: 21 });
  const keys = Array.from({ length: 20 }, (_, i) => `k:${10 + i}`);
  await world.fill(keys.map((key) => [key, '{"items":[{"n":1},{"n":2,"x":0}],"stars":{"4":0,"5":1},"x":0}']));
  const steps = t.mock.method(StepServer.prototype, 'handle');
  const json = JSON.stringify({ prefix: 'k:', fields: ['$.items[1].n', 'stars.5'], limit: 15 });
  const items = (await world.pages(json)).flatMap((page) => page.items);
  assert.deepEqual(
    items.map(({ key, value }) => [key, value]),
    keys.map((key) => [key, { items: [null, { n: 2 }], stars: { 5: 1 } }]),
  );
  const sent = steps.mock.calls.map(({ arguments: [step] }) => JSON.stringify(step.task.request));
  assert.ok(sent.length > 0 && sent.every((request) => !/items\[1\]|stars\.5/.test(request)));
  await world.run(query(world.service, JSON.stringify({ prefix: 'k:', fields: ['0'], explain: true })));
});
