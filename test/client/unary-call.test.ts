import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Call, Channel } from '../../src/client/connection/channel.ts';
import type { ClientPorts } from '../../src/client/client-ports.ts';
import type { Channels } from '../../src/client/connection/pool.ts';
import { SessionSlots } from '../../src/client/session-slots.ts';
import { UnaryCall } from '../../src/client/unary-call.ts';
import { answerNotKept } from '../../src/database/writes/idempotency/recorded-answer.ts';
import { errorToWire, PROTOCOL_MINOR } from '../../src/encoding/codec/client-protocol.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { NodeRandom } from '../../src/platform/node-random.ts';

for (const when of ['before', 'after'] as const) {
  test(`a first attempt that reports no write ${when} a retry is lost does not decide the result`, async () => {
    let silent!: Pick<Call, 'answered' | 'lost'>;
    const channel = {
      server: { versionMinor: PROTOCOL_MINOR },
      send: () => 1,
      forget: () => undefined,
      isOutdated: () => false,
      redirect: (_id: number, call: typeof silent) => (silent = call),
    } as unknown as Channel;
    const call = new UnaryCall(
      { isRead: false, encode: () => new Uint8Array(1), decode: ({ txn }) => txn },
      { deadlineMs: 60_000, signal: undefined, maxAttempts: 10 },
      { ready: channel, pause: async () => undefined } as unknown as Channels,
      { clock: new NodeClock() } as unknown as ClientPorts,
      new SessionSlots(new NodeRandom()),
    );
    const respondLate = (): void => silent.answered({ txn: { succeeded: false } });
    call.move(new Error('the connection is silent'));
    if (when === 'before') respondLate();
    // The second attempt writes, and its large result is lost.
    call.lost('unknown', new Error('the connection was reset'));
    await new Promise(setImmediate);
    call.answered({ error: errorToWire(answerNotKept('its result was too large')) });
    if (when === 'after') respondLate();
    await assert.rejects(call.promise, /its result was too large/);
  });
}
