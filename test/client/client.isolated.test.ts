import assert from 'node:assert/strict';
import { once } from 'node:events';
import net from 'node:net';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../src/base/errors.ts';
import { BinaryClient } from '../../src/client/client.ts';
import {
  AuthError,
  BatchError,
  CairnClient,
  ClientError,
  ConflictError,
  DeadlineError,
  HistoryGoneError,
  InvalidRequestError,
  PatchError,
  UnavailableError,
  type ClientOptions,
  type RawRangeItem,
} from '../../src/client/index.ts';
import { encodeResponseFrame } from '../../src/encoding/codec/client-protocol.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { NodeNetwork } from '../../src/platform/network/node-network.ts';
import { Metrics } from '../../src/server/observability/metrics.ts';
import { TcpServer } from '../../src/server/api/binary/tcp-server.ts';
import { NodeRandom } from '../../src/platform/node-random.ts';
import { ManualClock, startServer } from '../server/api/binary/harness.ts';
import { proxy } from './proxy.ts';

function clientFor(t: TestContext, port: number, options: Partial<ClientOptions> = {}): CairnClient {
  const client = new CairnClient({ endpoints: [`127.0.0.1:${port}`], backoffMs: 1, ...options });
  t.after(() => client.close());
  return client;
}

/** Accepts, and does with each connection's bytes what it is told. */
async function fakeServer(t: TestContext, onData: (socket: net.Socket, chunk: Buffer) => void): Promise<number> {
  const sockets = new Set<net.Socket>();
  const server = net.createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined);
    socket.on('data', (chunk: Buffer) => onData(socket, chunk));
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return (server.address() as net.AddressInfo).port;
}

const PORTS = { clock: new NodeClock(), random: new NodeRandom() };
const HELLO = encodeResponseFrame({ id: 1, hello: { magic: 0x4e52_4943, versionMajor: 1, nodeId: 'fake' } });

async function rejection(promise: Promise<unknown>): Promise<unknown> {
  return promise.then(
    () => assert.fail('expected a rejection'),
    (error: unknown) => error,
  );
}

async function collected<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

test('a value comes back as it was put, with its revision; nothing is null', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  const user = { name: 'J\u00f6rg \u{1f600}', tags: [1, null, true], nested: { __proto__x: 1 } };
  const { revision } = await client.put('user:1', user);
  assert.deepEqual(await client.get('user:1'), { value: user, revision });
  assert.equal(await client.get('user:2'), null);
});

test('getRaw gives the JSON text as it was put, with every digit', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  const text = '{"n": 12345678901234567890123}';
  await client.putRaw('n', Buffer.from(text), { contentType: 'application/json' });
  const raw = await client.getRaw('n');
  assert.deepEqual([Buffer.from(raw!.bytes).toString(), raw!.contentType], [text, 'application/json']);
});

test('bytes keep their content type, and binary keys are keys like any other', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  const key = Uint8Array.of(0, 255, 128);
  await client.putRaw(key, Uint8Array.of(1, 2, 0), { contentType: 'image/png', ttlSeconds: 5 });
  const raw = (await client.getRaw(key))!;
  assert.deepEqual([[...raw.bytes], raw.contentType, raw.expiresAt instanceof Date], [[1, 2, 0], 'image/png', true]);
  assert.deepEqual([...(await client.get<Uint8Array>(key))!.value], [1, 2, 0]);
});

test('a failed condition is a ConflictError with the current revision', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  const { revision } = await client.put('a', 1);
  const error = await rejection(client.put('a', 2, { ifRevision: revision - 1 }));
  assert.ok(error instanceof ConflictError);
  assert.deepEqual([error.currentRevision, error.outcome], [revision, 'refused']);
  await client.put('a', 2, { ifRevision: revision });
  assert.ok((await rejection(client.put('a', 3, { ifAbsent: true }))) instanceof ConflictError);
  assert.ok((await rejection(client.delete('b', { ifExists: true }))) instanceof ConflictError);
});

test('delete says whether there was a value', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.put('a', 1);
  assert.equal((await client.delete('a')).deleted, true);
  assert.equal((await client.delete('a')).deleted, false);
});

test('a batch with a failed operation throws, with a result for each operation', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.put('c', 1);
  const error = await rejection(
    client.batch([
      { put: 'a', value: { x: 1 } },
      { put: 'b', bytes: Buffer.from('hi'), contentType: 'text/plain' },
      { put: '', value: 1 },
      { delete: 'c' },
    ]),
  );
  assert.ok(error instanceof BatchError);
  assert.match(error.message, /^1 of 4 operations failed, and the others were written.*operations\[2\]: /);
  assert.deepEqual([error.code, error.outcome, error.cause], ['batch_failed', 'unknown', error.results[2]!.error]);
  assert.deepEqual(
    error.results.map((result) => (result.error === undefined ? result.deleted : result.error.code)),
    [false, false, 'invalid_key', true],
  );
  assert.deepEqual((await client.get('a'))!.value, { x: 1 });
  await assert.rejects(client.batch([{ put: '', value: 1 }]), { outcome: 'refused', message: /operations failed;/ });
});

