import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError, type ErrorCode, type ErrorExtra } from '../../../src/base/errors.ts';
import type { Outcome, Sender } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { plainPut } from '../../../src/database/commands/put.ts';
import {
  Forwarding,
  MAX_FORWARDED_BYTES,
  MAX_FORWARDED_WRITES,
  ofUnknownClient,
} from '../../../src/streams/mirror/forwarding.ts';
import type { MirrorAnswer, SourceConnection } from '../../../src/streams/mirror/link.ts';
import { rightsOf, WITHDRAWALS } from '../../database/access/withdrawals.ts';
import { ManualClock } from '../../server/api/binary/harness.ts';
import { GUARANTEED_BYTES, QueuePool } from '../../../src/ports/queue-pool.ts';

/** A connection whose calls the test answers. */
class HeldConnection {
  readonly endpoint = 'source:1';
  readonly calls: { resolve(answer: MirrorAnswer): void; reject(error: CairnError): void }[] = [];
  isEnded = false;

  call(): Promise<MirrorAnswer> {
    return new Promise((resolve, reject) => this.calls.push({ resolve, reject }));
  }

  end(): void {
    this.isEnded = true;
  }
}

function world({ isConnected = true, divergence = null as string | null, queuePool = new QueuePool() } = {}) {
  const held = new HeldConnection();
  const connection = held as unknown as SourceConnection;
  const clock = new ManualClock();
  let connected = (): void => {};
  const connecting = new Promise<SourceConnection>((resolve) => (connected = () => resolve(connection)));
  const link = { ready: isConnected ? connection : null, connect: () => connecting };
  const role = { state: { history: null, divergence } };
  const forwarding = new Forwarding({ role, link, clock, requestTimeoutMs: 10_000, queuePool });
  const put = (bytes = 1, sender?: Sender): Promise<Outcome> =>
    new Promise((resolve) =>
      forwarding.write(
        { ...plainPut(hashKey(Buffer.from('a'), 1), Buffer.alloc(bytes, '1'), null), ...(sender && { sender }) },
        resolve,
      ),
    );
  return { held, clock, connected, put };
}

async function codeOf(writing: Promise<Outcome>): Promise<string> {
  const outcome = await writing;
  return outcome instanceof CairnError ? outcome.code : 'ok';
}

test('Rule rights-have-bounded-staleness: a write whose token is revoked while it waits is never sent', async () => {
  const { held, connected, put } = world({ isConnected: false });
  const withdrawal = WITHDRAWALS['its token is revoked']!();
  const writing = put(1, rightsOf(withdrawal));
  withdrawal.withdraw();
  connected();
  assert.deepEqual([await codeOf(writing), held.calls.length], ['unauthenticated', 0]);
});

test('a write that has waited too long for a connection is refused, and never sent', async () => {
  const { held, clock, connected, put } = world({ isConnected: false });
  const writing = put();
  clock.advance(3000);
  assert.equal(await codeOf(writing), 'unavailable');
  connected();
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(held.calls.length, 0);
});

test('a mirror that has diverged sends no write', async () => {
  const { held, put } = world({ divergence: 'the source has another history' });
  assert.deepEqual([await codeOf(put()), held.calls.length], ['unavailable', 0]);
});

test('writes beyond the limit of bytes are refused until others have ended', async () => {
  const { held, put } = world();
  const first = put(MAX_FORWARDED_BYTES);
  assert.deepEqual([await codeOf(put()), held.calls.length], ['overloaded', 1]);
  held.calls[0]!.reject(new CairnError('unavailable', 'no leader'));
  await first;
  void put();
  assert.equal(held.calls.length, 2);
});

test('forwarded writes count against the pool of the node', async () => {
  const { held, put } = world({ queuePool: new QueuePool(0) });
  void put(GUARANTEED_BYTES / 2);
  assert.deepEqual([await codeOf(put(GUARANTEED_BYTES / 2)), held.calls.length], ['overloaded', 1]);
});

test('a write waits for a permit, and is never sent after its wait has timed out', async () => {
  const { held, clock, put } = world();
  const writes = Array.from({ length: MAX_FORWARDED_WRITES + 2 }, () => put());
  assert.equal(held.calls.length, MAX_FORWARDED_WRITES);
  held.calls[0]!.resolve({});
  await writes[0];
  clock.advance(5000);
  assert.equal(await codeOf(writes.at(-1)!), 'overloaded');
  held.calls[1]!.resolve({});
  await writes[1];
  assert.equal(held.calls.length, MAX_FORWARDED_WRITES + 1);
});

test('an answer that is missing, of another kind or unreadable leaves the outcome unknown', async () => {
  for (const answer of [{}, { written: Uint8Array.of(8, 1) }, { written: Uint8Array.of(0xff) }]) {
    const { held, put } = world();
    const writing = put();
    held.calls[0]!.resolve(answer);
    assert.equal(await codeOf(writing), 'deadline_exceeded');
  }
});

test('a refusal of the mirror is unavailable and ends the connection, while that of a client is passed on', async () => {
  const error = (code: ErrorCode, extra: ErrorExtra = {}): CairnError => new CairnError(code, 'no', { extra });
  const cases: readonly [CairnError, string, boolean][] = [
    [error('unauthenticated'), 'unavailable', true],
    [error('forbidden', { right: 'mirror' }), 'unavailable', true],
    [error('read_only'), 'unavailable', true],
    [error('mirror_refused'), 'unavailable', true],
    [ofUnknownClient(error('unauthenticated')), 'unauthenticated', false],
    [error('forbidden', { right: 'write' }), 'forbidden', false],
    [error('deadline_exceeded'), 'deadline_exceeded', false],
  ];
  for (const [refusal, code, isEnded] of cases) {
    const { held, put } = world();
    const writing = put();
    held.calls[0]!.reject(refusal);
    assert.deepEqual([await codeOf(writing), held.isEnded], [code, isEnded], refusal.code);
  }
});
