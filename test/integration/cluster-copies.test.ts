import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { test } from 'node:test';
import { Cluster } from './cluster-processes.ts';
import { afterwards, temporaryDirectory } from './data-directory.ts';

test('Rule copies-never-mix: copies of two directories run beside the original as a separate cluster', async (t) => {
  const original = await Cluster.start(temporaryDirectory(t), { partitions: 2 });
  afterwards(t, () => original.stopAll());
  const staging = await Cluster.start(temporaryDirectory(t), { partitions: 2, started: [] });
  afterwards(t, () => staging.stopAll());
  const write = async (cluster: Cluster, key: string) => {
    await cluster.whole();
    assert.equal((await cluster.call('n1', 'PUT', `/api/v1/kv/${key}`, '{"value":1}')).status, 200);
  };
  const statuses = (cluster: Cluster) =>
    Promise.all(
      ['both', 'original', 'copy'].map(async (key) => (await cluster.read('n1', `/api/v1/kv/${key}`)).status),
    );

  await write(original, 'both');
  const copied = ['n1', 'n2'];
  await Promise.all(copied.map((name) => original.stopNode(name, 'SIGKILL')));
  for (const name of copied) cpSync(original.directory(name), staging.directory(name), { recursive: true });
  // The original n2 stays down, so nothing but its options tells its copy from a node that has moved.
  await original.startNode('n1');
  await Promise.all(copied.map((name) => staging.startNode(name)));
  await Promise.all([write(original, 'original'), write(staging, 'copy')]);

  assert.deepEqual(await statuses(original), [200, 200, 404]);
  assert.deepEqual(await statuses(staging), [200, 404, 200]);
});
