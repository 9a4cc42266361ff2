import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import { LiveAttempt, type Committed, type Attempt } from '../../../src/database/transactions/attempt.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import { RowReader, RowWriter } from '../../../src/replication/groups/rows.ts';
import { recordExpiresAt } from '../../../src/storage/lsm/record.ts';
import { LATEST, TRANSACTIONS, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import type { State, Version } from '../../../src/database/commands/state.ts';
import { Idempotency } from '../../../src/database/writes/idempotency/idempotency.ts';
import { CommitStep } from '../../../src/database/transactions/commit-step.ts';
import type { Evaluation } from '../../../src/database/writes/step.ts';
import { ResolveStep } from '../../../src/database/transactions/resolve-step.ts';
import type { Step } from '../../../src/database/writes/step.ts';
import { CleanupQueue } from '../../../src/database/transactions/cleanup-queue.ts';
import type { LeaderLocks } from '../../../src/database/transactions/leader-locks.ts';
import { PrepareStep, type PreparedPart } from '../../../src/database/transactions/prepare-step.ts';
import type { OpenRecords } from '../../../src/database/transactions/open-records.ts';
import { txnPartsOf } from '../../../src/database/commands/txn-parts.ts';
import { PLAIN_STATE } from '../commands/plain-state.ts';
import { PARTITIONS, txnOf } from './txn-world.ts';

const ATTEMPT: Attempt = { primary: 0, term: 3, number: 1 };
const AGE = { timestamp: 50, primary: 0, number: 1 };
const LIMITS = { maxValueBytes: 1000, maxEntryBytes: 10_000 };
const TERM = 3;

/** A group that this node leads in a term. */
const leading = (term: number): Group => ({ partition: 1, raft: { term } }) as unknown as Group;
const locks = { ending: () => undefined, appended: () => undefined } as unknown as LeaderLocks;

/** The options of an intent whose transaction is not repeated. */
const UNNAMED = {
  partitionCount: 64,
  retry: undefined,
  mayQueue: false,
  allowance: 'first-share' as const,
  maxWaitMs: 0,
  idempotency: { recordOf: () => null },
};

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

function at(revision: number, state: State, rows: RowWriter, limits = LIMITS): Evaluation {
  return { group: leading(TERM), state, limits, revision, rows };
}

function decide(locked: Partial<PreparedPart>): { readonly live: LiveAttempt; readonly step: CommitStep } {
  const [primary, other] = txnPartsOf(TXN, TXN.success[0]!.key.partition, 64);
  const live = new LiveAttempt(ATTEMPT, AGE);
  const branch = { problem: null, results: other!.txn.success.map(() => ({ kind: 'written' }) as const) };
  const found = {
    revision: 100,
    holds: true,
    failedCompare: -1,
    ends: LATEST,
    schemaEpoch: 0,
    success: branch,
    failure: branch,
    ...locked,
  };
  const others = [{ part: other!, prepared: found }];
  const host = { latestTrusted: 10_000 };
  const given = {
    txn: TXN,
    idempotency: new Idempotency({ partitionCount: 8 }),
    maxWaitMs: 0,
    host,
  };
  return {
    live,
    step: new CommitStep({
      ...given,
      live,
      primary: primary!,
      others,
      knownFailure: -1,
      locks: { keylessIntents: () => [] },
      cleanupQueue: new CleanupQueue(),
    }),
  };
}

test('Rule only-live-attempts-decide: neither an aborted attempt nor one of an earlier term commits', () => {
  const { live, step } = decide({});
  assert.equal(step.refusal(leading(TERM), 200), null);
  assert.equal(step.refusal(leading(TERM + 1), 200)?.code, 'not_leader');
  live.end();
  assert.equal(step.refusal(leading(TERM), 200)?.code, 'not_leader');
});

test('Rule decided-above-locks: the revision of a commit record is above its intents and above what readers were promised', () => {
  const { live, step } = decide({ revision: 100 });
  assert.equal(step.above, 100);
  live.above = 150;
  assert.equal(step.above, 150);
});

test('an intent that is far ahead of the clock commits, but the timestamp of a reader does not move the clock', () => {
  const { live, step } = decide({ revision: 20_000 });
  assert.equal(step.refusal(leading(TERM), 20_001), null);
  live.above = 20_000;
  assert.equal(step.refusal(leading(TERM), 20_001)?.code, 'unavailable');
});

test('Rule no-lock-stays: an intent is resolved however far its commit is ahead of the clock', () => {
  const committed = { revision: Number.MAX_SAFE_INTEGER - 100, succeeded: true };
  const step: Step = new ResolveStep({
    group: leading(TERM),
    attempt: ATTEMPT,
    committed,
    host: { groups: [] },
    locks,
  });
  assert.equal(step.refusal(leading(TERM), committed.revision + 1), null);
});

test('Rule findings-hold-until-decided: nothing commits on a value that has expired since', () => {
  const { step } = decide({ ends: 200 });
  assert.equal(step.refusal(leading(TERM), 199), null);
  assert.equal(step.refusal(leading(TERM), 200)?.code, 'key_locked');
});

test('Rule no-value-escapes-its-schema: a transaction is tried again when schemas have changed since its keys were locked', () => {
  const { step } = decide({ schemaEpoch: 1 });
  const state = { ...EMPTY, schemaEpoch: 2 };
  const outcome = step.evaluate(at(200, state, new Entry().writer));
  assert.ok(outcome instanceof CairnError && outcome.code === 'key_locked');
  assert.ok(!(decide({ schemaEpoch: 2 }).step.evaluate(at(200, state, new Entry().writer)) instanceof CairnError));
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
    ...UNNAMED,
    records,
    locks,
  });
  assert.ok(!(lock.evaluate(at(100, { ...EMPTY, clockLag }, locking.writer)) instanceof CairnError));
  const [row] = locking.rows(100);
  assert.equal(row!.namespace, TRANSACTIONS, 'a lock changes no data of users');
  const state = { revision: 1, read: () => row!.record, ...PLAIN_STATE };
  const ending = new Entry();
  const host = { groups: Array<Group>(PARTITIONS) };
  const step = new ResolveStep({ group: leading(TERM), attempt: ATTEMPT, committed, host, locks });
  assert.ok(!(step.evaluate(at(300, state, ending.writer)) instanceof CairnError));
  return ending.rows(300);
}

test('Rule decided-above-locks: rows are stored at the revision of the transaction, and an intent from after it stores none', () => {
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

test('what a transaction stores for a time does not expire early if the clock catches up before the intent is resolved', () => {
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

test('an intent is refused if the entry that resolves it would not fit', () => {
  const records = { lockedKeyCount: () => 0 } as unknown as OpenRecords;
  const names = Array.from({ length: 100 }, (_, i) => `k${i}`);
  const txn = txnOf({ delete: names });
  const there: Version = end({ revision: 200, succeeded: true })[0]!.record;
  const state: State = { revision: 1, read: () => there, ...PLAIN_STATE };
  const limits = { maxValueBytes: 1000, maxEntryBytes: 2500 };
  const options = { group: leading(TERM), attempt: ATTEMPT, age: AGE, txn, ...UNNAMED, records, locks };
  const outcome = new PrepareStep(options).evaluate(at(100, state, new Entry().writer, limits));
  assert.equal(outcome instanceof CairnError && outcome.code, 'too_large');
});
