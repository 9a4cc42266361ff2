import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { RunningNode } from '../../src/main.ts';
import { garbageCollector } from '../../src/platform/process/garbage-collector.ts';
import { GRPC_CODES } from '../../src/ports/grpc.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { call, keepAliveAgent, member } from './http-call.ts';
import { LoadedCluster } from './loaded-cluster.ts';
import { refusal, startInProcess } from './node-in-process.ts';

const PLUGIN = `
export default function ({ route }) {
  route('POST', '/relay', async ({ cairn }) => {
    await cairn.put('relay-began', true);
    while (!(await cairn.get('relay-may-end')));
    return 'ended';
  });
}`;

/** A raw HTTP connection. `text` is all that it has received. */
async function rawConnection(t: TestContext, host: string, port: number): Promise<{ socket: Socket; text: string }> {
  const connection = { socket: connect(port, host), text: '' };
  afterwards(t, () => connection.socket.destroy());
  connection.socket.on('data', (chunk: Buffer) => (connection.text += chunk.toString())).on('error', () => undefined);
  await once(connection.socket, 'connect');
  return connection;
}

function head({ host, token }: LoadedCluster, requestLine: string, bodyBytes = 0): string {
  const body = bodyBytes === 0 ? '' : `Content-Type: application/json\r\nContent-Length: ${bodyBytes}\r\n`;
  return `${requestLine} HTTP/1.1\r\nHost: ${host}\r\nAuthorization: Bearer ${token}\r\n${body}\r\n`;
}

async function split(nodes: readonly RunningNode[], partitions: number): Promise<void> {
  await nodes[0]!.current.splits.request({ kind: 'split', partitions });
  await until('all nodes have reopened', () => nodes.every(({ service }) => service.partitionCount === partitions));
}

test('Rule requests-wait-for-a-reopening: three nodes split behind their ports', async (t) => {
  const cluster = await LoadedCluster.start(t, 3, ['--partitions', '1']);
  const { nodes, host, token } = cluster;
  const first = nodes[0]!;
  const metric = async (name: string): Promise<number[]> => {
    const { body } = await cluster.ok(first.managementPort, 'GET', '/metrics');
    return body.split('\n').flatMap((line) => (line.startsWith(`${name} `) ? [Number(line.slice(name.length))] : []));
  };
  const closed = nodes.map(({ current }) => new WeakRef(current.engine));

  await t.test('clients of all ports get no error, and the nodes log no warning', async () => {
    await cluster.startLoad();
    await split(nodes, 4);
    await cluster.progress();
    await cluster.stopLoad();
    assert.deepEqual(cluster.warnings, []);
  });

  await t.test('a hold answers probes, executes nothing, and drops the request of a client that has left', async () => {
    const hold = first.holdRequests();
    const left = await rawConnection(t, host, first.httpPort);
    left.socket.end(`${head(cluster, 'PUT /api/v1/kv/left', 11)}{"value":1}`, () => left.socket.destroy());
    const writes = Promise.all([
      cluster.ok(first.httpPort, 'PUT', '/api/v1/kv/held-http', { value: 1 }),
      cluster.binaryClient(first).put('held-binary', 1),
    ]);
    await until('the node has seen the client leave', async () => (await metric('cairn_http_aborted_total'))[0] === 1);
    await hold.drained;
    const keysOf = async (prefix: string): Promise<unknown> =>
      member(
        (await cluster.ok(nodes[1]!.httpPort, 'GET', `/api/v1/kv/range?prefix=${prefix}&count=true`)).body,
        'count',
      );
    assert.equal(await keysOf('held-'), 0);
    hold.release();
    await writes;
    assert.deepEqual([await keysOf('held-'), await keysOf('left')], [2, 0]);
  });

  await t.test('slow uploads and streams delay no split; uploads go on, and streams end', async () => {
    const requestsBefore = await metric('cairn_tcp_requests_total{kind="put",code="ok"}');
    const uploads = await Promise.all(nodes.map(({ httpPort }) => rawConnection(t, host, httpPort)));
    for (const [i, { socket }] of uploads.entries())
      socket.write(`${head(cluster, `PUT /api/v1/kv/slow${i}`, 11)}{"va`);
    const events = await rawConnection(t, host, first.httpPort);
    events.socket.write(head(cluster, 'GET /api/v1/watch?prefix=watched'));
    const etcd = await cluster.etcdClient(first);
    const etcdWatch = etcd.stream('Watch', { headers: { token } });
    etcdWatch.send({ createRequest: { key: Buffer.from('watched') } });
    const watch = cluster.binaryClient(first, 5).watch({ prefix: 'watched', initial: true });
    await Promise.all([etcdWatch.next(), watch.next(), until('the watch has begun', () => events.text !== '')]);

    await split(nodes, 16);
    for (const { socket } of uploads) socket.write('lue":1}');
    await until('the uploads are answered', () => uploads.every(({ text }) => text !== ''));
    for (const { text } of uploads) assert.match(text, /^HTTP\/1.1 200/);
    for (const i of uploads.keys()) await cluster.ok(first.httpPort, 'GET', `/api/v1/kv/slow${i}`);
    assert.equal((await etcdWatch.status).code, GRPC_CODES.unavailable);
    assert.match(events.text, /\r\n0\r\n\r\n$/);
    await cluster.ok(first.httpPort, 'PUT', '/api/v1/kv/watched', { value: 1 });
    assert.equal(((await watch.next()).value as { key: string }).key, 'watched');
    await watch.return();
    assert.equal((await etcd.call('MemberList', {})).members.length, 3);
    assert.equal(requestsBefore.length, 1);
    assert.deepEqual(await metric('cairn_tcp_requests_total{kind="put",code="ok"}'), requestsBefore);
  });

  await t.test('a Lock call that waits ends with a hold, and its key is deleted', async () => {
    const etcd = await cluster.etcdClient(first);
    const options = { headers: { token } };
    const lock = async (): Promise<unknown> => {
      const { ID: lease } = await etcd.call('LeaseGrant', { TTL: 600 }, options);
      return etcd.call('Lock', { name: Buffer.from('lock'), lease }, options);
    };
    const range = { key: Buffer.from('lock/'), rangeEnd: Buffer.from('lock0') };
    const other = await cluster.etcdClient(nodes[1]!);
    const keys = async (): Promise<number> => (await other.call('Range', range, options)).kvs.length;
    await lock();
    const waiting = assert.rejects(lock(), { code: GRPC_CODES.unavailable });
    await until('the second call waits', async () => (await keys()) === 2);
    const hold = first.holdRequests();
    await Promise.all([hold.drained, waiting]);
    assert.equal(await keys(), 1);
    hold.release();
  });

  await t.test('the closed nodes are garbage, and have returned their memory to the budget', async () => {
    const collect = garbageCollector();
    await until('the first engines are collected', async () => {
      collect();
      const isCollected = closed.every((engine) => engine.deref() === undefined);
      if (!isCollected) await new Promise((resolve) => setTimeout(resolve, 1000));
      return isCollected;
    });
    await until('the budget is unused', () => nodes.every(({ current }) => current.memory.usedBytes === 0));
  });
});