test('getMany keeps the order of its keys', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.batch(['a', 'b', 'c'].map((put) => ({ put, value: put })));
  const entries = await client.getMany(['c', 'nope', 'a']);
  assert.deepEqual(
    entries.map((entry) => entry?.value ?? null),
    ['c', null, 'a'],
  );
});

test('a range streams pages in byte order, within its prefix, limit and direction', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  const names = Array.from({ length: 250 }, (_, i) => `k:${String(i).padStart(3, '0')}`);
  await client.batch([...names, 'j', 'l', 'k;'].map((put) => ({ put, value: put })));
  const found: string[] = [];
  for await (const { key, value } of client.range({ prefix: 'k:', pageItems: 20 })) {
    assert.equal(key, value);
    found.push(key);
  }
  assert.deepEqual(found, names);
  const last: string[] = [];
  for await (const { key } of client.range({ prefix: 'k:', reverse: true, limit: 3 })) last.push(key);
  assert.deepEqual(last, names.slice(-3).reverse());
  const keys: string[] = [];
  for await (const { keyBytes } of client.rangeKeys({ startKey: 'k:248', endKey: 'l' }))
    keys.push(Buffer.from(keyBytes).toString());
  assert.deepEqual(keys, ['k:248', 'k:249', 'k;']);
  assert.equal(service.openScans, 0);
});

test('count asks the nodes to count, and goes on behind the last key after a lost connection', async (t) => {
  const { server, service } = await startServer(t);
  const { port, cut } = await proxy(t, () => server.port);
  const client = clientFor(t, port);
  const names = Array.from({ length: 40_000 }, (_, i) => `k:${String(i).padStart(5, '0')}`);
  for (let i = 0; i < names.length; i += 10_000) {
    await client.batch([...names.slice(i, i + 10_000)].map((put) => ({ put, value: 1 })));
  }
  const { revision } = await client.put('l', 1);
  service.scannedItems = 0;
  assert.deepEqual(await client.count({ prefix: 'k:' }), { count: names.length, revision });
  assert.equal(service.scannedItems, names.length);
  const openScan = service.openScan.bind(service);
  let scans = 0;
  service.openScan = async (options) => {
    const scan = await openScan(options);
    const read = scan.read.bind(scan);
    let reads = 0;
    scan.read = async (...parameters) => {
      await read(...parameters);
      // The second page of the first scan is lost.
      if (scans === 1 && ++reads === 2) cut();
    };
    scans++;
    return scan;
  };
  assert.equal((await client.count({ startKey: 'k:' })).count, names.length + 1);
  assert.equal(scans, 2);
  assert.equal((await client.count({ at: 1 })).count, 0);
});

test('touch renews or removes the expiry and keeps the value, also of bytes', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  for (const value of [{ n: 1 }, Uint8Array.of(1, 2)]) {
    await client.put('a', value, { ttlSeconds: 10 });
    const { revision } = await client.touch('a', { ttlSeconds: 1000 });
    const entry = (await client.get('a'))!;
    assert.deepEqual([entry.value, entry.revision], [value, revision]);
    assert.ok(entry.expiresAt!.getTime() > Date.UTC(2025, 0, 1, 0, 10));
    await client.touch('a', { ttlSeconds: 0, ifRevision: revision });
    assert.equal((await client.get('a'))?.expiresAt, undefined);
    assert.ok((await rejection(client.touch('a', { ttlSeconds: 1, ifRevision: revision }))) instanceof ConflictError);
  }
  const absent = await rejection(client.touch('b', { ttlSeconds: 1 }));
  assert.ok(absent instanceof ClientError && absent.code === 'key_not_found');
  assert.ok((await rejection(client.touch('a', {} as { ttlSeconds: number }))) instanceof TypeError);
});

test('list shows keys and groups in their order, also over lost connections', async (t) => {
  const { server } = await startServer(t);
  const { port, cut } = await proxy(t, () => server.port);
  const client = clientFor(t, port);
  const names = Array.from({ length: 3000 }, (_, i) => `p/${Math.floor(i / 100) + 10}/${i}`);
  await client.batch([...names, 'a', 'p/x'].map((put) => ({ put, value: 1 })));
  assert.deepEqual(
    (await collected(client.list())).map(({ key, isGroup, revision }) => [key, isGroup, revision !== undefined]),
    [
      ['a', false, true],
      ['p/', true, false],
    ],
  );
  const found: string[] = [];
  for await (const { key } of client.list({ prefix: 'p/' })) if (found.push(key) % 10 === 0) cut();
  assert.deepEqual(found, [...Array.from({ length: 30 }, (_, i) => `p/${i + 10}/`), 'p/x']);
  const last = await collected(client.list({ prefix: 'p/', delimiter: '9/', reverse: true, limit: 2 }));
  assert.deepEqual(
    last.map(({ key }) => key),
    ['p/x', 'p/39/'],
  );
  assert.ok((await rejection(client.list({ delimiter: '' }).next())) instanceof InvalidRequestError);
});

