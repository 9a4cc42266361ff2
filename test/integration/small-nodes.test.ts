import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { localPort } from '../../bench/runner/loopback.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import type { RunningNode } from '../../src/main.js';
import { MIN_QUEUED_BYTES } from '../../src/server/node/memory-account.js';
import { afterwards, temporaryDirectory } from './data-directory.js';
import { startInProcess } from './node-in-process.js';

const MIB = 1 << 20;

async function startSmall(t: TestContext, flags: readonly string[]): Promise<RunningNode> {
  const node = await startInProcess(temporaryDirectory(t), flags, SILENT_LOGGER, { cores: 2, memoryBytes: 512 * MIB });
  afterwards(t, () => node.stop());
  return node;
}

test('the admission queues of a node with 512 MiB have the minimum size', async (t) => {
  const { queries, replicaReadServer, memory } = (await startSmall(t, [])).current;
  const { response, peer } = memory.queues;
  for (const queue of [queries.queue, queries.steps.queue, replicaReadServer.queue, response, peer]) {
    assert.throws(() => queue.wait({ bytes: MIN_QUEUED_BYTES, maxWaitMs: 1000 }), { code: 'overloaded' });
  }
});

test('idle nodes with 512 MiB forward all parts of the largest batch', async (t) => {
  const ids = ['n1', 'n2'];
  const port = await localPort(ids.length);
  const cluster = ids.map((id, i) => `${id}=127.0.0.1:${port + i}`).join();
  const flags = ['--cluster', cluster, '--partitions', '16', '--request-timeout', '60'];
  const nodes = await Promise.all(
    ids.map((id, i) => startSmall(t, [...flags, '--node-id', id, '--peer-port', `${port + i}`])),
  );
  const entries = Array.from({ length: 1024 }, (_, i) => [`key${i}`, 'x'.repeat((16 << 10) - 12)]);
  const body = JSON.stringify(Object.fromEntries(entries)).padEnd(16 * MIB);
  for (const [i, { httpPort }] of nodes.entries()) {
    const url = `http://127.0.0.1:${httpPort}/api/v1/kv`;
    // The count waits until all partitions have leaders.
    await (await fetch(`${url}/range?prefix=&count=true`)).arrayBuffer();
    const headers = { 'content-type': 'application/json', 'idempotency-key': `batch-${i}` };
    const response = await fetch(`${url}/batch`, { method: 'POST', headers, body });
    assert.equal(response.status, 200, (await response.text()).slice(0, 500));
  }
});
