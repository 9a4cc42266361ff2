import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../src/base/errors.js';
import { REVISIONS_PER_MS } from '../../src/base/times.js';
import type { Group } from '../../src/groups/group.js';
import { PayloadSlabs } from '../../src/base/payload-slabs.js';
import { RowReader, RowWriter } from '../../src/groups/rows.js';
import { recordExpiresAt } from '../../src/lsm/record.js';
import { LATEST, TRANSACTIONS, USER_DATA } from '../../src/lsm/row-key.js';
import type { State, Version } from '../../src/commands/state.js';
import { Idempotency } from '../../src/writes/idempotency/idempotency.js';
import type { Attempt } from '../../src/transactions/attempt.js';
import { CommitStep } from '../../src/transactions/commit-step.js';
import { ResolveStep, type Committed } from '../../src/transactions/resolve-step.js';
import { CleanupQueue } from '../../src/transactions/cleanup-queue.js';
import type { LeaderLocks } from '../../src/transactions/leader-locks.js';
import { LiveAttempt } from '../../src/transactions/live-attempt.js';
import { PrepareStep, type LockedPart } from '../../src/transactions/prepare-step.js';
import type { OpenRecords } from '../../src/transactions/open-records.js';
import { partsOf } from '../../src/commands/txn-parts.js';
import { PLAIN_STATE } from '../commands/plain-state.js';
import { PARTITIONS, txnOf } from './txn-world.js';

const ATTEMPT: Attempt = { home: 0, term: 3, number: 1 };
const AGE = { instant: 50, home: 0, number: 1 };
const LIMITS = { maxValueBytes: 1000, maxEntryBytes: 10_000 };
const TERM = 3;

/** A group that this node leads in a term. */
const leading = (term: number): Group => ({ partition: 1, raft: { term } }) as unknown as Group;
const locks = { ending: () => undefined, appended: () => undefined } as unknown as LeaderLocks;

/** The rows of one entry. */
class Entry {
  readonly writer = new RowWriter().open(new PayloadSlabs(64 * 1024));

  rows(revision: number): { namespace: number; revision: number; record: Version }[] {
    const { payload } = this.writer;
    const reader = new RowReader().open(payload, 0, payload.length, revision);
    const rows = [];
    while (reader.next()) {
      const { recordStart, recordLength } = reader;
      const record = { revision: reader.revision, bytes: payload, recordStart, recordLength };
      rows.push({ namespace: reader.namespace, revision: reader.revision, record });
    }
    return rows;
  }
}

const EMPTY: State = { revision: 1, read: () => null, ...PLAIN_STATE };

const TXN = txnOf({ put: { a: 1, b: 2, c: 3, d: 4, e: 5 } });

function decide(locked: Partial<LockedPart>): { readonly live: LiveAttempt; readonly step: CommitStep } {
  const [home, other] = partsOf(TXN);
  const live = new LiveAttempt(ATTEMPT, AGE);
  const branch = { problem: null, results: other!.txn.success.map(() => ({ kind: 'written' }) as const) };
  const found = {
    revision: 100,
    holds: true,
    ends: LATEST,
    schemaEpoch: 0,
    success: branch,
    failure: branch,
    ...locked,
  };
  const others = [{ part: other!, locked: found }];
  const latestTrusted = (): number => 10_000;
  const given = { group: leading(TERM), txn: TXN, retries: new Idempotency(8), patienceMs: 0, latestTrusted };
  return { live, step: new CommitStep({ ...given, live, home: home!, others, forgettable: new CleanupQueue() }) };
}

test('Rule only-live-attempts-decide: neither an attempt that was given up nor one of an earlier term is decided', () => {
  const { live, step } = decide({});
  assert.equal(step.refusal(leading(TERM), 200), null);
  assert.equal(step.refusal(leading(TERM + 1), 200)?.code, 'not_leader');
  live.end();
  assert.equal(step.refusal(leading(TERM), 200)?.code, 'not_leader');
});

test('Rule decided-above-locks: the revision of a decision is above its locks and above what readers were promised', () => {
  const { live, step } = decide({ revision: 100 });
  assert.equal(step.above, 100);
  live.above = 150;
  assert.equal(step.above, 150);
});