test('deleteRange deletes what was there when it began, also over lost connections', async (t) => {
  const { server, service } = await startServer(t);
  const { port, cut } = await proxy(t, () => server.port);
  const client = clientFor(t, port);
  const names = Array.from({ length: 3500 }, (_, i) => `k:${String(i).padStart(4, '0')}`);
  await client.batch([...names, 'j', 'l'].map((put) => ({ put, value: 1 })));
  const write = service.write.bind(service);
  let writes = 0;
  service.write = (command, done) => {
    writes++;
    if (writes === 2 || writes === 4) cut();
    write(command, done);
  };
  const told: number[] = [];
  const written: Promise<unknown>[] = [];
  const onProgress = (deleted: number): void => {
    if (told.push(deleted) === 1) written.push(client.put('k:3333', 2), client.put('k:new', 2));
  };
  const { deleted, revision } = await client.deleteRange({ prefix: 'k:', onProgress });
  await Promise.all(written);
  assert.deepEqual([deleted, told.length, told.at(-1)], [3499, 4, 3499]);
  const left = await collected(client.range());
  assert.deepEqual(
    left.map(({ key }) => key),
    ['j', 'k:3333', 'k:new', 'l'],
  );
  assert.equal((await client.deleteRange({ startKey: 'j', endKey: 'k:z', revision })).deleted, 1);
  for (const wrong of [{}, { prefix: undefined }, { startKey: 'a' }, { prefix: 'a', endKey: 'b' }, undefined]) {
    assert.ok((await rejection(client.deleteRange(wrong as object))) instanceof TypeError);
  }
  const future = client.deleteRange({ prefix: '', revision: Number.MAX_SAFE_INTEGER });
  assert.ok((await rejection(future)) instanceof InvalidRequestError);
  assert.deepEqual([(await client.deleteRange({ prefix: '' })).deleted, (await client.count()).count], [3, 0]);
});

test('deleteRange counts a page that fails in part', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.put('a', 1);
  const error = new CairnError('disk_full', 'no space', { extra: { deleted: 1 } });
  service.write = (_, done) => void setImmediate(() => done(error));
  const told: number[] = [];
  await assert.rejects(client.deleteRange({ prefix: '', onProgress: (n) => told.push(n) }), { code: 'disk_full' });
  assert.deepEqual(told, [1]);
});

test('versions come newest first, over pages and lost connections, with deletes and raw values', async (t) => {
  const { server, service } = await startServer(t);
  const { port, cut } = await proxy(t, () => server.port);
  const client = clientFor(t, port);
  service.mostVersions = 3;
  await client.put('a', Uint8Array.of(7));
  await client.delete('a');
  for (let i = 0; i < 8; i++) await client.put('a', { i }, { ttlSeconds: 60 });
  const found: unknown[] = [];
  for await (const version of client.versions<{ i: number }>('a')) {
    found.push(version.deleted ? 'deleted' : version.value);
    if (found.length === 4) cut();
    assert.equal(version.deleted || version.expired, version.deleted);
  }
  const written = Array.from({ length: 8 }, (_, i) => ({ i })).reverse();
  assert.deepEqual(found, [...written, 'deleted', Uint8Array.of(7)]);
  const raw = client.versionsRaw('a', { limit: 1 });
  const first = (await raw.next()).value;
  assert.ok(typeof first === 'object' && !first.deleted);
  assert.deepEqual([Buffer.from(first.bytes).toString(), first.contentType], ['{"i":7}', 'application/json']);
  assert.ok(first.expiresAt instanceof Date);
  service.historyFloor = 4100;
  assert.deepEqual(await raw.next(), { done: true, value: 1 }, 'the beginning of the history at that time');
  assert.deepEqual(await client.versions('nope').next(), { done: true, value: undefined });
});

test('an item of a range that is kept does not keep its page in memory', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.batch(Array.from({ length: 100 }, (_, i) => ({ put: `k${i}`, value: 'x'.repeat(100) })));
  const [item] = await collected(client.rangeRaw({ limit: 1 }));
  assert.equal(item!.keyBytes.buffer.byteLength, item!.keyBytes.length);
  assert.equal(item!.bytes.buffer.byteLength, item!.bytes.length);
});

test('leaving a range early gives its scan back', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.batch(Array.from({ length: 100 }, (_, i) => ({ put: `k${i}`, value: i })));
  for await (const item of client.range({ pageItems: 5 })) {
    assert.equal(typeof item.value, 'number');
    break;
  }
  await client.ping();
  assert.equal(service.openScans, 0);
});

