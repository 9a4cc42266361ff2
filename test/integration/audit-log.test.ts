import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { connect, enableKeyspace } from '../server/api/etcd/etcd-node.ts';
import { LogLines } from '../server/api/log-lines.ts';
import { Cluster, NODES } from './cluster-processes.ts';
import { afterwards, SMALL, temporaryDirectory, until } from './data-directory.ts';
import { refusal, startInProcess } from './node-in-process.ts';
import { keyOfEachPartition } from './partition-keys.ts';
import { startServer } from './server-process.ts';

const PASSWORD = 'correct horse battery';

/** Makes the first administrator, as `cairn init` does. */
async function makeAdministrator(dataDir: string, managementPort: number): Promise<string> {
  const token = readFileSync(join(dataDir, 'admin-token'), 'utf8').trim();
  const answer = await fetch(`http://127.0.0.1:${managementPort}/api/v1/auth/init`, {
    method: 'POST',
    headers: { Authorization: `Bearer ${token}` },
    body: JSON.stringify({ user: 'root', password: PASSWORD }),
  });
  assert.ok(answer.ok, await answer.text());
  return token;
}

test('the audit log has every request without its secrets, and goes on in a new file after SIGHUP', async (t) => {
  const directory = temporaryDirectory(t);
  const [dataDir, file] = [join(directory, 'data'), join(directory, 'audit.log')];
  // As after a power cut.
  writeFileSync(file, '{"half a li', { mode: 0o600 });
  const server = await startServer(dataDir, [...SMALL, '--audit-log', file]);
  afterwards(t, () => server.stop('SIGKILL'));
  const token = await makeAdministrator(dataDir, server.managementPort);
  const put = async (key: string): Promise<void> => {
    const answer = await fetch(`${server.url}/api/v1/kv/${key}`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: '{"value":"hidden value"}',
    });
    assert.equal(answer.status, 200);
  };
  await put('first');
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.clientPort}`] });
  await client.put('second', 'hidden value');
  await client.close();
  await until('both are in the file', () => /"key":"first"[^]*"key":"second"/.test(readFileSync(file, 'utf8')));

  renameSync(file, `${file}.1`);
  server.child.kill('SIGHUP');
  await until('the new file', () => existsSync(file));
  await put('third');
  assert.equal(await server.stop('SIGTERM'), 0, server.errorOutput());

  assert.equal(statSync(file).mode & 0o777, 0o600);
  const [before, after] = [readFileSync(`${file}.1`, 'utf8'), readFileSync(file, 'utf8')];
  const lines = [...before.split('\n').slice(1, -1), ...after.split('\n').slice(0, -1)];
  const parsed = lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  assert.ok(parsed.every(({ time, node }) => typeof time === 'string' && node === 'n1'));
  const keys = parsed.flatMap(({ key }) => (typeof key === 'string' ? [key] : []));
  assert.deepEqual(keys, ['first', 'second', 'third']);
  assert.match(after, /"key":"third"/);
  const { what, change, name, address } = parsed.find((line) => 'change' in line)!;
  assert.deepEqual([what, change, name, address], ['access changed', 'first administrator made', 'root', '127.0.0.1']);
  const all = before + after + server.lines.join('\n');
  for (const secret of [token, PASSWORD, 'hidden value']) assert.ok(!all.includes(secret), secret);
  assert.doesNotMatch(server.lines.join('\n'), /access changed/);
});

test('each node logs the revisions and keys of every kind of write, whichever node leads their partitions', async (t) => {
  const directory = temporaryDirectory(t);
  const cluster = await Cluster.start(directory, { started: [], partitions: 4 });
  afterwards(t, () => cluster.stopAll());
  const fileOf = (name: string): string => join(directory, `${name}.log`);
  await Promise.all(
    NODES.map((name) => cluster.startNode(name, { CAIRN_AUDIT_LOG: fileOf(name), CAIRN_ETCD_PORT: '0' })),
  );
  await cluster.whole();
  await enableKeyspace(`http://${cluster.host}:${cluster.servers.get('n1')!.managementPort}`);

  const checkNode = async (name: string): Promise<void> => {
    const client = new CairnClient({ endpoints: [cluster.endpoint(name)], routing: false, deadlineMs: 60_000 });
    afterwards(t, () => client.close());
    const etcdPort = /"etcdPort":(\d+)/.exec(cluster.servers.get(name)!.lines.join())![1]!;
    const etcd = await connect(t, `http://${cluster.host}:${etcdPort}`);
    const http = async (method: string, path: string, body?: object): Promise<void> => {
      const response = await cluster.call(name, method, `/api/v1/${path}`, body && JSON.stringify(body));
      assert.equal(response.status, 200, response.body);
    };
    const prefix = `${name}:`;
    const keys = keyOfEachPartition(prefix, cluster.partitions);
    const each = (write: (key: string) => Promise<unknown>) => () => Promise.all(keys.map(write));
    const values = Object.fromEntries(keys.map((key) => [key, 2]));
    const puts = keys.map((key) => ({ put: key, value: { n: 1 } }));
    const namingKeys = {
      put: each((key) => client.put(key, 2)),
      patch: each((key) => client.patch(key, { n: 2 })),
      delete: each((key) => client.delete(key)),
      batch: () => client.batch(puts),
      'batch of one partition': each((key) => client.batch([{ put: key, value: 2 }])),
      'batch of puts and deletes': () => client.batch(puts.map((put, i) => (i % 2 === 0 ? put : { delete: put.put }))),
      transaction: () => client.transaction((tx) => keys.forEach((key) => tx.increment(key, { path: 'n' }))),
      'failure branch': () => client.txn({ compare: [{ key: keys[0]!, exists: false }], failure: puts }),
      patchMany: () => client.patchMany({ prefix, filter: {}, patch: { n: 3 } }),
      updateOne: each((key) => client.updateOne({ prefix: key, filter: {}, update: { $set: { n: 3 } } })),
      'HTTP put': each((key) => http('PUT', `kv/${key}`, { value: 2 })),
      'HTTP delete': each((key) => http('DELETE', `kv/${key}`)),
      'HTTP batch': () => http('POST', 'kv/batch', values),
      'HTTP atomic batch': () => http('POST', 'kv/batch?atomic=true', values),
      'HTTP batch delete': () => http('POST', 'kv/batch/delete', { keys }),
      'HTTP txn': () => http('POST', 'kv/txn', { success: keys.map((key) => ({ op: 'put', key, value: 2 })) }),
      'HTTP patch by filter': () => http('POST', 'query/patch', { prefix, filter: { n: 1 }, patch: { n: 2 } }),
    };
    const namingRanges = {
      deleteRange: () => client.deleteRange({ prefix }),
      'HTTP delete by filter': () => http('POST', 'query/delete', { prefix, filter: { n: 1 } }),
      'HTTP range delete': () => http('POST', 'kv/range/delete', { prefix }),
    };
    const etcdKey = Buffer.from(name);
    const etcdWrites = {
      'etcd Put': () => etcd.call('Put', { key: etcdKey }),
      'etcd Txn': () => etcd.call('Txn', { success: [{ requestPut: { key: etcdKey } }] }),
      'etcd DeleteRange': () => etcd.call('DeleteRange', { key: etcdKey }),
    };

    // A get of a marker stands before and after the lines of each write.
    const made: { kind: string; marker: string; written: string[]; revisions: number[] }[] = [];
    for (const [kind, write] of Object.entries({ ...namingKeys, ...namingRanges, ...etcdWrites })) {
      const [marker, written] = [randomUUID(), kind in etcdWrites ? [`{etcd}${name}`] : keys];
      await client.batch(puts);
      await client.get(marker);
      await write();
      await client.get(marker);
      const revisions = await Promise.all(
        written.map(async (key) => (await client.versions(key).next()).value!.revision),
      );
      made.push({ kind, marker, written, revisions });
    }
    const partsOf = (marker: string): string[] => readFileSync(fileOf(name), 'utf8').split(marker);
    await until('the audit log', () => partsOf(made.at(-1)!.marker).length === 3);
    for (const { kind, marker, written, revisions } of made) {
      const lines = partsOf(marker)[1]!
        .split('\n')
        .slice(1, -1)
        .map((line) => JSON.parse(line) as Record<string, unknown>);
      const changes = lines.filter((line) => line['changed'] === true);
      assert.deepEqual(new Set(changes.flatMap((line) => line['revisions'])), new Set(revisions), `${kind} at ${name}`);
      if (kind in namingRanges) continue;
      assert.deepEqual(
        new Set(changes.flatMap((line) => line['keys'] ?? line['key'])),
        new Set(written),
        `${kind} at ${name}`,
      );
    }
  };
  await Promise.all(NODES.map(checkNode));
});

