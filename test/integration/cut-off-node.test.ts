// Rule cut-off-nodes-let-go. A node cannot tell dead peers from lost links, so these tests end the peers.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Agent, request, type IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import test, { type TestContext } from 'node:test';
import {
  decodeResponse,
  encodeRequestFrame,
  PROTOCOL_MAGIC,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  wire,
  type RequestFields,
  type ResponseFields,
} from '../../src/encoding/codec/client-protocol.ts';
import { FrameSplitter } from '../../src/encoding/codec/frame.ts';
import { connect as connectEtcd, enableKeyspace } from '../server/api/etcd/etcd-node.ts';
import { Cluster } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';

const key = Buffer.from('a');
const STALE_GET = '/api/v1/kv/a?consistency=stale';
const FAILOVER = { 'X-Cairn-Failover': 'true' };

/** A client of the binary port that ignores the notice of a shutdown. */
class RawClient {
  readonly socket: Socket;
  readonly #responses: ResponseFields[] = [];

  constructor(t: TestContext, host: string, port: number, versionMinor = 15) {
    const splitter = new FrameSplitter(1 << 20);
    this.socket = connect(port, host).on('data', (chunk: Buffer) => {
      splitter.push(chunk);
      while (splitter.next()) this.#responses.push(decodeResponse(splitter.bytes, splitter.start, splitter.end));
    });
    afterwards(t, () => this.socket.destroy());
    this.send({ id: 1, hello: { magic: PROTOCOL_MAGIC, versionMajor: PROTOCOL_MAJOR, versionMinor } });
  }

  send(fields: RequestFields): void {
    this.socket.write(encodeRequestFrame(fields));
  }

  responsesTo(id: number): ResponseFields[] {
    return this.#responses.filter((response) => response.id === id);
  }

  async call(fields: RequestFields & { id: number }): Promise<ResponseFields> {
    this.send(fields);
    await until(`request ${fields.id} has a response`, () => this.responsesTo(fields.id).length > 0);
    return this.responsesTo(fields.id)[0]!;
  }
}

