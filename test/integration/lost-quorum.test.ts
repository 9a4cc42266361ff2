import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from './cluster-processes.ts';
import { afterwards, inParallel, temporaryDirectory, until } from './data-directory.ts';
import { member } from './http-call.ts';

/** Keys that fall into all partitions. */
const KEYS = Array.from({ length: 100 }, (_, i) => `key:${i}`);

async function assertStaleReads(cluster: Cluster, node: string): Promise<void> {
  await inParallel(KEYS.length, 16, async (i) => {
    const { status, headers, body } = await cluster.call(node, 'GET', `/api/v1/kv/${KEYS[i]}?consistency=stale`);
    assert.equal(status, 200, body);
    assert.equal(member(body, 'value'), KEYS[i]);
    assert.match(String(headers['x-cairn-staleness-ms']), /^[1-9]\d*$/);
  });
}

test('one of three nodes is left: stale reads show all it has, also what nobody had read from it before', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t));
  afterwards(t, () => cluster.stopAll());
  const post = async (node: string, path: string, body: unknown): Promise<boolean> =>
    (await cluster.call(node, 'POST', path, JSON.stringify(body))).status === 200;
  const values = Object.fromEntries(KEYS.map((key) => [key, key]));
  await until('all is written', () => post('n1', '/api/v1/kv/batch', values));
  // When that is answered, n3 has applied all of it.
  await until('n3 has it', () => post('n3', '/api/v1/kv/batch/get', { keys: KEYS }));
  await Promise.all([cluster.stopNode('n1', 'SIGKILL'), cluster.stopNode('n2', 'SIGKILL')]);
  await assertStaleReads(cluster, 'n3');

  await t.test('and again when that one has been restarted', async () => {
    assert.equal(await cluster.stopNode('n3', 'SIGTERM'), 0);
    await cluster.startNode('n3');
    await assertStaleReads(cluster, 'n3');
  });
});
