import assert from 'node:assert/strict';
import { once } from 'node:events';
import http2 from 'node:http2';
import net from 'node:net';
import { Duplex } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { encodeEtcd } from '../../../src/encoding/codec/etcd-protocol.js';
import { MessageSplitter, withPrefix } from '../../../src/platform/grpc/framing.js';
import type { GrpcLimits } from '../../../src/platform/grpc/limits.js';
import { NodeGrpc } from '../../../src/platform/grpc/node-grpc.js';
import { GRPC_CODES, type GrpcCall } from '../../../src/ports/grpc.js';
import { BodyBudget } from '../../../src/server/api/body-budget.js';
import { afterwards, until } from '../../integration/data-directory.js';
import { connect } from '../../server/api/etcd/etcd-node.js';

const BUDGET_BYTES = 8 << 20;
const CALL_HEADERS = { ':method': 'POST', 'content-type': 'application/grpc' };
const LARGE = encodeEtcd('RangeResponse', { kvs: [{ value: Buffer.alloc(1 << 20) }] });

/** A server that only records the events of its calls, so that the test can respond. */
async function start(t: TestContext, limits: Partial<GrpcLimits> = {}) {
  const calls = new Map<number, { call: GrpcCall; events: string[] }>();
  const budget = new BodyBudget(BUDGET_BYTES);
  const listener = await new NodeGrpc({ limits: { sweepMs: 5, firstCallTimeoutMs: 50, ...limits } }).listen(
    '127.0.0.1',
    0,
    {
      maxMessageBytes: 16 << 20,
      budget,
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
          receive: () => events.push('message'),
          requestsEnded: () => events.push('end'),
          fail: ({ code }) => call.end({ code: GRPC_CODES.internal, message: code }),
          aborted: () => events.push('aborted'),
        };
      },
    },
  );
  afterwards(t, () => listener.close());
  const url = `http://127.0.0.1:${listener.port}`;
  const client = await connect(t, url);
  const open = async (headers: Record<string, string> = {}) => {
    const stream = client.stream('Range', { headers });
    await until('the call arrives', () => calls.has(stream.raw.id!));
    return { stream, ...calls.get(stream.raw.id!)! };
  };
  const isBudgetFree = (): boolean => budget.grow(0, (BUDGET_BYTES / 8) * 7) === null;
  return { listener, calls, port: listener.port, url, client, open, isBudgetFree };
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
  const { open } = await start(t, { unreadTimeoutMs: 0 });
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
  const { open } = await start(t, { maxUnreadBytes: 1 << 20, unreadTimeoutMs: 10 });
  const [slow, other] = await Promise.all([open(), open()]);
  slow.stream.pause();
  assert.deepEqual([slow.call.send(LARGE), other.call.send(LARGE), other.call.send(Buffer.of())], [true, false, true]);
  await slow.call.whenWritable();
  assert.deepEqual(slow.events, ['aborted']);
  await until('there is room again', () => other.call.send(LARGE));
});

test('gRPC calls beyond the limits for calls, headers and request memory are rejected', async (t) => {
  const { open, client, isBudgetFree } = await start(t, { maxCalls: 1 });
  const { stream } = await open();
  await assert.rejects(client.call('Range', {}), { message: 'overloaded' });
  await assert.rejects(client.call('Range', {}, { headers: { token: 'x'.repeat(17 << 10) } }), /ENHANCE_YOUR_CALM/);
  stream.send({ key: Buffer.alloc(BUDGET_BYTES) });
  await assert.rejects(stream.next(), { message: 'overloaded' });
  assert.ok(isBudgetFree());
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
