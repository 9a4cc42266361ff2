import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  ALLOWANCES,
  EXCEEDS_ALLOWANCE,
  MAX_FULL_ALLOWANCES,
  withAllowance,
  type Allowance,
} from '../../../src/database/transactions/allowance.ts';
import { LiveAttempt } from '../../../src/database/transactions/attempt.ts';
import { PREPARE } from '../../../src/database/transactions/rpcs.ts';
import { keyLocked } from '../../../src/database/writes/lock-table.ts';
import { peerWire } from '../../../src/encoding/codec/peer-protocol.ts';

const attempt = { primary: 0, term: 1, number: 1 };
const age = { timestamp: 1, primary: 0, number: 1 };

function prepareLarge(allowance: Allowance): Promise<Allowance> {
  return allowance === 'first-share' ? Promise.reject(EXCEEDS_ALLOWANCE) : Promise.resolve(allowance);
}

test('only a few of 255 large participants get the full limits', async () => {
  const live = new LiveAttempt(attempt, age);
  const given = await Promise.all(Array.from({ length: 255 }, () => withAllowance(live, prepareLarge)));
  assert.equal(given.filter((each) => each === 'full').length, MAX_FULL_ALLOWANCES);
});

test('an attempt that has ended does not prepare again', async () => {
  const live = new LiveAttempt(attempt, age);
  const preparing = withAllowance(live, prepareLarge);
  live.end();
  await assert.rejects(preparing, EXCEEDS_ALLOWANCE);
});

test('a prepare that fails for another reason is not repeated', async (t) => {
  const prepare = t.mock.fn(() => Promise.reject(keyLocked('a key is locked')));
  await assert.rejects(withAllowance(new LiveAttempt(attempt, age), prepare), { code: 'key_locked' });
  assert.equal(prepare.mock.callCount(), 1);
});

test('each allowance reaches another node under its name in the protocol', () => {
  for (const allowance of ALLOWANCES) {
    const bytes = PREPARE.request.encode({
      partition: 1,
      attempt,
      age,
      txn: {},
      retry: undefined,
      mayQueue: false,
      allowance,
    });
    assert.equal(PREPARE.request.decode(bytes).allowance, allowance);
    const name = peerWire.Allowance[peerWire.LockRequest.decode(bytes).allowance];
    assert.equal(name, allowance.toUpperCase().replace('-', '_'));
  }
});
