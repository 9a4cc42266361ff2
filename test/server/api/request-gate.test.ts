import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { nextTurn } from '../../../src/ports/slice.ts';
import { MAX_QUEUED_BYTES } from '../../../src/ports/queue-pool.ts';
import { RequestGate } from '../../../src/server/api/request-gate.ts';

const clock = new NodeClock();

test('held requests resume in order after the last release, unless they were cancelled', async () => {
  const gate = new RequestGate(clock);
  const [first, second] = [gate.hold(), gate.hold()];
  const resumed: string[] = [];
  gate.wait(0, () => resumed.push('a'));
  gate.wait(0, () => resumed.push('cancelled'))();
  const last = new Promise<void>((resolve) => gate.wait(0, resolve));
  first.release();
  first.release();
  await nextTurn(clock);
  assert.deepEqual([gate.isHolding, resumed.length], [true, 0]);
  second.release();
  await last;
  assert.deepEqual([gate.isHolding, resumed], [false, ['a']]);
});

test('a hold that follows a release at once keeps the requests waiting', async () => {
  const gate = new RequestGate(clock);
  const hold = gate.hold();
  gate.wait(0, () => assert.fail('resumed'));
  hold.release();
  gate.hold();
  await nextTurn(clock);
  await nextTurn(clock);
  assert.equal(gate.isHolding, true);
});

test('a request beyond the limit is rejected at once, and a cancelled request makes room', () => {
  const gate = new RequestGate(clock);
  gate.hold();
  const wait = (): (() => void) => gate.wait(MAX_QUEUED_BYTES / 2, () => assert.fail('resumed'));
  const cancel = wait();
  assert.throws(wait, { code: 'overloaded' });
  cancel();
  wait();
});