test('a range whose connection is lost goes on behind the last key, without a gap or a repetition', async (t) => {
  const { server } = await startServer(t);
  const { port, cut, connections } = await proxy(t, () => server.port);
  const client = clientFor(t, port);
  const names = Array.from({ length: 100 }, (_, i) => `k${String(i).padStart(3, '0')}`);
  await client.batch(names.map((put) => ({ put, value: 1 })));
  for (const reverse of [false, true]) {
    const found: string[] = [];
    for await (const { key } of client.range({ pageItems: 7, reverse, limit: 80 })) {
      found.push(key);
      if (found.length % 30 === 0) cut();
    }
    assert.deepEqual(found, (reverse ? [...names].reverse() : names).slice(0, 80));
  }
  assert.ok(connections() >= 4);
});

test('hundreds of calls at once are pipelined over one connection', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  await Promise.all(Array.from({ length: 3000 }, (_, i) => client.put(`k${i}`, i)));
  const entries = await Promise.all(Array.from({ length: 3000 }, (_, i) => client.get(`k${i}`)));
  assert.deepEqual(
    entries.map((entry) => entry?.value),
    Array.from({ length: 3000 }, (_, i) => i),
  );
  assert.equal(server.connectionCount, 1);
});

test('a read whose connection is lost is repeated on a new one', async (t) => {
  const { server, service } = await startServer(t);
  const { port, cut, connections } = await proxy(t, () => server.port);
  const client = clientFor(t, port);
  await client.put('a', 1);
  let open = (): void => undefined;
  service.blocked = true;
  service.gate = new Promise((resolve) => (open = resolve));
  const read = client.get('a');
  await new Promise((resolve) => setImmediate(resolve));
  cut();
  open();
  assert.equal((await read)!.value, 1);
  assert.ok(connections() >= 2);
});

test('patch takes an object as a merge patch and an array as a JSON patch', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  const { revision } = await client.patch('a', { n: 1, gone: null });
  await client.patch('a', [{ op: 'add', path: '/list', value: [1] }], { ifRevision: revision });
  assert.deepEqual((await client.get('a'))?.value, { n: 1, list: [1] });
  await client.patch('a', { n: 2 }, { ttlSeconds: 60 });
  assert.ok((await client.get('a'))?.expiresAt !== undefined);
  await client.patch('a', {}, { ttlSeconds: 0 });
  assert.equal((await client.get('a'))?.expiresAt, undefined);
  assert.ok((await rejection(client.patch('a', { n: 3 }, { ifRevision: revision }))) instanceof ConflictError);
  const failed = await rejection(client.patch('a', [{ op: 'test', path: '/n', value: 7 }]));
  assert.ok(failed instanceof PatchError && failed.extra['path'] === '/n');
  for (const wrong of [null, 'text', 1, new Map()]) {
    assert.ok((await rejection(client.patch('a', wrong as object))) instanceof TypeError);
  }
});

test('Rule retries-meet-their-record: a write whose answer is lost is sent again, and takes effect once', async (t) => {
  const { server, service } = await startServer(t);
  const { port, cut } = await proxy(t, () => server.port);
  const client = clientFor(t, port);
  await client.ping();
  const write = service.write.bind(service);
  const found: unknown[] = [];
  service.write = (command, done) => {
    write(command, (outcome) => {
      found.push(outcome);
      if (found.length === 1) cut();
      done(outcome);
    });
  };
  const { revision } = await client.put('a', 1);
  assert.deepEqual(found, [{ revision }, { revision }]);
  assert.equal((await client.get('a'))?.revision, revision);
});

test('Rule timeout-means-unknown: a write that no node answers is unknown, also when the last attempt reached nobody', async (t) => {
  const { server, service } = await startServer(t);
  const { port, cut } = await proxy(t, () => server.port);
  const client = new CairnClient({ endpoints: [`127.0.0.1:${port}`], backoffMs: 1, maxAttempts: 2 });
  t.after(() => client.close());
  const write = service.write.bind(service);
  let puts = 0;
  service.write = (...parameters) => {
    if (++puts % 2 === 0) service.writeError = new CairnError('unavailable', 'no leader');
    write(...parameters);
    if (puts % 2 === 1) cut();
  };
  const error = await rejection(client.put('a', 1));
  assert.ok(error instanceof UnavailableError);
  assert.deepEqual([error.outcome, puts], ['unknown', 2]);
  assert.match(error.message, /no leader; an earlier attempt may have been executed/);
});

