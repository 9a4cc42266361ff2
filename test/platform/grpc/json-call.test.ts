import assert from 'node:assert/strict';
import type { IncomingMessage, ServerResponse } from 'node:http';
import net from 'node:net';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { CairnError } from '../../../src/base/errors.ts';
import { Http1Stream } from '../../../src/platform/grpc/http1-stream.ts';
import { JsonMessageSplitter } from '../../../src/platform/grpc/json-splitter.ts';
import type { GrpcLimits } from '../../../src/platform/grpc/limits.ts';
import { NodeGrpc } from '../../../src/platform/grpc/node-grpc.ts';
import { GRPC_CODES, type JsonCall } from '../../../src/ports/grpc.ts';
import { MemoryBudget } from '../../../src/ports/memory-budget.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { afterwards, until } from '../../integration/data-directory.ts';

const MESSAGE = Buffer.from('{"a":1}');
const LARGE_BYTES = 1 << 20;

function post(path: string, length = 2): string {
  return `POST ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${length}\r\n\r\n{}`;
}

/** A connection of HTTP/1 to a server that only records the events of its calls, so that the test can respond. */
async function start(t: TestContext, limits: Partial<GrpcLimits> = {}, budgetBytes = 8 << 20) {
  const calls: JsonCall[] = [];
  const events: string[] = [];
  const memory = new MemoryBudget(budgetBytes, new NodeClock());
  const listener = await new NodeGrpc({ limits: { sweepMs: 5, ...limits } }).listen('127.0.0.1', 0, {
    maxMessageBytes: 1 << 20,
    memory,
    connected: () => () => assert.fail('expected only JSON'),
    connectedJson: () => (call) => {
      call.isStream = call.header(':path') === '/stream';
      return {
        isPublic: false,
        isUnary: !call.isStream,
        begin: () => calls.push(call),
        receive: () => events.push('message'),
        requestsEnded() {},
        fail: ({ code }) => call.end({ code: GRPC_CODES.invalidArgument, message: code }),
        aborted: () => events.push('aborted'),
      };
    },
  });
  afterwards(t, () => listener.close());
  let output = '';
  const socket = net.connect(listener.port, '127.0.0.1').on('error', () => {});
  socket.on('data', (chunk: Buffer) => (output += chunk.toString()));
  afterwards(t, () => socket.destroy());
  const callAt = async (index: number): Promise<JsonCall> => {
    await until('the call arrives', () => calls.length > index);
    return calls[index]!;
  };
  const receives = (text: string): Promise<void> => until(`${text} arrives`, () => output.includes(text));
  const closes = (): Promise<void> => until('the connection closes', () => socket.closed);
  return { memory, listener, socket, calls, events, callAt, receives, closes };
}

test('JSON objects are found in chunks of any size', () => {
  const objects = ['{}', String.raw`{"a":"}\"{","b":"\\"}`, '{\n "a": [{"b": {}}]\n}'];
  const body = Buffer.from(` ${objects[0]}${objects[1]}\r\n${objects[2]}\n`);
  for (let size = 1; size <= body.length; size++) {
    const splitter = new JsonMessageSplitter();
    const found: string[] = [];
    for (let at = 0; at < body.length; at += size) {
      splitter.push(body.subarray(at, at + size));
      for (let next = splitter.next(100); next !== null; next = splitter.next(100)) {
        assert.ok(!(next instanceof CairnError));
        found.push(next.toString());
      }
    }
    assert.deepEqual([found, splitter.pendingBytes], [objects, 0]);
  }
});

test('each response of a JSON stream is one chunk, and so is its error', async (t) => {
  const { socket, callAt, receives } = await start(t);
  socket.write(post('/stream'));
  const call = await callAt(0);
  for (let i = 0; i < 3; i++) call.send(MESSAGE);
  call.end({ code: GRPC_CODES.notFound, message: 'gone' });
  const error = '{"error":{"grpc_code":5,"http_code":404,"message":"gone","http_status":"Not Found"}}\n';
  await receives(`${'13\r\n{"result":{"a":1}}\n\r\n'.repeat(3)}${error.length.toString(16)}\r\n${error}\r\n0\r\n\r\n`);
});

test('a JSON stream waits for a slow reader, and is aborted when the reader disconnects', async (t) => {
  const { socket, callAt, events } = await start(t);
  socket.pause().write(post('/stream'));
  const call = await callAt(0);
  call.send(Buffer.alloc(16 << 20));
  const writable = call.whenWritable();
  assert.notEqual(writable, null);
  socket.resume();
  await writable;
  socket.destroy();
  await until('the call is aborted', () => events.includes('aborted'));
});

test('a large JSON response is translated only as fast as its client reads', async (t) => {
  const { socket, callAt, receives } = await start(t);
  socket.pause().write(post('/'));
  const call = await callAt(0);
  let slices = 0;
  call.toJson = function* (message) {
    for (; socket.isPaused(); slices++) yield message;
    yield MESSAGE;
  };
  call.sendLast(Buffer.alloc(LARGE_BYTES));
  for (let turn = 0; turn < 500; turn++) await nextTurn();
  assert.ok(slices < 64, `expected only the slices that fit into the socket's buffers, found ${slices}`);
  socket.resume();
  await receives('{"a":1}\r\n0\r\n\r\n');
});