test('a single node that reopens', async (t) => {
  const folder = temporaryDirectory(t);
  const dataDir = join(folder, 'data');
  writeFileSync(join(folder, 'plugin.mjs'), PLUGIN);
  const node = await startInProcess(dataDir, ['--partitions', '1', '--plugins', `p=${join(folder, 'plugin.mjs')}`]);
  afterwards(t, () => node.stop());
  const agent = keepAliveAgent();
  afterwards(t, () => agent.destroy());
  const status = async (method: string, path: string, body?: string): Promise<number> =>
    (await call(agent, node.httpPort, method, `/api/v1/${path}`, body)).status;

  await t.test('keeps its peer port and its lock, and a call of a plugin goes on', async () => {
    await until('the plugin runs', async () => (await status('GET', 'plugins/p/none')) === 404);
    const relay = status('POST', 'plugins/p/relay');
    await until('the call has begun', async () => (await status('GET', 'kv/relay-began')) === 200);
    await node.holdRequests().drained;
    await Promise.all([node.reopen(), refusal(dataDir, []).then((text) => assert.match(text, /in use|lock/))]);
    assert.equal(node.current.peers.port, node.peerPort);
    assert.equal(await status('PUT', 'kv/relay-may-end', '{"value":true}'), 200);
    assert.equal(await relay, 200);
  });

  await t.test('reads none of the earlier writes from its log after a split', async () => {
    await node.current.engine.flush();
    await until('the log has a spare', () => node.current.log.statistics.spareCount > 0);
    const body = JSON.stringify({ value: 'x'.repeat(20_000) });
    for (let i = 0; i < 100; i++) assert.equal(await status('PUT', `kv/large${i}`, body), 200);
    await split([node], 2);
    assert.ok(node.current.log.recovered.entryCount < 100);
    for (let i = 0; i < 100; i++) assert.equal(await status('GET', `kv/large${i}`), 200);
  });

  await t.test('answers the held requests when it stops during a reopening', async () => {
    node.holdRequests();
    const held = await rawConnection(t, '127.0.0.1', node.httpPort);
    held.socket.write('GET /api/v1/kv/relay-began HTTP/1.1\r\nHost: localhost\r\n\r\n');
    await Promise.all([node.reopen(), node.stop()]);
    await until('the request is answered', () => held.text !== '');
    assert.match(held.text, /^HTTP\/1.1 200/);
  });
});