test('Rule timeout-means-unknown: what a node says of itself does not tell what became of an earlier attempt', async (t) => {
  const { server, service } = await startServer(t);
  const write = service.write.bind(service);
  for (const code of ['disk_full', 'not_implemented', 'unavailable', 'precondition_failed'] as const) {
    const { port, cut } = await proxy(t, () => server.port);
    const client = clientFor(t, port, { maxAttempts: 2 });
    let puts = 0;
    service.write = (...parameters) => {
      service.writeError = puts++ === 0 ? null : new CairnError(code, 'no');
      write(...parameters);
      if (puts === 1) cut();
    };
    const error = await rejection(client.put(`a-${code}`, 1));
    assert.ok(error instanceof ClientError);
    const expected = code === 'precondition_failed' ? 'refused' : 'unknown';
    assert.deepEqual([error.code, error.outcome, puts], [code, expected, 2]);
  }
});

test('Rule timeout-means-unknown: a write of unknown outcome is repeated until the deadline, also when refusals take long', async (t) => {
  const { server, service } = await startServer(t);
  const { port, cut } = await proxy(t, () => server.port);
  const clock = new ManualClock();
  const ports = { network: new NodeNetwork(), clock, random: new NodeRandom() };
  const client = new BinaryClient({ endpoints: [`127.0.0.1:${port}`], deadlineMs: 60_000 }, ports);
  t.after(() => client.close());
  const write = service.write.bind(service);
  let puts = 0;
  service.write = (...parameters) => {
    puts++;
    // Half of the time is over when the second attempt is refused.
    if (puts === 2) clock.advance(40_000);
    service.writeError = puts === 2 ? new CairnError('unavailable', 'no leader') : null;
    write(...parameters);
    if (puts === 1) cut();
  };
  let outcome: unknown = null;
  client.put('a', 1).then(
    ({ revision }) => (outcome = revision > 0),
    (error: unknown) => (outcome = error),
  );
  while (outcome === null) {
    await new Promise((resolve) => setImmediate(resolve));
    if (puts > 0) clock.advance(0.01);
  }
  assert.deepEqual([outcome, puts], [true, 3]);
});

test('a write that was refused before it was executed is repeated', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  service.writeError = new CairnError('overloaded', 'busy');
  const write = service.write.bind(service);
  let puts = 0;
  service.write = (...parameters) => {
    if (++puts === 3) service.writeError = null;
    write(...parameters);
  };
  await client.put('a', 1);
  assert.equal(puts, 3);
});

test('with maxAttempts reached the last refusal is the error', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port, { maxAttempts: 2 });
  service.writeError = new CairnError('overloaded', 'busy');
  const error = await rejection(client.put('a', 1));
  assert.ok(error instanceof UnavailableError);
  assert.deepEqual([error.code, error.outcome], ['overloaded', 'not_executed']);
});

test('a deadline that passes without an answer leaves a write unknown', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.ping();
  let open = (): void => undefined;
  service.gate = new Promise((resolve) => (open = resolve));
  const error = await rejection(client.put('a', 1, { deadlineMs: 20 }));
  assert.ok(error instanceof DeadlineError);
  assert.equal(error.outcome, 'unknown');
  open();
  service.gate = null;
  assert.equal((await client.get('a'))!.value, 1);
});

test('a deadline that passes does not end the connection for the other calls', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.ping();
  let open = (): void => undefined;
  service.gate = new Promise((resolve) => (open = resolve));
  const patient = client.put('a', 1);
  assert.ok((await rejection(client.put('b', 1, { deadlineMs: 5 }))) instanceof DeadlineError);
  open();
  assert.ok((await patient).revision > 0);
});

test('a range ends at its deadline when nobody is there, and says why', async (t) => {
  const clock = new ManualClock();
  const network = new NodeNetwork();
  let refusals = 0;
  const connect = network.connect.bind(network);
  network.connect = (host, port) => connect(host, port).finally(() => refusals++);
  const client = new BinaryClient({ endpoints: ['127.0.0.1:1'] }, { network, clock, random: new NodeRandom() });
  t.after(() => client.close());
  let error: unknown = null;
  client
    .range()
    .next()
    .catch((reason: unknown) => (error = reason));
  while (error === null) {
    await new Promise((resolve) => setImmediate(resolve));
    if (refusals > 0) clock.advance(100);
  }
  assert.ok(error instanceof UnavailableError);
  assert.match(error.message, /deadline of 15000 ms .*ECONNREFUSED/);
});

test('a deadline that passes while a range connects again is told once', async (t) => {
  const clock = new ManualClock();
  const network = new NodeNetwork();
  let tries = 0;
  network.connect = () => (++tries === 1 ? Promise.reject(new Error('refused')) : new Promise(() => undefined));
  const client = new BinaryClient(
    { endpoints: ['127.0.0.1:1'], connectTimeoutMs: 60_000 },
    { network, clock, random: new NodeRandom() },
  );
  t.after(() => client.close());
  const failed: { error: Error | null } = { error: null };
  void rejection(client.range().next()).then((reason) => (failed.error = reason as Error));
  while (failed.error === null) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(100);
  }
  const expected =
    "UnavailableError: the deadline of 15000 ms passed without a page of results: 127.0.0.1:1 can't be reached: refused";
  assert.equal(String(failed.error), expected);
});

