import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BinaryClient } from '../../../src/client/client.ts';
import { WriteWindow } from '../../../src/client/connection/write-window.ts';
import { NodeNetwork } from '../../../src/platform/network/node-network.ts';
import { NodeRandom } from '../../../src/platform/node-random.ts';
import { ManualClock, startServer } from '../../server/api/binary/harness.ts';

const MAX_IN_FLIGHT = 100;
const WINDOW = MAX_IN_FLIGHT - 16;

function windowOf(writes: number, roundTripMs = 0) {
  const clock = new ManualClock();
  const sent: number[] = [];
  const window = new WriteWindow({ write: ([id]) => void sent.push(id!) }, clock, MAX_IN_FLIGHT, { roundTripMs });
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

test('a burst to a distant node sends no more writes than the node reads', () => {
  assert.equal(windowOf(8000, 300).sent.length, WINDOW);
});

test('the window of a distant node grows by the writes that are on the link', () => {
  for (const [roundTripMs, extra] of [
    [0.5, 0],
    [50, 10],
  ] as const) {
    const { window, clock, sent } = windowOf(200, roundTripMs);
    for (let id = 0; id < 10; id++) {
      clock.advance(1);
      window.ended(id);
    }
    assert.equal(sent.length - 10, WINDOW + Math.max(1, extra));
  }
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
