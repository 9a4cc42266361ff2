// On a node with little memory, all queues share one pool, in which each queue has a *quota* (ports/queue-pool.ts).
// With
// 512 MiB of memory, the pool has 180 MiB. These tests check that a full pool rejects requests, that the pool gets its
// bytes back, and that it still has room for large legitimate requests.

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { localPort } from '../../bench/runner/loopback.ts';
import type { CairnError } from '../../src/base/errors.ts';
import { SILENT_LOGGER } from '../../src/base/logger.ts';
import type { Outcome } from '../../src/database/commands/command.ts';
import { hashKey } from '../../src/database/commands/key.ts';
import { plainPut } from '../../src/database/commands/put.ts';
import type { RunningNode } from '../../src/main.ts';
import { MAX_QUEUED_BYTES } from '../../src/ports/queue-pool.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { startInProcess } from './node-in-process.ts';

const MIB = 1 << 20;

async function startSmallNode(t: TestContext, flags: readonly string[]): Promise<RunningNode> {
  const node = await startInProcess(temporaryDirectory(t), flags, SILENT_LOGGER, { cores: 2, memoryBytes: 512 * MIB });
  afterwards(t, () => node.stop());
  return node;
}

async function startSmallPair(t: TestContext, partitions: number): Promise<RunningNode[]> {
  const ids = ['n1', 'n2'];
  const port = await localPort(ids.length);
  const cluster = ids.map((id, i) => `${id}=127.0.0.1:${port + i}`).join();
  const flags = ['--cluster', cluster, '--partitions', `${partitions}`, '--request-timeout', '60'];
  return Promise.all(ids.map((id, i) => startSmallNode(t, [...flags, '--node-id', id, '--peer-port', `${port + i}`])));
}

test('the queues of a small node share a pool, and reopening the node releases the bytes of its closed queues', async (t) => {
  const node = await startSmallNode(t, ['--etcd-port', '0']);
  const { queuePool, queries } = node.current;
  const initialQuotas = queuePool.quotas;
  // memory-account.ts lists 15 queues. This node has no queue for plugin calls, and a mirror's writes add two quotas.
  assert.equal(initialQuotas.length, 16);
  // No queue reaches its own limit, but together they overfill the pool.
  for (const quota of initialQuotas) quota.add(MAX_QUEUED_BYTES / 2);
  assert.throws(() => queries.queue.wait({ bytes: 1, maxWaitMs: 1000 }), { code: 'overloaded', message: /180 MiB/ });
  // A split reopens the node in this way, within the same process.
  await node.reopen();
  assert.equal(node.current.queuePool, queuePool);
  assert.equal(queuePool.quotas.length, initialQuotas.length);
  // Only the queues that belong to the process keep their bytes, because their requests survive the reopening.
  assert.deepEqual(queuePool.quotas.flatMap(({ what, bytes }) => (bytes === 0 ? [] : [what])).sort(), [
    'large responses',
    'large responses to other nodes',
    'logins',
    'requests that wait for the end of a split',
  ]);
});

test('a follower with 512 MiB forwards a burst of 50 MB', async (t) => {
  const nodes = await startSmallPair(t, 1);
  const leads = ({ current }: RunningNode): boolean => current.host.groups[0]!.isServing;
  await until('the partition has a leader', () => nodes.some(leads));
  const { service } = nodes.find((node) => !leads(node))!.current;
  // The condition fails at the leader, so the result does not depend on the speed of the disk.
  const put = {
    ...plainPut(hashKey(Buffer.from('key'), 1), Buffer.alloc(1e6, '1')),
    condition: { exists: true },
  } as const;
  const writes = Array.from({ length: 50 }, () => new Promise<Outcome>((done) => service.write(put, done)));
  assert.ok(service.routing.heldBytes >= 50e6, `the router holds ${service.routing.heldBytes} bytes`);
  for (const write of writes) assert.equal(((await write) as CairnError).code, 'precondition_failed');
  for (const { what, bytes } of nodes.flatMap(({ current }) => current.queuePool.quotas)) assert.equal(bytes, 0, what);
});

test('idle nodes with 512 MiB forward all parts of the largest batch', async (t) => {
  const nodes = await startSmallPair(t, 16);
  // The body has exactly the maximum size of 16 MiB, and its keys are spread over all partitions.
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
