import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeClock } from '../../src/platform/node-clock.js';

test('a timer of 30 days keeps the process alive, and asks Node for no more than it can wait', (t) => {
  const { mock } = t.mock.method(globalThis, 'setTimeout');
  const timer = new NodeClock({ keepsAlive: true }).setTimer(30 * 86_400_000, () => assert.fail('too early'));
  t.after(() => timer.cancel());
  const [call] = mock.calls;
  assert.equal(call!.arguments[1], 2 ** 31 - 1);
  assert.equal(call!.result!.hasRef(), true);
});
