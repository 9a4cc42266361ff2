import assert from 'node:assert/strict';
import test from 'node:test';
import { revisionToMs, REVISIONS_PER_MS } from '../../../src/base/times.ts';
import { checkBackups, type BackupClaim, type Restored, type RestoredItem } from '../../../sim/checkers/backups.ts';
import type { Operation } from '../../../sim/checkers/operation.ts';
import type { Scan } from '../../../sim/checkers/scan.ts';

function put(id: number, key: string, revision: number, ttlMs?: number): Operation {
  const call = { kind: 'put', value: `v${id}`, condition: null, ...(ttlMs && { ttlMs }) } as const;
  return { id, client: 1, key, call, outcome: { kind: 'written', revision }, invoked: id, returned: id + 1 };
}

function remove(id: number, key: string, revision: number | null): Operation {
  const outcome = revision === null ? ({ kind: 'unknown' } as const) : ({ kind: 'deleted', revision } as const);
  const returned = revision === null ? Infinity : id + 1;
  return { id, client: 1, key, call: { kind: 'delete', condition: null }, outcome, invoked: id, returned };
}

function item(key: string, value: string, revision: number, expiresAtMs = 0): RestoredItem {
  return { key, value, revision, expiresAtMs };
}

const WRITES = [put(1, 'a', 10), put(2, 'b', 20), put(3, 'a', 30), remove(4, 'b', 40)];
const [A1, B2, A3] = [item('a', 'v1', 10), item('b', 'v2', 20), item('a', 'v3', 30)];

function judge(at: number, items: readonly RestoredItem[], writes = WRITES, scans: readonly Scan[] = []): string {
  const restored: Restored = { at, items, returned: 1000 };
  return checkBackups([restored], [], writes, scans, []) ?? 'right';
}

test('a backup that restores each revision as it was is right', () => {
  assert.equal(judge(5, []), 'right');
  assert.equal(judge(10, [A1]), 'right');
  assert.equal(judge(29, [B2, A1]), 'right');
  assert.equal(judge(30, [A3, B2]), 'right');
  assert.equal(judge(40, [A3]), 'right');
});

test('a write that is missing, too new, undone or made up is found', () => {
  assert.match(judge(29, [A1]), /restored at @29: expected b = v2 @20 .*, found nothing/);
  assert.match(judge(30, [A1, B2]), /expected a = v3 @30 .*, found a = v1 @10/);
  assert.match(judge(29, [A3, B2]), /a = v3 @30 is newer/);
  assert.match(judge(40, [A3, B2]), /expected b = deleted @40 .*, found b = v2 @20/);
  assert.match(judge(29, [A1, B2, item('c', 'v9', 20)]), /nobody wrote c = v9 @20/);
  assert.match(judge(29, [A1, item('b', 'v2', 21)]), /b = v2 @21 was b = v2 @20/);
  assert.match(judge(29, [A1, A1, B2]), /a is there twice/);
});

test('a write without an answer counts once any state shows it', () => {
  const unknown: Operation = { ...put(5, 'c', 0), outcome: { kind: 'unknown' }, returned: Infinity };
  assert.equal(judge(10, [A1], [...WRITES, unknown]), 'right');
  const restored = [
    { at: 10, items: [A1, item('c', 'v5', 8)], returned: 1000 },
    { at: 12, items: [A1], returned: 1001 },
  ];
  assert.match(checkBackups(restored, [], [...WRITES, unknown], [], [])!, /@12: expected c = v5 @8/);
});

test('only a delete without an answer, or a value that may have expired, excuses a missing key', () => {
  const unknown = (operation: Operation): Operation => ({
    ...operation,
    outcome: { kind: 'unknown' },
    returned: Infinity,
  });
  assert.equal(judge(15, [], [put(1, 'a', 10), unknown(put(2, 'a', 0, 5))]), 'right');
  assert.match(judge(15, [], [put(1, 'a', 10), unknown(put(2, 'a', 0))]), /found nothing/);
  assert.equal(judge(15, [], [put(1, 'a', 10), remove(2, 'a', null)]), 'right');
  assert.match(judge(15, [], [put(1, 'a', 10), remove(2, 'b', null)]), /expected a = v1 @10/);
});

test('a key keeps its expiry, and may be absent only from there on', () => {
  const end = 10 + 2 * REVISIONS_PER_MS;
  const writes = [put(1, 'a', 10, 2)];
  const right = item('a', 'v1', 10, revisionToMs(end));
  assert.equal(judge(end - 1, [right], writes), 'right');
  assert.equal(judge(end, [right], writes), 'right');
  assert.equal(judge(end, [], writes), 'right');
  assert.match(judge(end - 1, [], writes), /expected a = v1 @10/);
  assert.match(judge(end - 1, [A1], writes), /a = v1 @10 expires at 0 ms, expected \d+/);
});

test('a scan at the same revision must show the same keys, without those that have expired', () => {
  const end = 10 + 2 * REVISIONS_PER_MS;
  const scan: Scan = {
    ...{ id: 9, client: 7, startKey: 'a', endKey: 'c', at: end, isLatest: false },
    ...{ items: [B2], invoked: 1, returned: 2 },
  };
  const expired = item('a', 'v1', 10, revisionToMs(end));
  const writes = [put(1, 'a', 10, 2), put(2, 'b', 20), remove(3, 'b', null), put(4, 'c', 30)];
  assert.equal(judge(end, [expired, B2, item('c', 'v4', 30)], writes, [scan]), 'right');
  assert.match(judge(end, [item('c', 'v4', 30)], writes, [scan]), /client 7 saw b = v2 @20 there, which is missing/);
  const empty = { ...scan, items: [] };
  assert.match(judge(end, [B2, item('c', 'v4', 30)], writes, [empty]), /client 7 did not see b = v2 @20 there/);
});

test('a node that says more than the files have is found, if there was something to lose', () => {
  const writes = [put(1, 'a', 10), put(2, 'b', 5 * REVISIONS_PER_MS)];
  const claim = (ms: number, reach: number): BackupClaim => ({ untilMs: revisionToMs(ms * REVISIONS_PER_MS), reach });
  assert.equal(checkBackups([], [claim(5, 10), claim(9, 5 * REVISIONS_PER_MS)], writes, [], []), null);
  assert.match(checkBackups([], [claim(6, 10)], writes, [], [])!, /the files end @10, before b = v2 @20480/);
});