test('the stack of an error names the line that made the call', async (t) => {
  const { port } = (await startServer(t)).server;
  const client = clientFor(t, port);
  const nobody = new CairnClient({ endpoints: ['127.0.0.1:1'], deadlineMs: 20 });
  async function callerOfCairn(call: () => Promise<unknown>): Promise<void> {
    await call();
  }
  for (const call of [
    () => client.put('a', 1, { ifExists: true }),
    () => nobody.get('a'),
    () => nobody.connect(),
    () => collected(nobody.range()),
  ]) {
    const error = (await rejection(callerOfCairn(call))) as Error;
    assert.match(error.stack ?? '', /callerOfCairn/, String(call));
  }
  await nobody.close();
});

test('a request with more keys than a node decodes is rejected instead of repeated', async (t) => {
  const client = clientFor(t, (await startServer(t)).server.port);
  const keys = Array.from({ length: 100_001 }, (_, i) => `k${i}`);
  const puts = keys.slice(0, 26_000).map((put) => ({ put, value: 1 }));
  await assert.rejects(client.batch(puts), { code: 'too_large' });
  await assert.rejects(client.txn({ success: puts }), { code: 'too_large', message: /at most 1000 entries/ });
  await assert.rejects(client.getMany(keys), { code: 'too_large' });
});

test('a request above the limit of a frame is refused, and the other calls on the connection go on', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.ping();
  let open = (): void => undefined;
  service.gate = new Promise((resolve) => (open = resolve));
  const other = client.put('a', 1);
  const error = await rejection(client.putRaw('b', Buffer.alloc(18 << 20)));
  assert.ok(error instanceof InvalidRequestError);
  assert.deepEqual([error.code, error.outcome], ['too_large', 'not_executed']);
  open();
  assert.ok((await other).revision > 0);
});

test('many calls share one signal without a warning of a leak', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  const warnings: Error[] = [];
  const note = (warning: Error): void => void warnings.push(warning);
  process.on('warning', note);
  const { signal } = new AbortController();
  await Promise.all(Array.from({ length: 50 }, () => client.get('a', { signal })));
  process.off('warning', note);
  assert.deepEqual(warnings, []);
});

test('nobody there is an UnavailableError, and nothing was executed', async () => {
  const client = new CairnClient({ endpoints: ['127.0.0.1:1'], maxAttempts: 2, backoffMs: 1 });
  const error = await rejection(client.put('a', 1));
  assert.ok(error instanceof UnavailableError);
  assert.equal(error.outcome, 'not_executed');
  await client.close();
});

test('nobody there until the deadline is an UnavailableError that says why', async () => {
  const client = new CairnClient({ endpoints: ['127.0.0.1:1'], deadlineMs: 1000, backoffMs: 5 });
  const error = await rejection(client.get('a'));
  assert.ok(error instanceof UnavailableError);
  assert.match(error.message, /ECONNREFUSED/);
  await client.close();
});

test('the next endpoint is used when one is not there', async (t) => {
  const { server } = await startServer(t);
  const client = new CairnClient({ endpoints: ['127.0.0.1:1', `127.0.0.1:${server.port}`], backoffMs: 1 });
  t.after(() => client.close());
  assert.ok((await client.ping()) >= 0);
});

test('an abort rejects with the signal\u2019s reason, before and during a call', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  const reason = new Error('enough');
  assert.equal(await rejection(client.get('a', { signal: AbortSignal.abort(reason) })), reason);
  await client.ping();
  let open = (): void => undefined;
  service.blocked = true;
  service.gate = new Promise((resolve) => (open = resolve));
  const controller = new AbortController();
  const read = client.get('a', { signal: controller.signal });
  controller.abort(reason);
  assert.equal(await rejection(read), reason);
  open();
  service.gate = null;
  assert.equal(await client.get('a'), null);
});

test('an abort ends a range', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.batch(Array.from({ length: 100 }, (_, i) => ({ put: `k${i}`, value: i })));
  const controller = new AbortController();
  const reason = new Error('enough');
  const error = await rejection(
    (async () => {
      for await (const item of client.range({ pageItems: 1, signal: controller.signal })) {
        assert.ok(item.key);
        controller.abort(reason);
      }
    })(),
  );
  assert.equal(error, reason);
  await client.ping();
  assert.equal(service.openScans, 0);
});

