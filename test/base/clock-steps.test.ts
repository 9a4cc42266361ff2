import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  expiryMsOf,
  expiryRevisionAt,
  offsetMsAt,
  readTimestampAtTime,
  wallMsAt,
  type ClockStep,
} from '../../src/base/clock-steps.ts';
import { readTimestampAtMs, revisionAtMs, REVISIONS_PER_MS_AHEAD } from '../../src/base/times.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const NOON = Date.UTC(2026, 5, 1, 12);

/** At noon the clock jumps 8 hours ahead. A minute later it is corrected. */
const AHEAD: ClockStep = {
  after: revisionAtMs(NOON),
  revision: revisionAtMs(NOON + 8 * HOUR),
  wallMs: NOON + 8 * HOUR,
};
const CORRECTED = revisionAtMs(NOON + 8 * HOUR + MINUTE);
const BACK: ClockStep = { after: CORRECTED, revision: CORRECTED, wallMs: NOON + MINUTE };
const STEPS = [AHEAD, BACK];

test('a time before a step, or after the wall clock has caught up, is converted as without steps', () => {
  for (const ms of [NOON - 1, NOON + 200 * HOUR]) {
    assert.equal(readTimestampAtTime(STEPS, ms), readTimestampAtMs(ms));
    assert.equal(offsetMsAt(STEPS, revisionAtMs(ms)), 0);
  }
});

test('a time after the correction names a revision that shows this time', () => {
  const revision = readTimestampAtTime(STEPS, NOON + HOUR);
  assert.ok(revision > CORRECTED);
  assert.ok(Math.abs(wallMsAt(STEPS, revision) - (NOON + HOUR)) <= 1);
});

test('an expiresAt comes back exactly, also after a later step', () => {
  const later = { after: CORRECTED + 1e9, revision: CORRECTED + 1e9, wallMs: NOON };
  for (const ms of [NOON + HOUR + 7, NOON + 128 * HOUR + 1, NOON + 500 * HOUR]) {
    assert.equal(expiryMsOf([...STEPS, later], expiryRevisionAt(STEPS, ms, CORRECTED + 1), CORRECTED + 1), ms);
  }
});

test('a time at which the clock was wrong is refused, with the revisions before and after the fault', () => {
  const refusal = { code: 'invalid_request', extra: { revisions: [readTimestampAtMs(NOON + MINUTE / 2), CORRECTED] } };
  assert.throws(() => readTimestampAtTime(STEPS, NOON + MINUTE / 2), refusal);
});

test('a time that the clock has shown twice is refused', () => {
  const ms = NOON + 8 * HOUR + MINUTE / 2;
  assert.throws(() => readTimestampAtTime(STEPS, ms), new RegExp(`ambiguous.*${readTimestampAtMs(ms)} or \\d+`));
});

test('a time that a suspended node has skipped includes what the other nodes wrote until then', () => {
  assert.equal(readTimestampAtTime([AHEAD], NOON + HOUR), readTimestampAtMs(NOON + HOUR));
});

test('a time in the downtime before or after a step is not refused', () => {
  const downtime = (fromMs: number): ClockStep => {
    const wallMs = fromMs + 20 * HOUR;
    return { after: revisionAtMs(fromMs), revision: revisionAtMs(wallMs), wallMs };
  };
  const [before, after] = [NOON - 100 * HOUR, NOON + 200 * HOUR];
  for (const ms of [before + HOUR, after + HOUR])
    assert.equal(readTimestampAtTime([downtime(before), ...STEPS, downtime(after)], ms), readTimestampAtMs(ms));
});

test('a step back converts a distant expiresAt if it undoes a jump ahead, or has lasted for 10 minutes', () => {
  const ms = NOON + 24 * HOUR;
  const isConverted = (steps: ClockStep[], afterMs: number): boolean => {
    const written = CORRECTED + afterMs * REVISIONS_PER_MS_AHEAD;
    const expiry = expiryRevisionAt(steps, ms, written);
    assert.equal(expiryMsOf(steps, expiry, written), ms);
    return expiry > revisionAtMs(ms);
  };
  const jump = (agoMs: number, sizeMs: number): ClockStep => {
    const wallMs = AHEAD.wallMs - agoMs;
    return { after: revisionAtMs(wallMs - sizeMs), revision: revisionAtMs(wallMs), wallMs };
  };
  assert.equal(isConverted([BACK], MINUTE), false);
  assert.equal(isConverted([BACK], 11 * MINUTE), true);
  assert.equal(isConverted([{ ...AHEAD, after: 0 }, BACK], MINUTE), false, 'the creation of the store is no jump');
  assert.equal(isConverted([jump(0, 8 * HOUR), BACK], MINUTE), true);
  assert.equal(isConverted([jump(100 * HOUR, 8 * HOUR), BACK], MINUTE), true);
  assert.equal(isConverted([jump(0, 30 * HOUR), BACK], MINUTE), true);
  assert.equal(isConverted([jump(100 * HOUR, 30 * HOUR), BACK], MINUTE), false);
  assert.equal(isConverted([jump(0, HOUR), BACK], MINUTE), false);
});

test('a step in doubt does not end a key at once, and every converted expiresAt comes back exactly', () => {
  for (let ms = NOON + HOUR; ms < NOON + HOUR + 16; ms++) {
    const expiry = expiryRevisionAt([BACK], ms, CORRECTED + 1);
    assert.ok(expiry > CORRECTED + 1);
    assert.equal(expiryMsOf([BACK], expiry, CORRECTED + 1), ms);
  }
});
