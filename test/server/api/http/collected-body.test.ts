// The chunks come from the test, so that they can ignore a pause on every system, as uWebSockets.js does.

import assert from 'node:assert/strict';
import test from 'node:test';
import { MemoryBudget } from '../../../../src/ports/memory-budget.ts';
import type { Exchange } from '../../../../src/server/api/http/exchange.ts';
import { CollectedBody } from '../../../../src/server/api/http/request/collected-body.ts';
import { RequestGate } from '../../../../src/server/api/request-gate.ts';
import { ManualClock } from '../binary/harness.ts';

const KIB = 1 << 10;
const MIB = 1 << 20;

/** A budget that has room for one body of 8 MiB. Another request has the overdraft. */
function smallNode() {
  const clock = new ManualClock();
  const deferred: (() => void)[] = [];
  clock.defer = (callback) => void deferred.push(callback);
  const memory = new MemoryBudget(10 * MIB, clock);
  memory.share('request').tryGrow(20 * MIB);
  const gate = new RequestGate(clock);
  const context = { memory, clock, gate, hasStalledWrites: () => false };

  /** The request is answered at once, unless it `isSlow`. */
  function upload({ isSlow = false } = {}) {
    const state = { isPaused: false, resumes: 0, outcome: '', bytes: Buffer.alloc(0) };
    const response = {
      pause: () => (state.isPaused = true),
      resume: () => Object.assign(state, { isPaused: false, resumes: state.resumes + 1 }),
    };
    const fail = ({ message }: Error) => (state.outcome = message);
    const exchange = { context, response, isOpen: true, fail, onAborted: () => {}, onFinished: () => {} };
    function use(bytes: Uint8Array): void {
      Object.assign(state, { outcome: 'executed', bytes: Buffer.from(bytes) });
      if (!isSlow) exchange.onFinished();
    }
    const body = new CollectedBody(exchange as unknown as Exchange, 8 * MIB, 16 * MIB, use);
    let sentBytes = 0;
    function send(bytes = 8 * MIB - sentBytes): void {
      for (const end = sentBytes + bytes; sentBytes < end && state.outcome === '';) {
        const chunk = CONTENT.subarray(sentBytes, Math.min(end, sentBytes + 512 * KIB));
        sentBytes += chunk.length;
        body.add(chunk, sentBytes === 8 * MIB);
      }
    }
    return Object.assign(state, { send, exchange });
  }

  const endTurn = (): void => deferred.splice(0).forEach((callback) => callback());
  function pass(seconds: number): void {
    for (let i = 0; i < 4 * seconds; i++) clock.advance(250);
  }
  return { context, memory, gate, upload, endTurn, pass };
}

const CONTENT = Buffer.alloc(8 * MIB, 'a pattern of 23 letters');

test('Rule memory-is-budgeted: bodies that arrive whole in one turn wait, as far as the queue has room', () => {
  const { memory, upload, endTurn } = smallNode();
  const uploads = Array.from({ length: 9 }, () => upload());
  for (const each of uploads) each.send();
  assert.match(uploads.pop()!.outcome + uploads.pop()!.outcome, /^the queue .* is full.*the queue .* is full/);
  for (let executed = 1; executed <= uploads.length; executed++) {
    assert.equal(uploads.filter(({ outcome }) => outcome === 'executed').length, executed);
    endTurn();
    endTurn();
  }
  assert.ok(uploads.every(({ bytes, isPaused }) => bytes.equals(CONTENT) && !isPaused));
  assert.equal(memory.usedBytes, memory.overdraftBytes);
});

test('a body keeps its share until its request is answered, but not for so long that the next body times out', () => {
  const { upload, endTurn, pass } = smallNode();
  const uploads = Array.from({ length: 3 }, () => upload({ isSlow: true }));
  function executed(): number {
    endTurn();
    endTurn();
    return uploads.filter(({ outcome }) => outcome === 'executed').length;
  }
  for (const each of uploads) each.send();
  pass(1);
  assert.equal(executed(), 1);
  uploads[0]!.exchange.onFinished();
  assert.equal(executed(), 2);
  pass(3);
  assert.equal(executed(), 3);
});

test('a stall of the writes delays the queue of large bodies, instead of emptying it', () => {
  const { context, upload, endTurn, pass } = smallNode();
  context.hasStalledWrites = () => true;
  const [first, second] = [upload(), upload()];
  first.send();
  second.send(512 * KIB);
  pass(1);
  endTurn();
  assert.deepEqual([first.outcome, second.isPaused], ['', true]);
  context.hasStalledWrites = () => false;
  pass(1);
  assert.ok(first.bytes.equals(CONTENT));
});

for (const disconnects of [false, true]) {
  test(`a body stops waiting for stalled writes ${disconnects ? 'when its client leaves' : 'after a limit'}`, () => {
    const { context, memory, upload, endTurn, pass } = smallNode();
    context.hasStalledWrites = () => true;
    const stalled = upload();
    stalled.send();
    if (disconnects) stalled.exchange.onAborted();
    pass(60);
    endTurn();
    assert.equal(stalled.outcome, disconnects ? '' : 'executed');
    assert.equal(memory.usedBytes, memory.overdraftBytes);
  });
}

test('a body that waits at the gate keeps its share, so that the next body waits in its socket', async () => {
  const { gate, upload, endTurn } = smallNode();
  const hold = gate.hold();
  const [first, second] = [upload(), upload()];
  first.send();
  second.send(512 * KIB);
  endTurn();
  assert.deepEqual([first.outcome, first.isPaused, second.isPaused], ['', false, true]);
  hold.release();
  endTurn();
  await new Promise(setImmediate);
  assert.ok(first.bytes.equals(CONTENT));
  endTurn();
  endTurn();
  assert.equal(second.isPaused, false);
});

test('a fast client waits at its first chunk, and a slow client loses its reservation instead of its request', () => {
  const { memory, upload, endTurn, pass } = smallNode();
  const [slow, fast] = [upload(), upload()];
  slow.send(64 * KIB);
  fast.send(64 * KIB);
  assert.deepEqual([slow.isPaused, fast.isPaused], [false, true]);
  pass(3);
  endTurn();
  assert.deepEqual([slow.outcome, fast.isPaused, memory.evictions], ['', false, 0]);
  fast.send();
  endTurn();
  slow.send();
  assert.ok(slow.bytes.equals(CONTENT) && fast.bytes.equals(CONTENT));
});

test('after a whole body has waited, the timeout of the server is restarted until the response is sent', () => {
  const { upload, endTurn, pass } = smallNode();
  const [first, second] = [upload(), upload()];
  first.send();
  second.send();
  endTurn();
  endTurn();
  assert.deepEqual([second.outcome, second.resumes], ['executed', 1]);
  pass(9);
  second.exchange.isOpen = false;
  pass(9);
  assert.deepEqual([second.isPaused, second.resumes], [false, 4]);
});