for (const server of ['auto', 'node']) {
  test(`Rule cut-off-nodes-let-go: on all ports, with --http-server ${server}`, async (t) => {
    const cluster = await Cluster.start(temporaryDirectory(t), { started: [], partitions: 1 });
    afterwards(t, () => cluster.stopAll());
    const own = { CAIRN_HTTP_SERVER: server, CAIRN_ETCD_PORT: '0' };
    await Promise.all(cluster.names.map((name) => cluster.startNode(name, name === 'n1' ? own : {})));
    await cluster.whole();
    const { host, httpPort, clientPort, managementPort, lines } = cluster.servers.get('n1')!;
    await enableKeyspace(`http://${host}:${managementPort}`);
    const send = async (
      method: string,
      path: string,
      headers = {},
      agent = cluster.agent,
    ): Promise<IncomingMessage> => {
      const all = { 'Content-Type': 'application/json', ...headers };
      const sent = request({ host, port: httpPort, method, path, agent, headers: all });
      return ((await once(sent.end(method === 'PUT' ? '{"value":1}' : undefined), 'response')) as [IncomingMessage])[0];
    };
    // The ports notice the first leader only at their next check.
    await until('n1 serves', async () => (await send('PUT', '/api/v1/kv/a', FAILOVER)).resume().statusCode === 200);
    const idle = await send('PUT', '/api/v1/kv/a', FAILOVER, new Agent({ keepAlive: true }));
    const idleSocket = idle.socket;
    assert.equal(idle.resume().statusCode, 200);
    const events = await send('GET', '/api/v1/watch?key=a');
    const eventText = text(events);
    const crowd = await Promise.all(
      Array.from({ length: 100 }, () => send('GET', '/api/v1/watch?key=a', {}, new Agent())),
    );
    const crowdTexts = Promise.all(crowd.map((stream) => text(stream)));
    const [watcher, writer, staleReader] = [0, 1, 2].map(() => new RawClient(t, host, clientPort));
    const staleGet = { key, consistency: wire.Consistency.STALE };
    await watcher!.call({ id: 2, watch: { ranges: [{ startKey: key }], credits: 1000 } });
    await staleReader!.call({ id: 2, get: staleGet });
    // Clients send these requests whatever their calls need.
    await staleReader!.call({ id: 10, ping: {} });
    await staleReader!.call({ id: 11, clusterMap: {} });
    const [newWatcher, mirror] = [0, 1].map(() => new RawClient(t, host, clientPort, PROTOCOL_MINOR)) as [
      RawClient,
      RawClient,
    ];
    await newWatcher.call({ id: 2, watch: { ranges: [{ startKey: key }], credits: 1000 } });
    const historyId = (await mirror.call({ id: 2, mirror: { prefixes: [''], beat: {} } })).mirror!.pulse!.historyId!;
    await mirror.call({
      id: 3,
      mirror: { prefixes: [''], historyId, follow: { isCopy: true, storesEtcd: true, credits: 1000 } },
    });
    const etcdUrl = /"etcd":"(.+?)"/.exec(lines.join())![1]!;
    const [etcd, staleEtcd] = [await connectEtcd(t, etcdUrl), await connectEtcd(t, etcdUrl)];
    const etcdWatch = etcd.stream('Watch');
    etcdWatch.send({ createRequest: { key } });
    await etcdWatch.next();
    await staleEtcd.call('Range', { key, serializable: true });

    await Promise.all(['n2', 'n3'].map((name) => cluster.stopNode(name, 'SIGKILL')));
    await until('n1 is not ready', async () => (await cluster.manage('n1', '/readyz')).status === 503);
    writer!.send({ id: 2, put: { key: Buffer.from('b'), value: Buffer.from('1') } });
    const waiting = send('PUT', '/api/v1/kv/c');

    await t.test('an event stream ends with an id, after which it can resume without a leader', async () => {
      assert.equal(events.headers.connection, 'close');
      const id = /id: (\d+)\nevent: progress\n.*\n\n$/.exec(await eventText)![1]!;
      assert.equal((await send('GET', '/api/v1/watch?key=a', { 'Last-Event-ID': id })).destroy().statusCode, 200);
    });
    await t.test('streams that end together are told to return at different times', async () => {
      const retriesMs = (await crowdTexts).map((all) => Number([...all.matchAll(/^retry: (\d+)$/gm)].at(-1)![1]));
      const [first, last] = [Math.min(...retriesMs), Math.max(...retriesMs)];
      assert.ok(first >= 1000 && last - first > 500 && last < 2500, `from ${first} to ${last} ms`);
    });
    await t.test('a request with another node is refused, unless it is a stale read', async () => {
      const refused = await send('PUT', '/api/v1/kv/refused', FAILOVER);
      assert.deepEqual(
        [refused.statusCode, refused.headers['x-cairn-cut-off'], await text(refused)],
        [503, 'true', ''],
      );
      const stale = (await send('GET', STALE_GET, FAILOVER)).resume();
      assert.equal(stale.statusCode, 200);
      for (const { headers } of [refused, stale]) assert.notEqual(headers.connection, 'close');
    });
    await t.test('an older client of the binary port gets a notice, and closes when it is idle', async () => {
      await until('the connection has closed', () => watcher!.socket.destroyed);
      assert.equal(watcher!.responsesTo(2).at(-1)!.error?.code, 'shutting_down');
      assert.deepEqual(
        watcher!.responsesTo(0).map(({ error }) => error?.code),
        ['shutting_down', 'shutting_down'],
      );
      assert.equal(writer!.responsesTo(0).length, 1);
    });
    await t.test('a client that moves its watches by itself gets the notice, but keeps its watch', () => {
      assert.deepEqual(
        newWatcher.responsesTo(0).map(({ error }) => error?.code),
        ['shutting_down'],
      );
      assert.ok(!newWatcher.socket.destroyed);
      assert.ok(newWatcher.responsesTo(2).every(({ watch }) => watch));
    });
    await t.test('the stream of a mirror ends', () =>
      until('it has ended', () => mirror.responsesTo(3).at(-1)!.error?.code === 'shutting_down'),
    );
    await t.test('a client of etcd gets GOAWAY, and keeps a stream that requires no leader', async () => {
      await assert.rejects(async () => etcd.call('Status', {}));
      assert.ok(!etcdWatch.raw.closed);
    });
    await t.test('connections that only make stale reads stay', async () => {
      assert.ok((await staleReader!.call({ id: 3, get: staleGet })).get);
      assert.deepEqual(staleReader!.responsesTo(0), []);
      await staleEtcd.call('Range', { key, serializable: true });
    });
    await t.test('an idle HTTP connection closes', () => until('it has closed', () => idleSocket.destroyed));
    await t.test('the requests that wait for a leader succeed', async () => {
      await cluster.startNode('n2');
      assert.equal((await waiting).resume().statusCode, 200);
      await until('the put has a response', () => writer!.responsesTo(2).length > 0);
      assert.ok(writer!.responsesTo(2)[0]!.put);
      assert.equal((await cluster.read('n1', '/api/v1/kv/refused')).status, 404);
    });
  });

  test(`a node that is cut off closes a connection on which it fails, with --http-server ${server}`, async (t) => {
    const options = { partitions: 1, requestTimeout: '1s', environment: { CAIRN_HTTP_SERVER: server } };
    const cluster = await Cluster.start(temporaryDirectory(t), options);
    afterwards(t, () => cluster.stopAll());
    await cluster.whole();
    await Promise.all(['n2', 'n3'].map((name) => cluster.stopNode(name, 'SIGKILL')));
    await until('a failure closes its connection', async () => {
      const { status, headers } = await cluster.call('n1', 'GET', '/api/v1/kv/a');
      return status === 503 && headers.connection === 'close';
    });
  });
}

