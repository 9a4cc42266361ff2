import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test, type TestContext } from 'node:test';
import { put } from '../../../../sim/writing.ts';
import { NodeClock } from '../../../../src/platform/node-clock.ts';
import type { Timer } from '../../../../src/ports/clock.ts';
import { ask, readSlowly } from '../../../ports/http-client.ts';
import { SERVERS, type TestedServer } from '../../../ports/http-servers.ts';
import { startFixture } from './http-fixture.ts';

const KEYS = Array.from({ length: 12 }, (_, i) => `k${i}`);
const VALUE = Buffer.from(JSON.stringify('x'.repeat(1_000_000)));

/** Lets the reader timeout pass in under a second. The servers' own timeouts keep their real length. */
class FastClock extends NodeClock {
  override setTimer(delayMs: number, callback: () => void): Timer {
    return super.setTimer(delayMs / 3000, callback);
  }
}

/** Requests a stream and a response with a length, and reads neither. */
async function stalledResponses(t: TestContext, server: TestedServer, clock: NodeClock) {
  const fixture = await startFixture(t, { http: server.http, clock });
  for (const key of KEYS) await put(fixture.service, key, VALUE);
  const stream = { path: '/api/v1/kv/range?prefix=k', headers: { Accept: 'application/x-ndjson' } };
  const batch = { method: 'POST', path: '/api/v1/kv/batch/get' };
  const responses = [
    await ask(await server.connect(fixture.port), stream),
    await ask(await server.connect(fixture.port), batch, JSON.stringify({ keys: KEYS })),
  ];
  return { fixture, responses };
}

async function check(t: TestContext, server: TestedServer): Promise<void> {
  const slow = await stalledResponses(t, server, new NodeClock());
  const idle = once((await server.connect(slow.fixture.port)).resume(), 'close');
  const dead = await stalledResponses(t, server, new FastClock());
  // A drain ends when no response is open any more.
  await Promise.all([idle, dead.fixture.server.drain(2 ** 31)]);
  for (const response of dead.responses) await assert.rejects(readSlowly(response), /aborted/, server.name);
  for (const response of slow.responses)
    assert.ok((await readSlowly(response)).length > KEYS.length * VALUE.length, server.name);
}

test("a response with a full socket outlasts the server's timeout, but not the reader timeout", async (t) => {
  await Promise.all(SERVERS.map((server) => check(t, server)));
});
