import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { continueOutput } from '../../../src/platform/network/output-budget.ts';

test('Rule busy-nodes-starve-nobody: a response sends pieces until the time of the turn is spent', async (t) => {
  let pieces = 0;
  t.mock.method(performance, 'now', () => pieces);
  const write = (): void => {
    if (++pieces < 25) process.nextTick(continueOutput, write);
  };
  continueOutput(write);
  await nextTurn();
  assert.equal(pieces, 10);
  await nextTurn();
  assert.equal(pieces, 21);
});
