import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Cluster } from '../../../integration/cluster-processes.ts';
import { afterwards, inParallel, temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { GuardedNode } from '../../../server/node/guarded-node.ts';
import { runCli, type Ran } from '../../run-cli.ts';

const addressOf = (cluster: Cluster, name: string): string =>
  `${cluster.host}:${cluster.servers.get(name)!.managementPort}`;
const cairn = (cluster: Cluster, words: string): Promise<Ran> =>
  runCli([...words.split(' '), '--management', addressOf(cluster, 'n1')]);

/** Each node has its keys in one table. Entries that it applies during the compaction may make a second, small table. */
async function startWithTables(t: TestContext, members: readonly string[], partitions = 2): Promise<Cluster> {
  const cluster = await Cluster.start(temporaryDirectory(t), { members, partitions });
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  await inParallel(40, 8, async (i) => {
    await cluster.call('n1', 'PUT', `/api/v1/kv/key${i}`, JSON.stringify({ value: randomBytes(4000).toString('hex') }));
  });
  for (const name of members) await fetch(`http://${addressOf(cluster, name)}/api/v1/compact`, { method: 'POST' });
  return cluster;
}

/** Flips a bit at this share of the largest table's length, and returns the path of the table. */
function flipBit(dataDir: string, share = 0.25): string {
  const paths = readdirSync(join(dataDir, 'tables')).map((name) => join(dataDir, 'tables', name));
  const path = paths.toSorted((a, b) => statSync(b).size - statSync(a).size)[0]!;
  const bytes = readFileSync(path);
  bytes[Math.floor(bytes.length * share)]! ^= 1;
  writeFileSync(path, bytes, { flag: 'r+' });
  return path;
}

test('node verify finds a flipped bit on another node, which then repairs itself', async (t) => {
  const cluster = await startWithTables(t, ['n1', 'n2', 'n3']);
  const path = flipBit(cluster.directory('n2'));
  const found = await cairn(cluster, 'node verify');
  assert.equal(found.code, 7, found.err);
  assert.match(found.out, /n1 +intact .*\nn2 +damaged .* 1\nn3 +intact/);
  assert.ok(found.err.includes(path), found.err);
  await until('n2 is intact', async () => (await cairn(cluster, 'node verify n2')).code === 0);
  assert.match((await cairn(cluster, 'cluster status')).out, /n2 has repaired 1 damaged replica since/);
  assert.match((await cluster.manage('n2', '/metrics')).body, /^cairn_repaired_replicas_total 1$/m);

  assert.equal((await cairn(cluster, 'node verify n1 n9')).code, 3);
  assert.equal((await cluster.manage('n1', '/api/v1/cluster/nodes/n9/verify')).status, 404);
  await cluster.stopNode('n2', 'SIGKILL');
  const partial = await cairn(cluster, 'node verify');
  assert.equal(partial.code, 6);
  assert.match(partial.out, /n2 +unverified .*\nn3 +intact/);
});

test('three nodes with one partition that have each lost another block serve every key, and heal', async (t) => {
  const members = ['n1', 'n2', 'n3'];
  const cluster = await startWithTables(t, members, 1);
  const paths = members.map((name, i) => flipBit(cluster.directory(name), 0.2 + 0.3 * i));
  const readAll = async (name: string): Promise<void> => {
    const range = await cluster.call(name, 'GET', '/api/v1/kv/range?prefix=key');
    assert.equal(range.status, 200, range.body);
    assert.equal((JSON.parse(range.body) as { items: unknown[] }).items.length, 40);
    for (let i = 0; i < 40; i++) assert.equal((await cluster.call(name, 'GET', `/api/v1/kv/key${i}`)).status, 200);
  };
  await Promise.all(members.map(readAll));
  await until('the damaged tables are gone', () => paths.every((path) => !existsSync(path)));
  assert.equal((await cairn(cluster, 'node verify')).code, 0);
  await Promise.all(members.map(readAll));
});

test('a single node reports damage that it cannot repair, also after a restart', async (t) => {
  const cluster = await startWithTables(t, ['n1']);
  flipBit(cluster.directory('n1'));
  assert.match(
    (await cairn(cluster, 'node verify')).err,
    /cannot fetch the lost keys from another replica\. Restore a backup.*cairn salvage/,
  );
  await cluster.stopNode('n1', 'SIGTERM');
  await cluster.startNode('n1');
  await until('the damage is shown', async () =>
    /n1 +serving, damaged/.test((await cairn(cluster, 'cluster status')).out),
  );
  assert.match((await cluster.manage('n1', '/metrics')).body, /^cairn_damaged_replicas\{state="waiting"\} 1$/m);
});

test('a node that stops leaves a copy alone that was put in the place of its directory', async (t) => {
  const cluster = await startWithTables(t, ['n1']);
  const dataDir = cluster.directory('n1');
  await cluster.stopNode('n1', 'SIGTERM');
  cpSync(dataDir, `${dataDir}.copy`, { recursive: true });
  await cluster.startNode('n1');
  await cluster.call('n1', 'PUT', '/api/v1/kv/later', '{"value":1}');
  renameSync(dataDir, `${dataDir}.bad`);
  renameSync(`${dataDir}.copy`, dataDir);
  const files = (): string[] =>
    readdirSync(dataDir, { recursive: true, encoding: 'utf8' }).map(
      (name) => `${name} ${statSync(join(dataDir, name)).mtimeMs}`,
    );
  const before = files();
  await cluster.stopNode('n1', 'SIGTERM');
  assert.deepEqual(files(), before);
  await cluster.startNode('n1');
  assert.equal((await cluster.call('n1', 'GET', '/api/v1/kv/key0')).status, 200);
  assert.equal((await cluster.call('n1', 'GET', '/api/v1/kv/later')).status, 404);
});

test('a single node rewrites a damaged manifest for node verify, and damaged files when it stops', async (t) => {
  const cluster = await startWithTables(t, ['n1']);
  const dataDir = cluster.directory('n1');
  const damage = (prefix: string, offset: number): string => {
    const path = join(
      dataDir,
      readdirSync(dataDir).find((name) => name.startsWith(prefix))!,
    );
    const bytes = readFileSync(path);
    bytes[offset]! ^= 1;
    writeFileSync(path, bytes, { flag: 'r+' });
    return path;
  };
  const path = damage('MANIFEST', 8210);
  const found = await cairn(cluster, 'node verify');
  assert.equal(found.code, 7, found.err);
  assert.match(found.out, /n1 +damaged .* 1\n/);
  assert.ok(found.err.includes(path) && found.err.includes('n1 has repaired the damage'), found.err);
  assert.equal((await cairn(cluster, 'node verify')).code, 0);
  assert.match((await cluster.manage('n1', '/metrics')).body, /^cairn_damaged_metadata_found_total 1$/m);

  damage('MANIFEST', 8210);
  damage('identity.json', 20);
  await cluster.stopNode('n1', 'SIGTERM');
  await cluster.startNode('n1');
  await cluster.whole();
  assert.equal((await cluster.call('n1', 'GET', '/api/v1/kv/key7')).status, 200);
});

test('only an administrator may start a verification, and the audit log names the node', async (t) => {
  const auditLog = join(temporaryDirectory(t), 'audit.log');
  const node = await GuardedNode.start(t, ['--audit-log', auditLog]);
  await node.admin('PUT', 'roles/metrics', { allow: [{ cluster: ['metrics'] }] });
  await node.admin('PUT', 'users/ann', { password: 'correct horse', roles: ['metrics'] });
  for (const [user, code] of [
    ['ann', 5],
    ['root', 0],
  ] as const) {
    const { token } = await node.admin('POST', 'tokens', { user });
    const ran = await runCli([
      'node',
      'verify',
      '--management',
      `127.0.0.1:${node.running.managementPort}`,
      '--token',
      String(token),
    ]);
    assert.equal(ran.code, code, ran.err);
  }
  await until('the call is recorded', () =>
    /^(?=.*POST[^"]*verify)(?=.*"root")(?=.*"id":"n1")/m.test(readFileSync(auditLog, 'utf8')),
  );
});
