import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { InputScheduler } from '../../../src/platform/network/input-scheduler.ts';

/** Each request takes 3 ms, in a promise if it was held. */
function flooded(requests: number) {
  const clock = { nowMs: 0 };
  const scheduler = new InputScheduler(() => clock.nowMs);
  const served: number[] = [];
  const receive = (request: number): void => {
    const serve = (): void => {
      served.push(request);
      clock.nowMs += 3;
    };
    if (scheduler.mustHold(64 << 10)) scheduler.hold(() => void Promise.resolve().then().then(serve));
    else serve();
  };
  for (let i = 0; i < requests; i++) receive(i);
  return { clock, scheduler, served, receive };
}

test('Rule busy-nodes-starve-nobody: a flood is served in order of arrival, within a budget in each turn', async () => {
  const { scheduler, served, receive } = flooded(15);
  const counts = [served.length];
  for (let turn = 0; turn < 3; turn++) {
    await nextTurn();
    if (turn === 0) receive(15);
    counts.push(served.length);
  }
  assert.deepEqual(counts, [4, 8, 12, 16]);
  assert.deepEqual(served, [...served.keys()]);
  assert.equal(scheduler.mustHold(1), false);
});

test('a saturated node accepts connections for many turns in a row, but not for ever', async () => {
  const { clock, scheduler, served } = flooded(30);
  await nextTurn();
  const { length } = served;
  let turns = 0;
  for (; served.length === length; turns++) {
    scheduler.accepted();
    clock.nowMs += 4;
    await nextTurn();
  }
  assert.equal(turns, 50);
});

test('the budget of clients grows with the other work of a turn, up to a limit', async () => {
  const { clock, served } = flooded(60);
  clock.nowMs += 320;
  await nextTurn();
  assert.equal(served.length, 4 + 14);
  clock.nowMs += 60_000;
  await nextTurn();
  assert.equal(served.length, 4 + 14 + 34);
});