test('without an audit log, changes of rights are in the log of the node', async (t) => {
  const dataDir = temporaryDirectory(t);
  const logger = new LogLines();
  const node = await startInProcess(dataDir, SMALL, logger);
  afterwards(t, () => node.stop());
  const token = await makeAdministrator(dataDir, node.managementPort);
  const [line, ...others] = logger.of('access changed');
  const { requestId, ...rest } = line!;
  assert.equal(typeof requestId, 'string');
  const by = { user: null, address: '127.0.0.1', outcome: 'ok' };
  assert.deepEqual(rest, { ...by, change: 'first administrator made', name: 'root' });
  assert.deepEqual(others, []);
  const all = JSON.stringify(logger.all);
  assert.ok(!all.includes(PASSWORD) && !all.includes(token) && !all.includes('$argon2'));
});

test('a node does not start if it can not write the audit log, and leaves the data directory alone', async (t) => {
  const directory = temporaryDirectory(t);
  const dataDir = join(directory, 'data');
  mkdirSync(join(directory, 'folder'));
  const missing = join(directory, 'missing', 'audit.log');
  assert.match(
    await refusal(dataDir, ['--audit-log', missing]),
    /^--audit-log .*missing\/audit\.log: cannot open the file for writing: ENOENT/,
  );
  assert.match(await refusal(dataDir, ['--audit-log', join(directory, 'folder')]), /for writing: EISDIR/);
  assert.equal(existsSync(dataDir), false);
});
