import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http2 from 'node:http2';
import net from 'node:net';
import { Duplex, Readable } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { gzipSync } from 'node:zlib';
import { encodeEtcd } from '../../../src/encoding/codec/etcd-protocol.ts';
import { CallWindows } from '../../../src/platform/grpc/call-windows.ts';
import { MessageSplitter, withPrefix } from '../../../src/platform/grpc/framing.ts';
import { DEFAULT_GRPC_LIMITS, type GrpcLimits } from '../../../src/platform/grpc/limits.ts';
import { NodeGrpc } from '../../../src/platform/grpc/node-grpc.ts';
import { GRPC_CODES, type GrpcCall } from '../../../src/ports/grpc.ts';
import { MemoryBudget } from '../../../src/ports/memory-budget.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { CertificateFolder } from '../../integration/certificate-folder.ts';
import { afterwards, until } from '../../integration/data-directory.ts';
import { connect } from '../../server/api/etcd/etcd-node.ts';

const BUDGET_BYTES = 8 << 20;
const CALL_HEADERS = { ':method': 'POST', 'content-type': 'application/grpc' };
const LARGE = encodeEtcd('RangeResponse', { kvs: [{ value: Buffer.alloc(1 << 20) }] });

/** A server that only records the events of its calls, so that the test can respond. */
async function start(
  t: TestContext,
  limits: Partial<GrpcLimits> = {},
  budgetBytes = BUDGET_BYTES,
  identity?: { cert: string; key: string; ca: string },
) {
  const tls = identity && { credentials: () => identity, isMutual: false };
  const calls = new Map<number, { call: GrpcCall; events: string[] }>();
  const messages: Uint8Array[] = [];
  const memory = new MemoryBudget(budgetBytes, new NodeClock());
  const listener = await new NodeGrpc({
    ...(tls && { tls }),
    limits: { sweepMs: 5, firstCallTimeoutMs: 50, ...limits },
  }).listen('127.0.0.1', 0, {
    maxMessageBytes: 16 << 20,
    memory,
    connectedJson: () => () => assert.fail('expected only gRPC'),
    connected: () => (call) => {
      const events: string[] = [];
      calls.set(call.id, { call, events });
      return {
        isPublic: call.header('kind') === 'public',
        isUnary: call.header('kind') === 'unary',
        begin() {
          if (call.header('kind') === 'rejected') call.end({ code: GRPC_CODES.unauthenticated, message: 'no user' });
        },
        receive(message) {
          messages.push(message);
          events.push('message');
        },
        requestsEnded: () => events.push('end'),
        fail: ({ code }) => call.end({ code: GRPC_CODES.internal, message: code }),
        aborted: () => events.push('aborted'),
      };
    },
  });
  afterwards(t, () => listener.close());
  const url = `${tls ? 'https' : 'http'}://127.0.0.1:${listener.port}`;
  const client = await connect(t, url, identity);
  const open = async (headers: Record<string, string> = {}) => {
    const stream = client.stream('Range', { headers });
    await until('the call arrives', () => calls.has(stream.raw.id!));
    return { stream, ...calls.get(stream.raw.id!)! };
  };
  const isBudgetFree = (): boolean => memory.usedBytes === 0;
  return { memory, messages, listener, calls, port: listener.port, url, client, open, isBudgetFree };
}

test('gRPC messages are found however their bytes are divided, and stay unchanged', () => {
  const messages = [0, 1, 40, 0, 7].map((length) => Buffer.alloc(length, length));
  const bytes = Buffer.concat(messages.map(withPrefix));
  for (let size = 1; size <= bytes.length; size++) {
    const splitter = new MessageSplitter();
    const found: unknown[] = [];
    for (let at = 0; at < bytes.length; at += size) {
      splitter.push(bytes.subarray(at, at + size));
      for (let next = splitter.next(40); next !== null; next = splitter.next(40)) found.push(next);
    }
    assert.deepEqual(found, messages);
  }
});

test('a gRPC status follows the messages, and may have any text', async (t) => {
  const { stream, call } = await (await start(t)).open();
  const failure = { code: GRPC_CODES.notFound, message: ' 100% größer\n ' };
  call.send(LARGE);
  call.end(failure);
  await stream.next();
  await assert.rejects(stream.next(), failure);
});

