import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Connection } from '../../../../src/ports/network.ts';
import { ReadFlow } from '../../../../src/server/api/binary/read-flow.ts';

/** A flow on a busy node, which queues every chunk. `events` records the calls of the socket and the turns. */
function busyFlow(): { flow: ReadFlow; events: string[]; giveTurn: () => void } {
  const events: string[] = [];
  const queue: (() => void)[] = [];
  const stream: Pick<Connection, 'pause' | 'resume' | 'tryHold'> = {
    pause: () => void events.push('pause'),
    resume: () => void events.push('resume'),
    tryHold: (_bytes, proceed) => queue.push(proceed) > 0,
  };
  const flow = new ReadFlow(stream as Connection, () => void events.push('turn'));
  return { flow, events, giveTurn: () => queue.shift()!() };
}

test('the socket is paused and resumed only when the state changes', () => {
  const { flow, events } = busyFlow();
  for (const isPaused of [false, true, true, false, false]) flow.setPaused(isPaused);
  assert.deepEqual(events, ['pause', 'resume']);
});

test('a connection joins the queue only once, and its socket is not paused', () => {
  const { flow, events, giveTurn } = busyFlow();
  assert.deepEqual([flow.tryQueue(1), flow.tryQueue(1), flow.isQueued], [true, false, true]);
  giveTurn();
  assert.deepEqual(events, ['turn']);
  assert.equal(flow.isQueued, false);
});

test('a pause and a wait in the queue end independently', () => {
  const { flow, giveTurn } = busyFlow();
  flow.tryQueue(1);
  flow.setPaused(true);
  giveTurn();
  assert.deepEqual([flow.isQueued, flow.isPaused], [false, true]);
  flow.tryQueue(1);
  assert.deepEqual([flow.isQueued, flow.isPaused], [true, true]);
  flow.setPaused(false);
  assert.deepEqual([flow.isQueued, flow.isPaused], [true, false]);
});

test('the input of a client that has ended is not exhausted while its requests wait', () => {
  const { flow, giveTurn } = busyFlow();
  assert.equal(flow.isExhausted, false);
  flow.tryQueue(1);
  flow.hasPeerEnded = true;
  assert.equal(flow.isExhausted, false);
  giveTurn();
  flow.setPaused(true);
  assert.equal(flow.isExhausted, false);
  flow.setPaused(false);
  assert.equal(flow.isExhausted, true);
});