test('a large JSON response counts as unread until its client disconnects', async (t) => {
  const { listener, socket, callAt } = await start(t, { maxExcessUnreadBytes: 0, sweepMs: 1e6 }, LARGE_BYTES - 1);
  socket.pause().write(post('/'));
  const slow = await callAt(0);
  slow.toJson = function* (message) {
    for (;;) yield message;
  };
  slow.sendLast(Buffer.alloc(LARGE_BYTES));
  const otherSocket = net.connect(listener.port, '127.0.0.1').on('error', () => {});
  otherSocket.resume().write(post('/'));
  const other = await callAt(1);
  assert.equal(other.sendLast(Buffer.alloc(LARGE_BYTES)), false);
  socket.destroy();
  await until('there is room again', () => other.sendLast(Buffer.alloc(LARGE_BYTES)));
});

test('a large response of a JSON stream is translated over several turns, and keeps its chunk and order', async (t) => {
  const { socket, callAt, receives } = await start(t);
  socket.write(post('/stream'));
  const call = await callAt(0);
  call.toJson = function* (message) {
    let hasYielded = false;
    setImmediate(() => (hasYielded = true));
    yield Buffer.from(`[${message[0]},`);
    yield Buffer.from(`${hasYielded}]`);
  };
  const reused = Buffer.alloc(LARGE_BYTES, 1);
  call.send(reused);
  call.send(reused.fill(2).subarray(0, 1));
  call.end(null);
  await receives('14\r\n{"result":[1,true]}\n\r\n15\r\n{"result":[2,false]}\n\r\n0\r\n\r\n');
});

test('JSON streams share the line of an equal message, which stays one chunk (memory-is-budgeted)', async (t) => {
  const { memory, listener, socket, calls, callAt, receives } = await start(t);
  socket.write(post('/stream'));
  await callAt(0);
  const bodies = Array.from({ length: 3 }, async () => {
    return (await fetch(`http://127.0.0.1:${listener.port}/stream`, { method: 'POST', body: '{}' })).text();
  });
  await callAt(3);
  const digits = '7'.repeat(3 * LARGE_BYTES);
  let [translations, releases] = [0, 0];
  const rest = { chunks: [Buffer.from(digits)], release: () => void releases++ };
  for (const [index, call] of calls.entries()) {
    call.toJson = function* (message, chunks) {
      translations += chunks.length;
      yield* [message, ...chunks];
    };
    call.send(Buffer.from(index === 0 ? '1' : '2'), rest);
    call.send(Buffer.from('3'));
    call.end(null);
  }
  for (const body of await Promise.all(bodies)) assert.ok(body === `{"result":2${digits}}\n{"result":3}\n`);
  await receives(`\r\n\r\n30000d\r\n{"result":1${digits}}\n\r\nd\r\n{"result":3}\n\r\n0\r\n\r\n`);
  await until('all memory is released', () => releases === 4 && memory.usedBytes === 0);
  assert.equal(translations, 2);
});

test('the steps of a large chunk take separate loop turns, even if the socket accepts them at once', async () => {
  const accept = (_: unknown, done?: () => void): void => done && process.nextTick(done);
  const request = { on: () => undefined, socket: { write: accept } };
  const response = { on: () => undefined, write: accept, chunkedEncoding: true };
  const stream = new Http1Stream(1, request as unknown as IncomingMessage, response as unknown as ServerResponse);
  await stream.beginChunk(2 * MESSAGE.length);
  const turn = nextTurn('turn');
  const step = new Promise((resolve) => stream.write(MESSAGE, () => resolve('step')));
  assert.equal(await Promise.race([turn, step]), 'turn');
  await step;
});

test('a JSON stream is reset if its unread responses exceed the limit of the server', async (t) => {
  const { socket, callAt, events } = await start(t, { maxExcessUnreadBytes: 0, unreadTimeoutMs: 10 });
  socket.pause().write(post('/stream'));
  const call = await callAt(0);
  assert.deepEqual([call.send(Buffer.alloc(64 << 20)), call.send(MESSAGE)], [true, false]);
  await until('the call is aborted', () => events.includes('aborted'));
});

test('pipelined JSON calls run one after the other, up to a limit', async (t) => {
  const { socket, calls, callAt, receives, closes } = await start(t, { maxPipelinedRequests: 3 });
  socket.write(post('/').repeat(3));
  for (let i = 0; i < 3; i++) {
    const call = await callAt(i);
    assert.equal(calls.length, i + 1);
    call.sendLast(Buffer.from(`{"n":${i}}`));
    await receives(`{"n":${i}}`);
  }
  socket.write(post('/').repeat(4));
  await closes();
});

test('an incomplete JSON object times out, and then its idle connection does', async (t) => {
  const { socket, receives, closes } = await start(t, { messageTimeoutMs: 10, idleTimeoutMs: 10 });
  socket.write(`${post('/stream', 10)}{"a`);
  await receives('protocol_error');
  await closes();
});

test('a draining server finishes a JSON call, and then closes its connection', async (t) => {
  const { listener, socket, callAt, receives } = await start(t);
  socket.write(post('/'));
  const call = await callAt(0);
  const drained = listener.drain();
  call.sendLast(MESSAGE);
  await Promise.all([drained, receives('Connection: close\r\n\r\n{"a":1}')]);
});