test('a gRPC call is aborted by its timeout, by cancellation, and with its connection', async (t) => {
  const { open, client, isBudgetFree } = await start(t);
  const [timed, cancelled, cut] = await Promise.all([open({ 'grpc-timeout': '1m' }), open(), open()]);
  cut.stream.raw.write(withPrefix(LARGE).subarray(0, 100));
  await assert.rejects(timed.stream.next(), { code: GRPC_CODES.deadlineExceeded });
  cancelled.stream.close();
  await until('the cancellation arrives', () => cancelled.events.includes('aborted'));
  client.close();
  await until('the connection closes', () => cut.events.includes('aborted'));
  assert.deepEqual(timed.events, ['aborted']);
  for (const { call } of [timed, cancelled, cut]) assert.ok(!call.isOpen && call.sendLast(LARGE));
  assert.ok(isBudgetFree());
});

test('a paused gRPC call holds its client back, and loses no message', async (t) => {
  const { open, isBudgetFree } = await start(t, { callWindowBytes: 64 << 10 });
  const { stream, call, events } = await open();
  call.pause();
  for (let i = 0; i < 100; i++) stream.send({ key: Buffer.alloc(10_000) });
  stream.end();
  await open();
  assert.ok(events.length === 0 && !stream.raw.writableFinished);
  call.resume();
  await until('the requests end', () => events.includes('end'));
  assert.equal(events.indexOf('end'), 100);
  assert.ok(isBudgetFree());
});

test('a slow gRPC reader gets all its messages, and does not hold up other calls', async (t) => {
  const { open } = await start(t, { unreadTimeoutMs: 0 }, 64 << 20);
  const slow = await open();
  slow.stream.pause();
  // This exceeds the default memory of a session.
  for (let i = 0; i < 12; i++) assert.ok(slow.call.send(LARGE));
  const other = await open();
  other.call.sendLast(LARGE);
  await other.stream.next();
  const writable = slow.call.whenWritable();
  assert.ok(writable !== null);
  slow.stream.resume();
  for (let i = 0; i < 12; i++) await slow.stream.next();
  await writable;
});

test('beyond the limit for unread gRPC responses, large messages are refused and slow readers are reset', async (t) => {
  const { open } = await start(t, { maxExcessUnreadBytes: 0, unreadTimeoutMs: 10 }, 1 << 20);
  const [slow, other] = await Promise.all([open(), open()]);
  slow.stream.pause();
  assert.deepEqual([slow.call.send(LARGE), other.call.send(LARGE), other.call.send(Buffer.of())], [true, false, true]);
  await slow.call.whenWritable();
  assert.deepEqual(slow.events, ['aborted']);
  await until('there is room again', () => other.call.send(LARGE));
});

test('gRPC calls beyond the limits for calls and headers are rejected', async (t) => {
  const { open, client } = await start(t, { maxCalls: 1 });
  await open();
  await assert.rejects(client.call('Range', {}), { message: 'overloaded' });
  await assert.rejects(client.call('Range', {}, { headers: { token: 'x'.repeat(17 << 10) } }), /ENHANCE_YOUR_CALM/);
});

test('a gRPC message that stays incomplete ends its call', async (t) => {
  const { stream } = await (await start(t, { messageTimeoutMs: 1 })).open();
  stream.raw.write(Buffer.of(0, 0));
  await assert.rejects(stream.next(), { message: 'protocol_error' });
});

