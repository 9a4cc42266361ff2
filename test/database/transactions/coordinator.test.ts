import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import type { Outcome, Txn } from '../../../src/database/commands/command.ts';
import { readsTooMuch } from '../../../src/database/commands/effort.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import { Coordinator, type CoordinatorOptions } from '../../../src/database/transactions/coordinator.ts';
import type { Participants } from '../../../src/database/transactions/participants.ts';
import { PrepareStep, type PrepareStepOptions } from '../../../src/database/transactions/prepare-step.ts';
import { MemoryBudget } from '../../../src/ports/memory-budget.ts';
import { QueuePool } from '../../../src/ports/queue-pool.ts';
import { ManualClock } from '../../server/api/binary/harness.ts';
import { PARTITIONS, txnOf } from './txn-world.ts';

const GROUP = { partition: 0, raft: { term: 1 } } as unknown as Group;

function setTimer(_delayMs: number, callback: () => void): { cancel(): void } {
  const immediate = setImmediate(callback);
  return { cancel: () => clearImmediate(immediate) };
}

/** A coordinator whose participants behave like `prepare`, and which has recorded `answer`. */
function coordinator(
  prepare: Participants['prepare'],
  answer: Outcome,
  monotonicMs = (): number => 0,
  requestTimeoutMs = 1000,
): Coordinator {
  return new Coordinator({
    host: { refusalFor: () => null, now: () => 1, groups: { length: PARTITIONS } },
    // A transaction that is handed over gets no answer.
    calls: { knowsLeaderOf: () => true, ask: () => new Promise(() => undefined) },
    records: { refusal: () => null },
    mirrorView: { wasMirrorSince: () => false },
    participants: { prepare, resolveAll: () => undefined },
    writer: { idempotency: {}, execute: () => Promise.resolve(answer) },
    clock: { monotonicMs, setTimer },
    memory: new MemoryBudget(1 << 20, new ManualClock()),
    queuePool: new QueuePool(16 << 20),
    random: { uint32: () => 1 },
    requestTimeoutMs,
  } as unknown as CoordinatorOptions);
}

test('a committed transaction that comes again is answered as before, also while its keys are locked', async () => {
  const before = { revision: 7, succeeded: true, results: [] };
  const locked = coordinator(() => Promise.reject(new CairnError('key_locked', 'others have it')), before);
  const txn = withRetry(txnOf({ put: { a: 1, b: 2, c: 3, d: 4, e: 5 } }), 'k1');
  const outcome = await new Promise<Outcome>((done) => assert.equal(locked.begin(GROUP, txn, done), null));
  assert.deepEqual(outcome, before);
});

test('a committed transaction that comes again is answered as before, also if a partition rejects it unevaluated', async () => {
  const before = { revision: 7, succeeded: true, results: [] };
  const rejecting = coordinator(() => Promise.reject(readsTooMuch(1)), before);
  const txn = withRetry(txnOf({ put: { a: 1, b: 2, c: 3, d: 4, e: 5 } }), 'k1');
  assert.deepEqual(await new Promise<Outcome>((done) => rejecting.begin(GROUP, txn, done)), before);
});

test('transactions that wait for a partition take a bounded amount of memory', () => {
  const waiting = coordinator(() => new Promise(() => undefined), { revision: 1 });
  const txn: Txn = txnOf({ put: { a: 'x'.repeat(1 << 20), b: 'x'.repeat(1 << 20), c: 'x'.repeat(1 << 20) } });
  let taken = 0;
  let refusal: CairnError | null = null;
  while (refusal === null && taken < 100) {
    refusal = waiting.begin(GROUP, txn, () => undefined);
    if (refusal === null) taken++;
  }
  assert.equal(refusal?.code, 'overloaded');
  assert.equal(taken, 6);
});

test('small transactions and their keys count with the memory that they hold, not only with their size', () => {
  for (const [keyCount, least, most] of [
    [5, 3000, 4500],
    [1000, 50, 200],
  ] as const) {
    const waiting = coordinator(() => new Promise(() => undefined), { revision: 1 });
    const txn = txnOf({ delete: Array.from({ length: keyCount }, (_, i) => String(i)) });
    let taken = 0;
    while (taken <= most && waiting.begin(GROUP, txn, () => undefined) === null) taken++;
    assert.ok(taken >= least && taken <= most, `${taken} transactions of ${keyCount} keys`);
    waiting.queue.rejectWaiting();
  }
});

const SPREAD = txnOf({ put: { a: 1, b: 2, c: 3, d: 4, e: 5 } });

/** Returns the time at which a transaction fails whose prepares each take 10 ms and end with `refusal`. */
async function failsAtMs(refusal: CairnError): Promise<number> {
  let nowMs = 0;
  const prepare = (): Promise<never> => {
    nowMs += 10;
    return Promise.reject(refusal);
  };
  const refused = coordinator(prepare, { revision: 1 }, () => nowMs);
  assert.equal(await new Promise<Outcome>((done) => refused.begin(GROUP, SPREAD, done)), refusal);
  return nowMs;
}

test('Rule busy-nodes-queue: a transaction that finds too many locked keys is retried until its deadline', async () => {
  const options = { group: GROUP, partitionCount: 64, txn: SPREAD, records: { lockedKeyCount: () => 10_000 } };
  const refusal = new PrepareStep(options as unknown as PrepareStepOptions).refusal()!;
  assert.ok((await failsAtMs(refusal)) > 500);
});

test('the partitions of a cluster together may lock at least 640,000 keys, whatever their number', () => {
  for (const [partitionCount, maxKeys] of [
    [2, 320_000],
    [64, 10_000],
    [256, 10_000],
  ] as const) {
    const refusalAt = (lockedKeys: number): CairnError | null => {
      const options = {
        group: GROUP,
        partitionCount,
        txn: txnOf({ delete: ['a'] }),
        records: { lockedKeyCount: () => lockedKeys },
      };
      return new PrepareStep(options as unknown as PrepareStepOptions).refusal();
    };
    assert.equal(refusalAt(maxKeys - 1), null);
    assert.equal(refusalAt(maxKeys)?.code, 'overloaded');
  }
});

test('Rule busy-nodes-queue: a transaction is retried after a long queue, but not after any other overload', async () => {
  assert.ok((await failsAtMs(new CairnError('overloaded', 'a long queue', { extra: { queuedMs: 100 } }))) > 500);
  assert.ok((await failsAtMs(new CairnError('overloaded', 'no memory'))) < 100);
});

test('Rule limits-survive-a-split: the time to prepare grows with the parts, up to the deadline', async () => {
  const deadlineMsWith = (valueBytes: number): Promise<number> =>
    new Promise((resolve) => {
      const prepare: Participants['prepare'] = (_live, _part, _retry, _mayQueue, deadlineMs) =>
        new Promise(() => resolve(deadlineMs));
      const txn = txnOf({ put: { a: 'x'.repeat(valueBytes) } });
      coordinator(prepare, { revision: 1 }, () => 0, 10_000).begin(GROUP, txn, () => undefined);
    });
  assert.deepEqual(await Promise.all([1, 128_000, 1 << 20].map(deadlineMsWith)), [2000, 4000, 9000]);
});
