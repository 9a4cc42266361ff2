import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Group } from '../../../src/replication/groups/group.ts';
import { SmallMap } from '../../../src/base/small-map.ts';
import { ATTEMPTS, type Attempt } from '../../../src/database/transactions/attempt.ts';
import { IntentGate } from '../../../src/database/transactions/intent-gate.ts';
import type { OpenRecords } from '../../../src/database/transactions/open-records.ts';
import type { Outcomes } from '../../../src/database/transactions/outcomes.ts';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';

test('Rule readers-ask-about-locks: a reader waits while a snapshot replaces the intents that it has met', async () => {
  const { clock, scheduler } = SimMachine.first(new Prng(1));
  const lock = { attempt: { primary: 1, term: 1, number: 1 }, revision: 5, keys: [Buffer.from('a')] };
  const locks = new SmallMap<Attempt, typeof lock>(ATTEMPTS);
  locks.set(lock.attempt, lock);
  const partition = { intents: locks, commitRecords: new Map() };
  const records = {
    intentCount: 1,
    unreadCount: 0,
    of: () => partition,
    isRead: () => records.unreadCount === 0,
    onNextChange: () => ({ forget: () => undefined }),
  };
  const gate = new IntentGate({
    records: records as unknown as OpenRecords,
    outcomes: { of: () => Promise.resolve([{ revision: 7, succeeded: true }]) } as unknown as Outcomes,
    resolve: () => new Promise(() => undefined),
    clock,
    requestTimeoutMs: 10_000,
  });
  let hasPassed = false;
  const passing = gate.pass([{ partition: 0 } as Group], 10, () => true);
  void passing!.then(() => (hasPassed = true));
  await scheduler.runFor(100);
  // The table is empty until the rows of the snapshot are read, which has the lock.
  records.unreadCount = 1;
  locks.clear();
  await scheduler.runFor(100);
  assert.equal(hasPassed, false);
  locks.set(lock.attempt, lock);
  records.unreadCount = 0;
  await scheduler.runFor(100);
  assert.equal(hasPassed, false);
  locks.clear();
  await scheduler.runFor(100);
  assert.equal(hasPassed, true);
});
