import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeClock } from '../../src/platform/node-clock.ts';

test('a timer of 30 days keeps the process alive, and asks Node for no more than it can wait', (t) => {
  const warnings = t.mock.method(process, 'emitWarning').mock;
  const activeTimers = (): number => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length;
  const before = activeTimers();
  const timer = new NodeClock({ keepsAlive: true }).setTimer(30 * 86_400_000, () => assert.fail('too early'));
  t.after(() => timer.cancel());
  assert.equal(warnings.callCount(), 0, 'Node.js warns of a delay that is too long');
  assert.equal(activeTimers(), before + 1);
});
