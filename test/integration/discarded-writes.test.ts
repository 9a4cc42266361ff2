import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { PartitionEntry } from '../../src/base/cluster-json.ts';
import { CairnClient } from '../../src/client/index.ts';
import { connect, enableKeyspace } from '../server/api/etcd/etcd-node.ts';
import { Cluster } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';

const LARGE = 'x'.repeat(100_000);

test('rule discarded-writes-are-repeated: on all ports, and the audit log has each write once', async (t) => {
  const directory = temporaryDirectory(t);
  const cluster = await Cluster.start(directory, { started: [], partitions: 1 });
  afterwards(t, () => cluster.stopAll());
  const auditFile = (name: string): string => join(directory, `${name}.audit`);
  const start = (name: string) => cluster.startNode(name, { CAIRN_ETCD_PORT: '0', CAIRN_AUDIT_LOG: auditFile(name) });
  const leaderAt = async (name: string): Promise<string | null> => {
    const { body } = await cluster.manage(name, '/api/v1/cluster');
    return (JSON.parse(body) as { partitions: PartitionEntry[] }).partitions[0]!.leader;
  };
  await Promise.all(cluster.names.map(start));
  await cluster.whole();
  await enableKeyspace(`http://${cluster.host}:${cluster.servers.get('n1')!.managementPort}`);
  const leader = (await leaderAt('n1'))!;
  const followers = cluster.names.filter((name) => name !== leader);
  const { child, lines } = cluster.servers.get(leader)!;
  const etcd = await connect(t, /"etcd":"(.+?)"/.exec(lines.join())![1]!);
  const client = new CairnClient({
    endpoints: [cluster.endpoint(leader)],
    routing: false,
    maxAttempts: 1,
    deadlineMs: 60_000,
  });
  afterwards(t, () => client.close());
  await client.connect();

  // The leader takes writes for a second after it has lost its followers, and the new leader never gets these entries.
  await Promise.all(followers.map((name) => cluster.stopNode(name, 'SIGKILL')));
  const overHttp = Promise.all([
    cluster.call(leader, 'PUT', '/api/v1/kv/small', '{"value":"small"}'),
    cluster.call(leader, 'PUT', '/api/v1/kv/large', JSON.stringify({ value: LARGE })),
    cluster.call(leader, 'POST', '/api/v1/kv/txn', '{"success":[{"op":"increment","key":"count"}]}'),
  ]);
  const overBinary = client.batch([{ put: 'batched', value: 'batched' }]);
  const overEtcd = etcd.call('Put', { key: Buffer.from('etcd'), value: Buffer.from('"etcd"') });
  await until('the leader has stepped down', async () => (await leaderAt(leader)) === null);
  child.kill('SIGSTOP');
  await Promise.all(followers.map(start));
  await until('another node leads', async () => followers.includes((await leaderAt(followers[0]!)) ?? ''));
  child.kill('SIGCONT');

  const [responses, [result]] = await Promise.all([overHttp, overBinary, overEtcd]);
  assert.deepEqual([...responses.map(({ status }) => status), result!.error], [200, 200, 200, undefined]);
  const keys = ['small', 'large', 'count', 'batched'];
  assert.deepEqual(
    (await client.getMany(keys)).map((entry) => entry?.value),
    ['small', LARGE, 1, 'batched'],
  );
  const { kvs } = await etcd.call('Range', { key: Buffer.from('etcd') });
  assert.deepEqual([String(kvs[0]!.value), Number(kvs[0]!.version)], ['"etcd"', 1]);
  await Promise.all(cluster.names.map((name) => cluster.stopNode(name, 'SIGTERM')));
  const audited = cluster.names.map((name) => readFileSync(auditFile(name), 'utf8')).join('');
  assert.deepEqual(
    keys.map((key) => audited.split(`"${key}"`).length - 1),
    [1, 1, 1, 1],
  );
});
