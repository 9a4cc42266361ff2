import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterStatus } from '../../src/base/cluster-json.ts';
import { Cluster } from './cluster-processes.ts';
import { afterwards, inParallel, temporaryDirectory, until } from './data-directory.ts';

const FIVE = ['n1', 'n2', 'n3', 'n4', 'n5'];
/** Keys that fall into all partitions, in their order. */
const KEYS = Array.from({ length: 200 }, (_, i) => `item:${String(i).padStart(3, '0')}`);
/** More than one page of another node. */
const LONG = '.'.repeat(4000);

interface Item {
  readonly key: string;
  readonly value: unknown;
}

/** Writes all keys through the node, and looks at them through it in each way. */
async function useAll(cluster: Cluster, node: string, value: string): Promise<void> {
  const body = JSON.stringify(Object.fromEntries(KEYS.map((key) => [key, value])));
  await until('all keys are written', async () => {
    const written = await cluster.call(node, 'POST', '/api/v1/kv/batch', body);
    // On a busy machine a partition may change its leader, and then refuses its keys.
    if (written.status === 409 && written.body.includes('the leader changed')) return false;
    assert.equal(written.status, 200, written.body);
    return true;
  });
  const range = await cluster.read(node, '/api/v1/kv/range?prefix=item:&limit=1000');
  assert.equal(range.status, 200, range.body);
  const { items, revision } = JSON.parse(range.body) as { items: Item[]; revision: number };
  assert.deepEqual(
    items.map((item) => [item.key, item.value]),
    KEYS.map((key) => [key, value]),
  );
  const counted = await cluster.read(node, '/api/v1/kv/range?prefix=item:&count=true');
  assert.equal((JSON.parse(counted.body) as { count: number }).count, KEYS.length, counted.body);
  const back = await cluster.read(node, `/api/v1/kv/range?prefix=item:&reverse=true&keysOnly=true&at=${revision}`);
  assert.deepEqual(
    (JSON.parse(back.body) as { items: Item[] }).items.map(({ key }) => key),
    KEYS.slice(-100).toReversed(),
  );
  const many = await cluster.call(node, 'POST', '/api/v1/kv/batch/get', JSON.stringify({ keys: [...KEYS, 'none'] }));
  const { results } = JSON.parse(many.body) as { results: Record<string, { value: unknown } | null> };
  assert.ok(KEYS.every((key) => results[key]?.value === value) && results['none'] === null, many.body.slice(0, 500));
  await inParallel(12, 12, async (i) => {
    for (const query of ['', `?at=${revision}`, '?consistency=stale']) {
      const { status, body: text } = await cluster.read(node, `/api/v1/kv/${KEYS[i]}${query}`);
      assert.equal(status, 200, text);
      if (query !== '?consistency=stale') assert.equal((JSON.parse(text) as Item).value, value);
    }
  });
}

async function statusOf(cluster: Cluster, node: string): Promise<ClusterStatus> {
  const { body } = await cluster.manage(node, '/api/v1/cluster');
  return JSON.parse(body) as ClusterStatus;
}

