import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { test } from 'node:test';
import { Cluster } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';

/** Until readyz, which says no all the time, says this. */
async function untilSays(cluster: Cluster, name: string, text: string): Promise<void> {
  await until(`readyz of ${name}: ${text}`, async () => {
    const { status, body } = await cluster.manage(name, '/readyz');
    assert.equal(status, 503, body);
    return body.includes(text);
  });
}

test('Rule new-directory-new-member: a new directory takes part only when every member has met it, so wiped disks never form a majority', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t), { started: ['n1', 'n2'] });
  afterwards(t, () => cluster.stopAll());
  for (const name of ['n1', 'n2']) await untilSays(cluster, name, 'waits for n3');
  await cluster.startNode('n3');
  await cluster.whole();

  await t.test('later starts need a majority only', async () => {
    await cluster.stopNode('n1', 'SIGKILL');
    await cluster.stopNode('n2', 'SIGKILL');
    await cluster.startNode('n2');
    await cluster.whole();
  });

  await t.test('two wiped disks of three wait for the node that knew them, which refuses them', async () => {
    await Promise.all(['n2', 'n3'].map((name) => cluster.stopNode(name, 'SIGKILL')));
    for (const name of ['n2', 'n3']) rmSync(cluster.directory(name), { recursive: true });
    await Promise.all(['n2', 'n3'].map((name) => cluster.startNode(name)));
    for (const name of ['n2', 'n3']) await untilSays(cluster, name, 'waits for n1');
    await cluster.startNode('n1');
    const { lines } = cluster.servers.get('n1')!;
    for (const name of ['n2', 'n3']) {
      const refusal = `node \\"${name}\\" had another data directory`;
      await until(`n1 says that it refuses ${name}`, () => lines.some((line) => line.includes(refusal)));
      await untilSays(cluster, name, 'waits for n1');
    }
  });
});