test('a node keeps its callers while only some partitions lack a leader, although it is not ready', async (t) => {
  const options = { members: ['n1', 'n2', 'n3', 'n4', 'n5'], requestTimeout: '1s' };
  const cluster = await Cluster.start(temporaryDirectory(t), options);
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  await Promise.all(['n4', 'n5'].map((name) => cluster.stopNode(name, 'SIGKILL')));
  await until('n1 is not ready', async () => (await cluster.manage('n1', '/readyz')).status === 503);
  const getKeys = () => Promise.all(Array.from({ length: 60 }, (_, i) => cluster.call('n1', 'GET', `/api/v1/kv/${i}`)));
  await until('the other partitions serve', async () => (await getKeys()).some(({ status }) => status === 404));
  const responses = await getKeys();
  assert.ok(responses.some(({ status }) => status === 503));
  assert.ok(responses.every(({ headers }) => headers.connection !== 'close'));
});

test('a node that cannot check rights without a leader lets a browser go on reconnecting its watch', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t), { partitions: 1 });
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  const manage = async (path: string, token: string, body: object): Promise<{ token: string }> => {
    const url = `http://${cluster.host}:${cluster.servers.get('n1')!.managementPort}/api/v1/auth/${path}`;
    const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' };
    const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
    assert.ok(response.ok, await response.clone().text());
    return (await response.json()) as { token: string };
  };
  const root = { user: 'root', password: 'correct horse battery' };
  await manage('init', readFileSync(join(cluster.directory('n1'), 'admin-token'), 'utf8').trim(), root);
  const { token } = await manage('login', '', root);
  await Promise.all(cluster.names.map((name) => cluster.stopNode(name, 'SIGKILL')));
  await cluster.startNode('n1');
  const watch = (headers: Record<string, string>): Promise<Response> =>
    fetch(`http://${cluster.host}:${cluster.servers.get('n1')!.httpPort}/api/v1/watch?key=a`, {
      headers: { Authorization: `Bearer ${token}`, Accept: 'text/event-stream', ...headers },
    });
  const resumed = await watch({ 'Last-Event-ID': '1' });
  assert.deepEqual([resumed.status, resumed.headers.get('content-type')], [200, 'text/event-stream; charset=utf-8']);
  assert.match(await resumed.text(), /^retry: \d+\nid: 1\n\nevent: error\ndata: \{.*"code":"unavailable".*\}\n\n$/);
  assert.equal((await watch({})).status, 503);
  await t.test('it sends a stale read to another node, because it cannot serve that read', () =>
    until('the read is sent elsewhere', async () => {
      const url = `http://${cluster.host}:${cluster.servers.get('n1')!.httpPort}${STALE_GET}`;
      const response = await fetch(url, { headers: { Authorization: `Bearer ${token}`, ...FAILOVER } });
      await response.text();
      return response.headers.has('x-cairn-cut-off');
    }),
  );
});
