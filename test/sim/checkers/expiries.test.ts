import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionToMs } from '../../../src/base/times.ts';
import { expiriesOf, type ReachedAt } from '../../../sim/checkers/expiries.ts';
import { checkLinearizable } from '../../../sim/checkers/linearizability.ts';
import type { Call, Operation, Outcome } from '../../../sim/checkers/operation.ts';

const PUT: Call = { kind: 'put', value: 'v', condition: null, ttlMs: 1000 };
const GET: Call = { kind: 'get' };
const FOUND: Outcome = { kind: 'found', value: 'v', revision: 5 };
const ABSENT: Outcome = { kind: 'absent' };

/** One operation after the other; an unknown one never returns. */
function history(...steps: readonly (readonly [Call, Outcome])[]): Operation[] {
  return steps.map(([call, outcome], i) => {
    const returned = outcome.kind === 'unknown' ? Infinity : 10 * i + 5;
    return { id: i + 1, client: 1, key: 'k', call, outcome, invoked: 10 * i, returned };
  });
}

function isRight(
  operations: readonly Operation[],
  shown: ReadonlyMap<string, { revision: number }> = new Map(),
  reachedAt?: ReachedAt,
): boolean {
  return checkLinearizable([...operations, ...expiriesOf(operations, shown, reachedAt)]) === null;
}

const written = [PUT, { kind: 'written', revision: 5 }] as const;

test('a value with a ttl may be gone, one without may not', () => {
  assert.ok(isRight(history(written, [GET, FOUND], [GET, ABSENT], [GET, ABSENT])));
  const forever: Call = { kind: 'put', value: 'v', condition: null };
  assert.ok(!isRight(history([forever, { kind: 'written', revision: 5 }], [GET, ABSENT])));
});

test('an expired value does not come back', () => {
  assert.ok(!isRight(history(written, [GET, ABSENT], [GET, FOUND])));
});

test('no condition finds an expired value', () => {
  const put: Call = { kind: 'put', value: 'w', condition: { kind: 'revision', revision: 5 } };
  assert.ok(isRight(history(written, [GET, FOUND], [put, { kind: 'written', revision: 6 }])));
  assert.ok(isRight(history(written, [GET, ABSENT], [put, { kind: 'conflict', revision: 0 }])));
  assert.ok(!isRight(history(written, [GET, ABSENT], [put, { kind: 'written', revision: 6 }])));
});

test('a write without an answer expires too, seen or not', () => {
  const before: Call = { kind: 'put', value: 'u', condition: null };
  const first = [before, { kind: 'written', revision: 4 }] as const;
  const unknown = [PUT, { kind: 'unknown' }] as const;
  assert.ok(isRight(history(first, unknown, [GET, FOUND], [GET, ABSENT]), new Map([['v', { revision: 5 }]])));
  assert.ok(
    !isRight(history(first, unknown, [GET, FOUND], [GET, ABSENT], [GET, FOUND]), new Map([['v', { revision: 5 }]])),
  );
  assert.ok(isRight(history(first, unknown, [GET, ABSENT])));
});

test('a value is not gone before the fastest clock that counts has reached its end', () => {
  const steps = history(written, [GET, FOUND], [GET, ABSENT]);
  const endsMs = revisionToMs(5) + 1000;
  const reachedAt =
    (point: number): ReachedAt =>
    (wallMs) =>
      Math.abs(wallMs - endsMs) < 10 ? point : -Infinity;
  assert.ok(isRight(steps, new Map(), reachedAt(24)), 'the read ended at 25');
  assert.ok(!isRight(steps, new Map(), reachedAt(26)));
});
