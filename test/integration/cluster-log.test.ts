import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, NODES } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';

const LOST = 'partitions have no leader';
const BACK = 'all partitions have a leader again';
/** See `monitorLeaders`. */
const MAX_LINES_AN_OUTAGE = 7;

/** The lines of the node's log with that message. */
function said(cluster: Cluster, node: string, message: string): Record<string, unknown>[] {
  const lines = cluster.servers.get(node)!.lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  return lines.filter(({ msg }) => String(msg).startsWith(message));
}

test('what a node of a cluster logs of its start and of a lost majority', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t), { started: ['n1'], partitions: 64 });
  afterwards(t, () => cluster.stopAll());

  await t.test(
    'the first node says that it listens and that it waits for the others, not that it is ready',
    async () => {
      await until('the node misses leaders', () => said(cluster, 'n1', LOST).length > 0);
      const [line] = said(cluster, 'n1', LOST);
      assert.deepEqual([line!['leaderless'], line!['partitions'], line!['notHeard']], [64, 64, ['n2', 'n3']]);
      assert.equal((await cluster.manage('n1', '/readyz')).status, 503);
      assert.deepEqual([said(cluster, 'n1', 'listening').length, said(cluster, 'n1', 'ready').length], [1, 0]);
    },
  );

  await t.test('"ready" comes with readyz, and names the same addresses as "listening"', async () => {
    await Promise.all([cluster.startNode('n2'), cluster.startNode('n3')]);
    for (const node of NODES) {
      await until(`${node} is ready`, () => said(cluster, node, 'ready').length > 0);
      const [listening, ready] = [said(cluster, node, 'listening')[0]!, said(cluster, node, 'ready')[0]!];
      assert.deepEqual({ ...ready, time: '', msg: '' }, { ...listening, time: '', msg: '' });
    }
    await until('the end of the outage is logged', () => said(cluster, 'n1', BACK).length > 0);
  });

  await t.test('64 partitions lose their leaders: that is some lines at most, and one when they are back', async () => {
    const before = said(cluster, 'n1', LOST).length;
    const ends = said(cluster, 'n1', BACK).length;
    await Promise.all([cluster.stopNode('n2', 'SIGKILL'), cluster.stopNode('n3', 'SIGKILL')]);
    await until('the outage is logged', () => said(cluster, 'n1', LOST).length > before);
    await cluster.startNode('n2');
    await until('its end is logged', () => said(cluster, 'n1', BACK).length > ends);
    assert.ok(said(cluster, 'n1', LOST).length <= before + MAX_LINES_AN_OUTAGE);
    assert.equal(said(cluster, 'n1', 'ready').length, 1);
  });
});