test('a gRPC connection is closed if its client sends nothing, or responds to no ping', async (t) => {
  const { port } = await start(t, { prefaceTimeoutMs: 100, pingIntervalMs: 20 });
  for (const sent of ['', 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0']) {
    const socket = net.connect(port, '127.0.0.1').resume();
    socket.write(sent);
    await new Promise((resolve) => socket.on('error', resolve).on('close', resolve));
  }
});

test('public and rejected gRPC calls have limits of their own', async (t) => {
  const { open, client } = await start(t, { maxCalls: 1, maxPublicCalls: 1, maxRejectedCalls: 1, sweepMs: 1e6 });
  const reject = () => client.session.request({ ...CALL_HEADERS, kind: 'rejected' }).on('error', () => undefined);
  const [kept, reset] = [reject(), reject()];
  await until('the second rejected call is reset', () => reset.closed);
  assert.ok(!kept.closed);
  const { stream } = await open({ kind: 'public' });
  assert.ok(!(await open({ kind: 'public' })).call.isOpen);
  assert.ok((await open()).call.isOpen);
  stream.send({ key: Buffer.alloc(1 << 10) });
  await assert.rejects(stream.next(), { message: 'too_large' });
  await until('the quota is free again', async () => (await open({ kind: 'public' })).call.isOpen);
});

test('a unary gRPC call without a message times out, but an idle stream does not', async (t) => {
  const { open } = await start(t, { messageTimeoutMs: 1 });
  const idle = await open();
  await assert.rejects((await open({ kind: 'unary' })).stream.next(), { message: 'protocol_error' });
  assert.ok(idle.call.isOpen);
});

test('after GOAWAY, a gRPC connection stays open only while its client responds', async (t) => {
  const { listener, calls, port, url } = await start(t, { pingIntervalMs: 300 });
  const socket = net.connect(port, '127.0.0.1');
  let isHanging = false;
  const link = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _, done) => (isHanging ? done() : void socket.write(chunk, done)),
  });
  socket.on('data', (chunk) => link.push(chunk));
  const session = http2.connect(url, { createConnection: () => link });
  afterwards(t, () => session.destroy());
  session.request(CALL_HEADERS);
  await until('the call arrives', () => calls.size > 0);
  void listener.drain();
  await once(session, 'goaway');
  let probes = 0;
  session.on('remoteSettings', () => probes++);
  await until('the server has accepted the response to a probe', () => probes >= 2);
  isHanging = true;
  await until('the server closes the connection', () => socket.destroyed);
});

test('large gRPC requests wait for memory, and stay with their clients meanwhile (memory-is-budgeted)', async (t) => {
  const { open, memory, messages, isBudgetFree } = await start(t);
  const holders = [memory.share('request'), memory.share('request')];
  for (const holder of holders) assert.ok(holder.tryGrow((BUDGET_BYTES / 8) * 7));
  const crowd = await Promise.all(Array.from({ length: 20 }, () => open({ kind: 'unary' })));
  for (const { stream } of crowd) stream.raw.end(withPrefix(LARGE));
  await until('all requests wait', () => memory.queues.request.length === 20);
  (await open({ kind: 'unary' })).stream.send({});
  await until('a small request passes', () => messages.pop() !== undefined);
  (await open({ 'grpc-encoding': 'gzip' })).stream.raw.write(withPrefix(gzipSync('a')).fill(1, 0, 1));
  await until('a small compressed request passes', () => messages.pop() !== undefined);
  assert.ok(crowd.every(({ stream }) => !stream.raw.writableFinished));
  crowd[0]!.stream.raw.destroy(new Error('cancelled'));
  await until('the cancelled request leaves', () => memory.queues.request.length === 19);
  for (const holder of holders) holder.release();
  await until('all requests arrive', () => messages.length === 19);
  assert.ok(messages.every((message) => Buffer.compare(message, LARGE) === 0) && isBudgetFree());
});

test('gzip messages arrive in order, and invalid or oversized messages end their calls', async (t) => {
  const { open, messages, isBudgetFree } = await start(t);
  const flagged = (bytes: Buffer): Buffer => withPrefix(bytes).fill(1, 0, 1);
  const { stream, events } = await open({ 'grpc-encoding': 'gzip' });
  stream.raw.end(
    Buffer.concat([flagged(gzipSync('a'.repeat(5000))), withPrefix(Buffer.from('b')), flagged(gzipSync('c'))]),
  );
  await until('the requests end', () => events.includes('end'));
  assert.deepEqual(messages.map(String), ['a'.repeat(5000), 'b', 'c']);
  for (const [encoding, bytes, message] of [
    ['gzip', gzipSync(Buffer.alloc((16 << 20) + 1)), 'too_large'],
    ['gzip', gzipSync('a').subarray(0, -1), 'protocol_error'],
    ['snappy', gzipSync('a'), 'not_implemented'],
  ] as const) {
    const rejected = await open({ 'grpc-encoding': encoding, kind: 'unary' });
    rejected.stream.raw.end(flagged(bytes));
    await assert.rejects(rejected.stream.next(), { message });
  }
  assert.ok(isBudgetFree());
});

