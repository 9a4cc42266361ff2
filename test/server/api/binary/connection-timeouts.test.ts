import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectionTimeouts } from '../../../../src/server/api/binary/connection-timeouts.ts';
import { DEFAULT_TCP_LIMITS } from '../../../../src/server/api/binary/limits.ts';

test('a mirror has ten minutes to read one write, and another client half a minute', () => {
  const stalledAfterMs = (isLinkSlow: boolean): number => {
    const timeouts = Object.assign(new ConnectionTimeouts(DEFAULT_TCP_LIMITS, 0), { isLinkSlow });
    let nowMs = 0;
    while (!timeouts.isOutputStalled(nowMs, 1 << 20, 1 << 20, {})) nowMs += 1000;
    return nowMs;
  };
  assert.deepEqual([stalledAfterMs(true), stalledAfterMs(false)], [600_000, 30_000]);
});

test('a client that completes no write stays connected for as long as its send queue shrinks', () => {
  const timeouts = new ConnectionTimeouts(DEFAULT_TCP_LIMITS, 0);
  let nowMs = 0;
  const socket = { sendQueueBytes: () => (4 << 20) - 10 * Math.min(nowMs, 100_000) };
  while (!timeouts.isOutputStalled(nowMs, 1 << 20, 1 << 20, socket)) nowMs += 1000;
  assert.equal(nowMs, 115_000);
});
