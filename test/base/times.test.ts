import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readTimestampAtMs, REVISION_EPOCH_MS, revisionToMs, timeToMs } from '../../src/base/times.ts';

test('a time of RFC 3339 is read with its fraction and its offset', () => {
  assert.equal(timeToMs('2026-11-30T05:46:00.5Z'), Date.UTC(2026, 10, 30, 5, 46, 0, 500));
  assert.equal(timeToMs('2024-02-29T23:30:00-01:00'), Date.UTC(2024, 2, 1, 0, 30));
  assert.equal(timeToMs('0004-02-29t00:00:00z'), Date.parse('0004-02-29T00:00:00Z'));
});

test('a date or an hour that does not exist is no time, instead of a later one', () => {
  for (const text of [
    '2026-11-31T05:46:00Z',
    '2027-02-29T00:00:00Z',
    '2027-02-30T00:00:00+01:00',
    '2027-13-01T00:00:00Z',
    '2027-01-00T00:00:00Z',
    '2027-01-01T24:00:01Z',
    '2027-01-01T00:60:00Z',
    '2027-01-01',
  ]) {
    assert.ok(Number.isNaN(timeToMs(text)), text);
  }
});

test('a time names the last revision that is printed with it', () => {
  const timeMs = Date.UTC(2026, 10, 30);
  const instant = readTimestampAtMs(timeMs);
  assert.deepEqual([revisionToMs(instant), revisionToMs(instant + 1)], [timeMs, timeMs + 1]);
  assert.equal(readTimestampAtMs(REVISION_EPOCH_MS - 1), 0);
});