test('shared bytes end a gRPC message, and are released once for each message', async (t) => {
  const { stream, call } = await (await start(t)).open();
  let releases = 0;
  const rest = { chunks: [LARGE, LARGE, LARGE], release: () => void releases++ };
  const first = encodeEtcd('RangeResponse', { count: 3 });
  call.send(first, rest);
  call.sendLast(first, rest);
  call.send(first, rest);
  assert.equal(releases, 1);
  for (const { count, kvs } of [await stream.next(), await stream.next()])
    assert.deepEqual([count, kvs.length], [3, 3]);
  await until('all are released', () => releases === 3);
});

test('small messages and the status wait behind a gRPC message that is written in steps', async (t) => {
  const { stream, call } = await (await start(t)).open();
  const small = encodeEtcd('RangeResponse', { kvs: [{ version: 1 }] });
  const lists = [[small], [LARGE, small, LARGE], [small, small], []];
  for (const chunks of lists) call.send(Buffer.of(), { chunks, release() {} });
  call.end({ code: GRPC_CODES.unavailable, message: 'last' });
  for (const chunks of lists) assert.equal((await stream.next()).kvs.length, chunks.length);
  await assert.rejects(stream.next(), { message: 'last' });
});

test('a gRPC connection works after its client has abandoned many large responses', async (t) => {
  const { open } = await start(t);
  let releases = 0;
  const rest = { chunks: Array.from({ length: 2 }, () => LARGE), release: () => void releases++ };
  for (let round = 1; round <= 16; round++) {
    const { stream, call } = await open();
    stream.pause();
    call.send(Buffer.of(), rest);
    stream.close();
    await until('the response is released', () => releases === round);
  }
  assert.ok((await open()).call.isOpen);
});

test('a client that cancels many gRPC calls gets a graceful GOAWAY, and keeps its other calls', async (t) => {
  const { open, client, calls } = await start(t, { resetBurst: 1000, resetsPerSecond: 33 });
  const kept = await open();
  const streams = Array.from({ length: 1500 }, () => client.stream('Range'));
  await until('all calls arrive', () => calls.size > streams.length);
  const goaway = once(client.session, 'goaway');
  for (const stream of streams) stream.close();
  assert.equal((await goaway)[0], http2.constants.NGHTTP2_NO_ERROR);
  await until('all cancellations arrive', () => [...calls.values()].filter(({ call }) => call.isOpen).length <= 1);
  kept.call.send(LARGE);
  await kept.stream.next();
});

test('a reset of a TLS connection ends its gRPC calls while output is backed up', async (t) => {
  const folder = await CertificateFolder.make(t, '127.0.0.1', ['n1']);
  const read = (name: string): string => readFileSync(folder.file(name), 'utf8');
  const identity = { cert: read('node-n1.crt'), key: read('node-n1.key'), ca: read('ca.crt') };
  const { port, calls, client } = await start(t, { resetCheckMs: 5, pingIntervalMs: 1e6 }, 64 << 20, identity);
  const link = net.connect(port, '127.0.0.1');
  const relay = net.createServer((socket) =>
    socket
      .on('error', () => undefined)
      .pipe(link)
      .pipe(socket),
  );
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  afterwards(t, () => void relay.close());
  const { session } = await connect(t, `https://127.0.0.1:${(relay.address() as net.AddressInfo).port}`, identity);
  session.settings({ initialWindowSize: 16 << 20 });
  session.request(CALL_HEADERS).on('error', () => undefined);
  await until('the call arrives', () => calls.size > 0);
  const { call, events } = calls.get(1)!;
  link.unpipe().pause();
  call.send(Buffer.alloc(14 << 20));
  await until('the output backs up', () => link.readableLength > 0);
  const sentBytes = link.bytesWritten;
  session.ping(() => undefined);
  await until('the ping is relayed', () => link.bytesWritten > sentBytes);
  await new Promise((resolve) => client.session.ping(resolve));
  link.resetAndDestroy();
  await until('the call is aborted', () => events.includes('aborted'));
});