test('five processes with three replicas of each partition', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t), { members: FIVE });
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  await until('the new cluster has levelled its replicas', async () => {
    const statuses = await Promise.all(FIVE.map((node) => statusOf(cluster, node)));
    const partitions = statuses.flatMap((status) => status.partitions);
    return (
      statuses.every(({ members }) => members?.waiting === 0 && members.moving === 0) &&
      partitions.every(({ replicas }) => replicas.length === 3) &&
      partitions.filter(({ role }) => role !== 'none').length === 3 * cluster.partitions
    );
  });

  await t.test('each has a part of the partitions, and knows who leads the others', async () => {
    let replicas = 0;
    for (const node of FIVE) {
      let partitions: ClusterStatus['partitions'] = [];
      // A busy machine may replace a leader at any time.
      await until(`${node} knows all leaders`, async () => {
        ({ partitions } = await statusOf(cluster, node));
        return partitions.every(({ leader }) => leader !== null);
      });
      const here = partitions.filter(({ role }) => role !== 'none');
      assert.ok(here.length < cluster.partitions && here.every((partition) => partition.replicas.includes(node)));
      for (const partition of partitions) assert.equal(partition.replicas.length, 3, JSON.stringify(partition));
      replicas += here.length;
      await until(`${node} is ready`, async () => (await cluster.manage(node, '/readyz')).status === 200);
    }
    assert.equal(replicas, 3 * cluster.partitions);
  });

  await t.test('everything can be written and read through each', async () => {
    for (const node of FIVE) await useAll(cluster, node, `${node}${LONG}`);
  });

  await t.test('each answers a write with the new value, and a read with the value alone', async () => {
    for (const node of FIVE) {
      const { host, httpPort } = cluster.servers.get(node)!;
      for (const key of KEYS.slice(0, 8)) {
        const url = `http://${host}:${httpPort}/api/v1/kv/${key}`;
        const headers = { Prefer: 'return=representation', 'Content-Type': 'application/json' };
        const written = await fetch(url, { method: 'PUT', headers, body: `{"value":"${node}"}` });
        assert.equal(((await written.json()) as Item).value, node);
        assert.equal(await (await fetch(`${url}?raw=true`)).text(), `"${node}"`);
      }
    }
  });

  await t.test('keys are listed in groups through each node', async () => {
    const keys = Array.from({ length: 200 }, (_, i) => `dir/${i % 4}/${i}`);
    const body = JSON.stringify(Object.fromEntries([...keys, 'dir/x'].map((key) => [key, LONG])));
    const fill = async (): Promise<boolean> =>
      (await cluster.call('n1', 'POST', '/api/v1/kv/batch', body)).status === 200;
    await until('all keys are written', fill);
    for (const node of FIVE) {
      const first = await cluster.read(node, '/api/v1/kv/range?prefix=dir/&delimiter=/&limit=4');
      const { cursor, prefixes } = JSON.parse(first.body) as { cursor: string; prefixes: string[] };
      assert.deepEqual(prefixes, ['dir/0/', 'dir/1/', 'dir/2/', 'dir/3/']);
      const next = await cluster.read(node, `/api/v1/kv/range?prefix=dir/&delimiter=/&limit=4&cursor=${cursor}`);
      const page = JSON.parse(next.body) as { items: Item[]; prefixes: string[]; cursor?: string };
      assert.deepEqual([page.items.map(({ key }) => key), page.prefixes, page.cursor], [['dir/x'], [], undefined]);
    }
  });

  await t.test('a range is deleted through a node that has a part of it, and new keys stay', async () => {
    const deletion = async (body: object): Promise<{ deleted: number; revision: number }> => {
      const answer = await cluster.call('n2', 'POST', '/api/v1/kv/range/delete', JSON.stringify(body));
      assert.equal(answer.status, 200, answer.body);
      return JSON.parse(answer.body) as { deleted: number; revision: number };
    };
    const dry = await deletion({ prefix: 'item:', dryRun: true });
    await cluster.call('n4', 'PUT', `/api/v1/kv/${KEYS[5]}`, '{"value":"new"}');
    assert.equal(dry.deleted, KEYS.length);
    const { deleted } = await deletion({ prefix: 'item:', revision: dry.revision });
    assert.equal(deleted, KEYS.length - 1);
    const { body } = await cluster.read('n1', '/api/v1/kv/range?prefix=item:&keysOnly=true');
    assert.deepEqual(
      (JSON.parse(body) as { items: Item[] }).items.map(({ key }) => key),
      [KEYS[5]],
    );
  });

  await t.test('when one is killed, the others go on to serve all', async () => {
    await cluster.stopNode('n3', 'SIGKILL');
    await cluster.whole();
    for (const node of cluster.servers.keys()) await useAll(cluster, node, `without n3, through ${node}`);
  });
});
