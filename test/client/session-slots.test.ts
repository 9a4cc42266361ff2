import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimRandom } from '../../sim/ports/sim-random.ts';
import { cloneSafeRandom } from '../../src/client/clone-safe-random.ts';
import { SessionSlots } from '../../src/client/session-slots.ts';
import { randomHex } from '../../src/ports/random.ts';

test('the first write draws the id of the session, and later writes keep that id', () => {
  let draws = 0;
  const slots = new SessionSlots({ fill: (target) => void target.fill(++draws) });
  assert.equal(draws, 0);
  const first = slots.take()!;
  const second = slots.take()!;
  slots.giveBack(first);
  assert.deepEqual(
    [first, second, slots.take()!].map(({ client }) => client[0]),
    [1, 1, 1],
  );
});

test('machines that share the state of their generator draw different ids if either clock differs', () => {
  const times = [
    [1e12, 5],
    [1e12 + 1, 5],
    [1e12, 5.000_001],
  ] as const;
  for (const byteCount of [8, 16]) {
    const ids = times.map(([wallMs, monotonicMs]) =>
      randomHex(cloneSafeRandom(new SimRandom(1), { wallMs: () => wallMs, monotonicMs: () => monotonicMs }), byteCount),
    );
    assert.equal(new Set(ids).size, times.length);
  }
});
