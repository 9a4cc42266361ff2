import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BinaryClient } from '../../src/client/client.js';
import { measureIdleTime, WriteWindow } from '../../src/client/write-window.js';
import { NodeNetwork } from '../../src/platform/network/node-network.js';
import { NodeRandom } from '../../src/platform/node-random.js';
import { ManualClock, startServer } from '../server/api/binary/harness.js';

const MAX_IN_FLIGHT = 100;
const WINDOW = MAX_IN_FLIGHT - 16;

function windowOf(writes: number, roundTripMs = 0) {
  const clock = new ManualClock();
  const endIdleTime = measureIdleTime(clock);
  for (let ms = 0; ms < roundTripMs; ms++) clock.advance(1);
  const idleMs = endIdleTime();
  const sent: number[] = [];
  const window = new WriteWindow({ write: ([id]) => void sent.push(id!) }, clock, MAX_IN_FLIGHT, roundTripMs, idleMs);
  for (let id = 0; id < writes; id++) window.send(id, Uint8Array.of(id));
  return { window, clock, sent };
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

test('writes beyond the window leave in their order, except those whose calls have ended', () => {
  const { window, sent } = windowOf(WINDOW + 5);
  assert.deepEqual(sent, upTo(WINDOW));
  for (const id of [WINDOW, WINDOW + 2, 0]) window.ended(id);
  assert.equal(sent[WINDOW], WINDOW + 1);
  window.flush();
  assert.deepEqual(sent.slice(WINDOW), [WINDOW + 1, WINDOW + 3, WINDOW + 4]);
});

test('a burst to a distant node leaves at once', () => {
  assert.equal(windowOf(8000, 300).sent.length, 8000);
  assert.equal(windowOf(8000, 5).sent.length, WINDOW);
});

test('a program that computes while it connects does not seem to be far from its node', () => {
  const timers: (() => void)[] = [];
  const clock = new ManualClock();
  clock.setTimer = (_delayMs, callback) => ({ cancel: () => undefined, id: timers.push(callback) });
  const endIdleTime = measureIdleTime(clock);
  clock.advance(400);
  timers[0]!();
  let sent = 0;
  const window = new WriteWindow({ write: () => void sent++ }, clock, MAX_IN_FLIGHT, 400, endIdleTime());
  for (const id of upTo(8000)) window.send(id, Uint8Array.of(0));
  assert.equal(sent, WINDOW + 320);
});

test('a near node gets no room for the link in a new burst, however fast the last burst was', () => {
  const { window, clock, sent } = windowOf(WINDOW, 5);
  clock.advance(6);
  for (const id of upTo(WINDOW)) window.ended(id);
  for (const id of upTo(1000)) window.send(WINDOW + id, Uint8Array.of(0));
  assert.equal(sent.length, 2 * WINDOW);
});

/** How many writes of a second burst leave at once, after the first burst has ended within the given time. */
function secondBurst(endsAfterMs: number): number {
  const { window, clock, sent } = windowOf(1000, 310);
  clock.advance(endsAfterMs);
  for (const id of upTo(1000)) window.ended(id);
  for (const id of upTo(12_000)) window.send(1000 + id, Uint8Array.of(0));
  return sent.length - 1000;
}

test('the window of a distant node follows the rate at which the node has answered', () => {
  assert.equal(secondBurst(310 + 50), WINDOW + 20 * 310);
  assert.equal(secondBurst(310 + 1000), WINDOW + 310);
});

test('aborted writes do not count as fast responses', () => {
  assert.equal(secondBurst(1), windowOf(12_000, 310).sent.length);
});

test("reads and the renewals of locks pass a client's writes that the node delays", async (t) => {
  const { server, service } = await startServer(t, { maxInFlight: MAX_IN_FLIGHT });
  // With a clock that stands still, a slow handshake does not look like a long link.
  const ports = { network: new NodeNetwork(), clock: new ManualClock(), random: new NodeRandom() };
  const client = new BinaryClient({ endpoints: [`127.0.0.1:${server.port}`] }, ports);
  t.after(() => client.close());
  await client.put('a', 1);
  const write = service.write.bind(service);
  const delayed: (() => void)[] = [];
  let isDelaying = true;
  service.write = (command, done) =>
    write(command, (outcome) =>
      isDelaying && command.kind === 'put' ? void delayed.push(() => done(outcome)) : done(outcome),
    );
  const puts = Promise.all(upTo(5 * MAX_IN_FLIGHT).map((i) => client.put('last', i)));
  assert.equal((await client.get('a'))?.value, 1);
  assert.equal((await client.rangePage({ prefix: 'a' })).items.length, 1);
  await client.lock('job', {}, () => {
    assert.equal(delayed.length, WINDOW);
    isDelaying = false;
    for (const answer of delayed) answer();
  });
  await puts;
  assert.equal((await client.get('last'))?.value, 5 * MAX_IN_FLIGHT - 1);
});
