import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterStatus } from '../../src/base/cluster-json.ts';
import { CairnClient, type HeldLock } from '../../src/client/index.ts';
import { hashKey } from '../../src/database/commands/key.ts';
import { Cluster, NODES } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';

/** So long that nobody looks at the lock again by itself: only the watch tells that it is free. */
const HOURS = { ttlSeconds: 36_000 };

async function keysOf(client: CairnClient, prefix: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of client.range({ prefix })) keys.push(key);
  return keys;
}

test('a lock outlives the leader of its partition, and the next one gets it when it is released', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t));
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  const clientOf = (...nodes: string[]): CairnClient => {
    const client = new CairnClient({ endpoints: nodes.map((node) => cluster.endpoint(node)) });
    afterwards(t, () => client.close());
    return client;
  };
  const { partition } = hashKey(Buffer.from('lock:{job}'), cluster.partitions);
  let leader = '';
  await until('n1 knows the leader', async () => {
    const { body } = await cluster.manage('n1', '/api/v1/cluster');
    leader = (JSON.parse(body) as ClusterStatus).partitions[partition]!.leader ?? '';
    return leader !== '';
  });
  const others = NODES.filter((node) => node !== leader);

  const first = clientOf(leader, ...others);
  let end!: () => void;
  const mayEnd = new Promise<void>((resolve) => (end = resolve));
  let holding!: Promise<void>;
  const { signal, token, key } = await new Promise<HeldLock>((resolve) => {
    holding = first.lock('job', { ttlSeconds: 15 }, (lock) => {
      resolve(lock);
      return mayEnd;
    });
  });
  const served: number[] = [];
  const waiters: Promise<void>[] = [];
  for (let i = 0; i < 3; i++) {
    waiters.push(clientOf(leader, ...others).lock('job', HOURS, () => void served.push(i)));
    await until(`${i + 1} wait`, async () => (await keysOf(first, 'lock-queue:')).length === i + 1);
  }

  await cluster.stopNode(leader, 'SIGKILL');
  for await (const { type } of clientOf(...others).watch({ key: `${key}:renewed` })) {
    if (type === 'put') break;
  }
  assert.equal(signal.aborted, false);
  const fenced = { compare: [{ key, revision: token }], success: [{ put: 'report', value: 'done' }] };
  assert.equal((await first.txn(fenced)).succeeded, true);
  end();
  await Promise.all([holding, ...waiters]);
  assert.deepEqual(served, [0, 1, 2]);
  assert.equal((await first.txn(fenced)).succeeded, false);
  assert.deepEqual(await keysOf(first, 'lock'), []);
});
