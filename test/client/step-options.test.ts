import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { BinaryClient } from '../../src/client/client.ts';
import { jsonResponse, ScriptedCluster } from './scripted-cluster.ts';

const options = { deadlineMs: 600 };

const CALLS: Record<string, (client: BinaryClient) => Promise<unknown>> = {
  transaction: (client) => client.transaction(async (tx) => tx.put('a', await tx.get('b')), options),
  createIndex: (client) => client.createIndex('by-n', { prefix: 'a', fields: ['n'] }, options),
  waitForIndex: (client) => client.waitForIndex('by-n', options),
  batch: (client) =>
    client.batch(
      Array.from('abcdefgh', (put) => ({ put, value: 1 })),
      options,
    ),
};

test("a later step of a call names the caller's deadline, and not the time that was left", async () => {
  for (const [name, call] of Object.entries(CALLS)) {
    const cluster = new ScriptedCluster();
    cluster.leaders = [1, 2, 3, 1];
    await cluster.warmUp();
    // Only the first request gets its response.
    cluster.respond = (request) => {
      if (cluster.requests.length > 1) for (const node of ['n1', 'n2', 'n3']) cluster.holding.add(node);
      return request.indexes ? jsonResponse({ state: 'building' }) : undefined;
    };
    await assert.rejects(cluster.scheduler.run(call(cluster.client)), /the deadline of 600 ms passed/, name);
  }
});