/** Records each size that the server gives to the windows of the client's calls. */
function windowsOf(session: http2.ClientHttp2Session): number[] {
  const sizes: number[] = [];
  session.on('remoteSettings', ({ initialWindowSize }) => sizes.push(initialWindowSize));
  return sizes;
}

const { callWindowBytes: NARROW, connectionWindowBytes: WIDE } = DEFAULT_GRPC_LIMITS;
const UPLOAD = withPrefix(LARGE);

test('a large gRPC request has wide windows until it is complete, and a small request changes no window', async (t) => {
  const { open, client } = await start(t);
  const { stream, events } = await open();
  await until('the first settings arrive', () => client.session.remoteSettings.initialWindowSize === NARROW);
  const sizes = windowsOf(client.session);
  stream.send({ key: Buffer.alloc(NARROW - 100) });
  stream.raw.write(UPLOAD.subarray(0, 100));
  await until('the windows are wide', () => sizes.length > 0);
  assert.deepEqual([sizes, events], [[WIDE], ['message']]);
  // The request ends before half of its wide window is used, so the next request starts with a negative window.
  stream.raw.write(UPLOAD.subarray(100));
  await until('the windows are narrow', () => sizes.length > 1);
  assert.deepEqual(sizes, [WIDE, NARROW]);
  stream.raw.write(UPLOAD);
  await until('the next request arrives', () => events.length === 3);
});

test('a connection gets wide gRPC windows only when another connection has given up its permit', async (t) => {
  const { open, client, url, memory } = await start(t);
  const second = await connect(t, url);
  const [firstSizes, secondSizes] = [windowsOf(client.session), windowsOf(second.session)];
  (await open()).stream.raw.write(UPLOAD.subarray(0, 100));
  await until('the first connection has the permit', () => firstSizes.includes(WIDE));
  const { raw } = second.stream('Range');
  raw.write(UPLOAD.subarray(0, 100));
  await until('both requests have their memory', () => memory.usedBytes === 2 * UPLOAD.length);
  await new Promise((resolve) => second.session.ping(resolve));
  assert.ok(!secondSizes.includes(WIDE));
  client.close();
  await until('the second connection has the permit', () => {
    raw.write(Buffer.of(0));
    return secondSizes.includes(WIDE);
  });
});

test('a crowd on a connection with wide gRPC windows gets narrow windows while it waits for memory', async (t) => {
  const { open, client, memory, calls } = await start(t);
  const sizes = windowsOf(client.session);
  (await open()).stream.raw.write(UPLOAD.subarray(0, 100));
  await until('the windows are wide', () => sizes.includes(WIDE));
  const hog = memory.share('request');
  hog.resize(BUDGET_BYTES);
  const overdraft = memory.share('request');
  assert.ok(overdraft.tryGrow(BUDGET_BYTES));
  const crowd = Array.from({ length: 30 }, () => client.stream('Range').raw.end(UPLOAD));
  await until('the crowd waits', () => memory.queues.request.length === crowd.length && sizes.at(-1) === NARROW);
  await new Promise((resolve) => client.session.ping(resolve));
  assert.ok(client.session.socket.bytesWritten < WIDE + crowd.length * 3 * NARROW);
  hog.release();
  overdraft.release();
  await until('all requests arrive', () => crowd.every(({ id }) => calls.get(id!)!.events.includes('message')));
});

test('a gRPC connection is closed if its client ignores that the windows are narrow again', (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] });
  const session = { destroyed: false, settings() {}, destroy: () => (session.destroyed = true) };
  const host = { limits: DEFAULT_GRPC_LIMITS, wideWindowPermits: 1 };
  const windows = new CallWindows(host, session as unknown as http2.Http2Session);
  const stream = new Readable({ read() {} });
  windows.report(stream, 'large');
  windows.report(stream, 'paused');
  const isClosedAfter = (bytes: number): boolean => {
    stream.push(Buffer.alloc(bytes));
    t.mock.timers.tick(100);
    return session.destroyed;
  };
  assert.deepEqual([isClosedAfter(WIDE), isClosedAfter(4 * NARROW)], [false, true]);
  windows.close();
  assert.equal(host.wideWindowPermits, 1);
});