test('a connection that fails after the signal has aborted is no unhandled rejection', async (t) => {
  const network = new NodeNetwork();
  const reason = new Error('enough');
  for (const call of ['range', 'watch', 'count'] as const) {
    let refuse = (): void => undefined;
    const tried = new Promise<void>((resolve) => {
      network.connect = () =>
        new Promise((_, reject) => {
          refuse = () => reject(new Error('refused'));
          resolve();
        });
    });
    const client = new BinaryClient({ endpoints: ['127.0.0.1:1'] }, { ...PORTS, network });
    t.after(() => client.close());
    const options = { prefix: 'a', signal: AbortSignal.abort(reason) };
    const answer =
      call === 'count'
        ? client.count(options)
        : (call === 'range' ? client.range(options) : client[call](options)).next();
    assert.equal(await rejection(answer), reason, call);
    await tried;
    refuse();
    // The test runner reports an unhandled rejection as a failure of this test.
    await new Promise((resolve) => setImmediate(resolve));
    await new Promise((resolve) => setImmediate(resolve));
  }
});

test('a node that shuts down and comes back loses no call: what it did not execute is sent again', async (t) => {
  const { server, service } = await startServer(t);
  let port = server.port;
  const { port: stable } = await proxy(t, () => port);
  const client = clientFor(t, stable);
  let failed: unknown = null;
  let puts = 0;
  let stop = false;
  const writer = (async () => {
    while (!stop) {
      await client.put(`k${puts++}`, 1).catch((error: unknown) => (failed = error));
      await new Promise((resolve) => setImmediate(resolve));
    }
  })();
  await client.ping();
  await server.close(5000);
  const next = await TcpServer.listen({
    service,
    network: new NodeNetwork(),
    clock: new NodeClock(),
    random: new NodeRandom(),
    host: '127.0.0.1',
    port: 0,
    checkJson: () => null,
    metrics: new Metrics(),
  });
  t.after(() => next.close(0));
  port = next.port;
  await client.ping();
  stop = true;
  await writer;
  assert.equal(failed, null);
});

test('error codes of the server become typed errors', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  const get = service.get.bind(service);
  service.blocked = true;
  service.get = async (...parameters) => {
    await get(...parameters);
    throw new CairnError('history_gone', 'gone', { extra: { minRevision: 77 } });
  };
  const error = await rejection(client.get('a'));
  assert.ok(error instanceof HistoryGoneError);
  assert.equal(error.minRevision, 77);
});

test('a refused hello is an error at once, not tried again', async (t) => {
  const refusal = encodeResponseFrame({ id: 1, error: { code: 'unauthenticated', message: 'no' } });
  let connections = 0;
  const port = await fakeServer(t, (socket) => {
    connections++;
    socket.end(refusal);
  });
  const client = clientFor(t, port);
  assert.ok((await rejection(client.get('a'))) instanceof AuthError);
  assert.equal(connections, 1);
});

test('answers that are no frames of the protocol end the connection, not the process', async (t) => {
  const port = await fakeServer(
    t,
    (socket, chunk) => void socket.write(chunk.length > 60 ? HELLO : Uint8Array.of(2, 0, 0, 0, 0xff, 0xff)),
  );
  const client = clientFor(t, port, { maxAttempts: 2, clientName: 'x'.repeat(60) });
  assert.ok((await rejection(client.get('a'))) instanceof UnavailableError);
});

test('a peer that has gone without a word is left when a deadline has passed, and the next call connects again', async (t) => {
  let connections = 0;
  const port = await fakeServer(t, (socket, chunk) => {
    if (chunk.length > 60) {
      connections++;
      socket.write(HELLO);
    }
  });
  const client = clientFor(t, port, { clientName: 'x'.repeat(60), deadlineMs: 400, silenceMs: 20 });
  assert.ok((await rejection(client.get('a'))) instanceof DeadlineError);
  assert.ok((await rejection(client.get('a'))) instanceof DeadlineError);
  assert.equal(connections, 2);
});

test('a client whose options can\u2019t be right is not made', () => {
  const made = (options: unknown) => (): CairnClient => new CairnClient(options as ClientOptions);
  for (const endpoints of [['nowhere'], ['a:0'], [], undefined])
    assert.throws(made({ endpoints }), InvalidRequestError);
  for (const options of [undefined, null, '127.0.0.1:9090', { endpoints: '127.0.0.1:9090' }, { endpoints: [5] }]) {
    assert.throws(made(options), TypeError);
  }
  assert.throws(made({ endpoints: ['a:1'], deadlineMS: 5 }), /expected one of endpoints, .*, found "deadlineMS"/);
});

test('a ttl may have fractions of a second; the client refuses 0, also in a batch, with what to write instead', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.put('a', 1, { ttlSeconds: 0.25 });
  assert.equal((await client.get('a'))!.expiresAt!.getTime(), service.nowMs + 250);
  for (const call of [
    client.put('a', 1, { ttlSeconds: 0 }),
    client.putRaw('a', Uint8Array.of(1), { ttlSeconds: 0 }),
    client.batch([{ put: 'a', value: 1, ttlSeconds: 0 }]),
  ]) {
    const error = await rejection(call);
    assert.ok(error instanceof InvalidRequestError);
    assert.match(error.message, /leave it out for a key that never expires.*found 0/);
  }
});

