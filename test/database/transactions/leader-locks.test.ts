import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import { plainPut } from '../../../src/database/commands/put.ts';
import { keyName, hashKey } from '../../../src/database/commands/key.ts';
import { LeaderLocks } from '../../../src/database/transactions/leader-locks.ts';
import type { OpenRecords } from '../../../src/database/transactions/open-records.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { QueuePool } from '../../../src/ports/queue-pool.ts';

const key = hashKey(Buffer.from('hot'), 1);
const group = { partition: 0, isServing: true, raft: { term: 1 } } as unknown as Group;

/** Locks of one partition whose only key is locked until `free` is called. */
function lockedWorld(): {
  locks: LeaderLocks;
  end: (term: number) => void;
  free: () => void;
  machine: SimMachine;
} {
  const machine = SimMachine.first(new Prng(1));
  const byKey = new Map([[keyName(key.bytes), { age: { timestamp: 1, primary: 1, number: 1 }, resolvingTerm: 0 }]]);
  const records = {
    intentCount: 1,
    unreadCount: 0,
    of: () => ({ intents: byKey }),
    withRanges: () => new Set(),
    holderOf: (_: number, bytes: Uint8Array) => byKey.get(keyName(bytes)) ?? null,
  };
  const locks = new LeaderLocks({
    records: records as unknown as OpenRecords,
    clock: machine.clock,
    requestTimeoutMs: 10_000,
    queuePool: new QueuePool(16 << 20),
  });
  const end = (term: number): void => void (byKey.get(keyName(key.bytes))!.resolvingTerm = term);
  return { locks, machine, end, free: () => byKey.clear() };
}

test('writes that waited go on in the order in which they came, a part of them in each loop turn', async () => {
  const { locks, free, machine } = lockedWorld();
  const resumed: unknown[] = [];
  const count = 10_000;
  for (let i = 0; i < count; i++) {
    assert.equal(
      locks.wait(group, plainPut(key, Buffer.from(String(i))), 0, (timeout) => resumed.push(timeout ?? i)),
      null,
    );
  }
  locks.changed(group);
  assert.equal(resumed.length, 0);
  free();
  locks.changed(group);
  assert.ok(resumed.length > 0 && resumed.length < 1000);
  await machine.scheduler.runFor(100);
  assert.deepEqual(
    resumed,
    Array.from({ length: count }, (_, i) => i),
  );
  assert.equal(locks.quota.length, 0);
});

test('Rule locked-keys-stay: the resolve of an intent counts only in the term of the leader that has it in its log', () => {
  const { locks, end } = lockedWorld();
  const judged = (term: number): string => {
    const leading = { partition: 0, isServing: true, raft: { term } } as unknown as Group;
    return locks.judge(leading, plainPut(key, Buffer.from('1')));
  };
  end(3);
  assert.equal(judged(3), 'free');
  assert.equal(judged(5), 'wait', 'its entry may be lost');
});

test('writes that wait take a bounded amount of memory', () => {
  const { locks } = lockedWorld();
  const value = Buffer.alloc(1 << 20);
  let refusal = null;
  let taken = 0;
  for (; refusal === null && taken < 1000; taken++)
    refusal = locks.wait(group, plainPut(key, value), 0, () => assert.fail());
  assert.equal(refusal?.code, 'overloaded');
  assert.equal(taken, 20);
});

test('a write that waited too long is told that nothing was written', async () => {
  const { locks, machine } = lockedWorld();
  const codes: unknown[] = [];
  locks.wait(group, plainPut(key, Buffer.from('1')), 0, (timeout) => codes.push(timeout?.code));
  await machine.scheduler.runFor(9_000);
  assert.deepEqual([codes, locks.quota.length], [['key_locked'], 0]);
});