test('Rule findings-hold-until-decided: nothing is decided on a value that has expired since', () => {
  const { step } = decide({ ends: 200 });
  assert.equal(step.refusal(leading(TERM), 199), null);
  assert.equal(step.refusal(leading(TERM), 200)?.code, 'key_locked');
});

test('Rule no-value-escapes-its-schema: a transaction is tried again when schemas have changed since its keys were locked', () => {
  const { step } = decide({ schemaEpoch: 1 });
  const state = { ...EMPTY, schemaEpoch: 2 };
  const outcome = step.evaluate(state, LIMITS, 200, new Entry().writer);
  assert.ok(outcome instanceof CairnError && outcome.code === 'key_locked');
  assert.ok(!(decide({ schemaEpoch: 2 }).step.evaluate(state, LIMITS, 200, new Entry().writer) instanceof CairnError));
});

/** The entry that ends a lock of revision 100 on the key `a`. `clockLag`: when the key was locked. */
function end(committed: Committed | null, txn = txnOf({ put: { a: 'new' } }), clockLag = 0): ReturnType<Entry['rows']> {
  const records = { lockedKeyCount: () => 0 } as unknown as OpenRecords;
  const locking = new Entry();
  const lock = new PrepareStep({
    group: leading(TERM),
    attempt: ATTEMPT,
    age: AGE,
    txn,
    patienceMs: 0,
    records,
    locks,
  });
  assert.ok(!(lock.evaluate({ ...EMPTY, clockLag }, LIMITS, 100, locking.writer) instanceof CairnError));
  const [row] = locking.rows(100);
  assert.equal(row!.namespace, TRANSACTIONS, 'a lock changes no data of users');
  const state = { revision: 1, read: () => row!.record, ...PLAIN_STATE };
  const ending = new Entry();
  const latestTrusted = (): number => 10_000;
  const step = new ResolveStep({
    group: leading(TERM),
    attempt: ATTEMPT,
    committed,
    partitionCount: PARTITIONS,
    latestTrusted,
    locks,
  });
  assert.ok(!(step.evaluate(state, LIMITS, 300, ending.writer) instanceof CairnError));
  return ending.rows(300);
}

test('Rule decided-above-locks: rows are stored at the revision of the transaction, and a lock from after it stores none', () => {
  const stored = end({ revision: 200, succeeded: true }).filter(({ namespace }) => namespace === USER_DATA);
  assert.deepEqual(
    stored.map(({ revision }) => revision),
    [200],
  );
  const late = end({ revision: 90, succeeded: true });
  assert.deepEqual(
    late.map(({ namespace }) => namespace),
    [TRANSACTIONS],
  );
  assert.deepEqual(
    end(null).map(({ namespace }) => namespace),
    [TRANSACTIONS],
    'an attempt that is over stores nothing',
  );
});

test('what a transaction stores for a time does not expire early if the clock catches up before the lock ends', () => {
  const txn = txnOf({ put: { a: 'new' } });
  const brief = { ...txn, success: txn.success.map((put) => ({ ...put, expiry: { ttlSeconds: 1, expiresAtMs: 0 } })) };
  const endOf = (clockLag: number): number => {
    const stored = end({ revision: 200, succeeded: true }, brief, clockLag);
    const { bytes, recordStart } = stored.find(({ namespace }) => namespace === USER_DATA)!.record;
    return recordExpiresAt(bytes, recordStart);
  };
  assert.equal(endOf(0), 200 + 1000 * REVISIONS_PER_MS);
  assert.equal(endOf(5_000_000), 100 + 5_000_000 + 1000 * REVISIONS_PER_MS);
});

test('a lock is refused if the entry that ends it would not fit, as it could never end then', () => {
  const records = { lockedKeyCount: () => 0 } as unknown as OpenRecords;
  const names = Array.from({ length: 100 }, (_, i) => `k${i}`);
  const txn = txnOf({ delete: names });
  const there: Version = end({ revision: 200, succeeded: true })[0]!.record;
  const state: State = { revision: 1, read: () => there, ...PLAIN_STATE };
  const limits = { maxValueBytes: 1000, maxEntryBytes: 2500 };
  const options = { group: leading(TERM), attempt: ATTEMPT, age: AGE, txn, patienceMs: 0, records, locks };
  const outcome = new PrepareStep(options).evaluate(state, limits, 100, new Entry().writer);
  assert.equal(outcome instanceof CairnError && outcome.code, 'too_large');
});