test('a copy of a range keeps every key, value, content type and the instant of expiry', async (t) => {
  const [from, to] = [await startServer(t), await startServer(t)];
  const source = clientFor(t, from.server.port);
  const copy = clientFor(t, to.server.port);
  await source.put('json', { n: 1 }, { ttlSeconds: 60.25 });
  await source.putRaw(Uint8Array.of(255, 0), Uint8Array.of(0, 254), { contentType: 'image/png', ttlSeconds: 5 });
  await source.put('lasting', 1);
  // The other node's clock is an hour slow: a ttl that is counted again there would end later.
  to.service.nowMs -= 3_600_000;
  const items = await collected(source.rangeRaw());
  await copy.batch(
    items.map(({ keyBytes, bytes, contentType, expiresAt }) => ({
      put: keyBytes,
      bytes,
      contentType,
      ...(expiresAt === undefined ? {} : { expiresAt }),
    })),
  );
  const withoutRevision = ({ revision: _, ...rest }: RawRangeItem): Omit<RawRangeItem, 'revision'> => rest;
  assert.deepEqual((await collected(copy.rangeRaw())).map(withoutRevision), items.map(withoutRevision));
  assert.equal(items.length, 3);
});

test('a put whose instant of expiry has passed succeeds and leaves the key absent', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.batch([
    { put: 'a', value: 'old' },
    { put: 'b', value: 'old' },
  ]);
  await client.put('a', 'new', { expiresAt: new Date(service.nowMs - 1) });
  const [result] = await client.batch([{ put: 'b', value: 'new', expiresAt: new Date(0) }]);
  assert.equal(result!.error, undefined);
  assert.deepEqual(await client.getMany(['a', 'b']), [null, null]);
});

test('ifRevision 0 holds when there is no such key', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.put('a', 1, { ifRevision: 0 });
  const error = await rejection(client.put('a', 2, { ifRevision: 0 }));
  assert.ok(error instanceof ConflictError);
});

test('the client refuses a condition on a revision that is not there', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  const read: { revision?: number } = {};
  const options = { ifRevision: read.revision } as unknown as { ifRevision: number };
  await assert.rejects(client.put('a', 1, options), { name: 'TypeError', message: /0 when there was no such key/ });
});

test('the client refuses a batch that names a key twice as a whole', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  const operations = [{ put: 'a', value: 'old' }, { delete: 'b' }, { put: 'a', value: 'new' }];
  await assert.rejects(client.batch(operations), { code: 'invalid_request', message: /operations\[2\]/ });
  assert.equal(await client.get('a'), null);
});

test('a range that is being read when the client is closed ends with an error', async (t) => {
  const { server, service } = await startServer(t);
  const client = clientFor(t, server.port);
  await client.batch(Array.from({ length: 100 }, (_, i) => ({ put: `k${i}`, value: i })));
  const items = client.range({ pageItems: 1 });
  assert.equal((await items.next()).done, false);
  await client.close();
  const error = await rejection(collected(items));
  assert.ok(error instanceof UnavailableError);
  assert.match(error.message, /the client was closed/);
  await server.close(5000);
  assert.equal(service.openScans, 0);
});

test('close ends the wait for a lock at once, and releases a held lock when its work has ended', async (t) => {
  const { server, service } = await startServer(t);
  const [client, other] = [clientFor(t, server.port), clientFor(t, server.port)];
  let begin = (): void => undefined;
  const begun = new Promise<void>((resolve) => (begin = resolve));
  const work = client.lock('a', { ttlSeconds: 600 }, async ({ signal }) => {
    begin();
    await once(signal, 'abort');
    assert.ok(signal.reason instanceof UnavailableError);
  });
  await begun;
  let queue = (): void => undefined;
  const queued = new Promise<void>((resolve) => (queue = resolve));
  const waiting = rejection(client.lock('a', { waitSeconds: 600, onWait: queue }, () => assert.fail('not free')));
  await queued;
  await client.close();
  await work;
  assert.match(String(await waiting), /the client was closed/);
  assert.equal((await other.count({ prefix: 'lock' })).count, 0);
  assert.equal(await other.lock('a', { waitSeconds: 0 }, () => 'free'), 'free');
  assert.equal(service.openScans, 0);
});

test('close lets calls under way finish and refuses later ones', async (t) => {
  const { server } = await startServer(t);
  const client = clientFor(t, server.port);
  const put = client.put('a', 1);
  const closed = client.close();
  assert.ok((await put).revision > 0);
  await closed;
  assert.ok((await rejection(client.get('a'))) instanceof UnavailableError);
});
