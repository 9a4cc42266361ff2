import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Jitter } from '../../../src/replication/peers/jitter.ts';

function jitterOf(roundTripsMs: readonly number[], hasBacklog = false): Jitter {
  const jitter = new Jitter();
  for (const tookMs of roundTripsMs) {
    jitter.pinged(hasBacklog);
    jitter.waited(tookMs, true);
  }
  return jitter;
}

test('distance, a single outage and a backlog are no jitter', () => {
  assert.equal(jitterOf([150, 190, 230, 160]).ms, 0);
  assert.equal(jitterOf([1, 2900, 1, 1]).ms, 0);
  assert.equal(jitterOf([1, 400, 400], true).ms, 0);
});

test('a second late ping is jitter, even before its pong arrives', () => {
  const jitter = jitterOf([1, 202, 1]);
  jitter.pinged(false);
  jitter.waited(300, false);
  assert.equal(jitter.ms, 200);
});

test('a ping that is under way does not make a distant peer look near', () => {
  const jitter = jitterOf([400, 410, 420]);
  jitter.pinged(false);
  jitter.waited(100, false);
  assert.equal(jitter.ms, 0);
});
