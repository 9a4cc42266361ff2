import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { CairnError } from '../../../src/base/errors.ts';
import { prefixRange } from '../../../src/base/key-ranges.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { RecentRefusals } from '../../../src/database/service/routing/recent-refusals.ts';
import {
  BACKLOG_DEPTH,
  MAX_BLOCKING_MS,
  MAX_RUNNING_TXNS,
  TxnQueue,
  type Release,
} from '../../../src/database/transactions/txn-queue.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import { MAX_QUEUED_BYTES, QueuePool } from '../../../src/ports/queue-pool.ts';
import { ManualClock } from '../../server/api/binary/harness.ts';
import { PARTITIONS, txnOf } from './txn-world.ts';

function setUp(timeoutMs = 10_000, isPipelined = false) {
  const clock = new ManualClock();
  const quota = new QueuePool().quota('transactions');
  const queue = new TxnQueue(clock, quota);
  const running = new Map<string, Release>();
  const refusals: CairnError[] = [];
  /** The name of a transaction lists its keys. */
  async function enter(...names: string[]): Promise<void> {
    for (const name of names) {
      const keys = name.split(' ').map((key) => hashKey(Buffer.from(key), PARTITIONS));
      void queue
        .enter({ keys, ranges: [], timeoutMs, isPipelined })
        .then((result) => (result instanceof CairnError ? refusals.push(result) : running.set(name, result)));
    }
    await setImmediate();
  }
  async function release(name: string): Promise<string[]> {
    running.get(name)!();
    running.delete(name);
    await setImmediate();
    return [...running.keys()];
  }
  return { clock, queue, quota, running, refusals, enter, release };
}

const numbered = (count: number, prefix = ''): string[] => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

test('Rule transactions-wait-in-order: a transaction waits only for earlier transactions with one of its keys', async () => {
  const { queue, enter, release } = setUp();
  await enter('a', 'a b', 'b b', 'c');
  assert.deepEqual(await release('c'), ['a']);
  assert.deepEqual(await release('a'), ['a b']);
  assert.deepEqual(await release('a b'), ['b b']);
  await release('b b');
  assert.ok(queue.isIdle);
});

test('only a limited number of transactions run, and a second release frees no second permit', async () => {
  const { running, enter, release } = setUp();
  await enter(...numbered(2 * MAX_RUNNING_TXNS));
  assert.equal(running.size, MAX_RUNNING_TXNS);
  running.get('0')!();
  assert.deepEqual(await release('0'), numbered(MAX_RUNNING_TXNS + 1).slice(1));
});

/** Lets 500 transactions a second through a lane, while new arrivals keep it above its backlog depth. */
async function keepDeep(busyKey: string, isPipelined: boolean) {
  const { clock, queue, running, refusals, enter } = setUp(10_000, isPipelined);
  await enter(
    ...numbered(MAX_RUNNING_TXNS + (busyKey === '' ? BACKLOG_DEPTH.freeKeys : BACKLOG_DEPTH.busyKey) + 20, busyKey),
  );
  let serial = 0;
  async function runFor(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += 2) {
      clock.advance(2);
      const [name, release] = running.entries().next().value!;
      running.delete(name);
      release();
      await enter(`${busyKey}later${serial++}`);
    }
  }
  return { queue, refusals, runFor };
}

for (const [lane, busyKey] of [
  ['a hot key', 'hot '],
  ['free keys', ''],
] as const) {
  test(`a burst for ${lane} is not limited by its number of transactions`, async () => {
    const { refusals, enter } = setUp(10_000, true);
    await enter(...numbered(5000, busyKey));
    assert.deepEqual(refusals, []);
  });

  test(`a lane for ${lane} that stays deep rejects only transactions that may have waited in their connection`, async () => {
    const pipelined = await keepDeep(busyKey, true);
    await pipelined.runFor(4000);
    assert.deepEqual(pipelined.refusals, []);
    await pipelined.runFor(6000);
    assert.ok(pipelined.queue.length <= (busyKey === '' ? BACKLOG_DEPTH.freeKeys : BACKLOG_DEPTH.busyKey));

    const separate = await keepDeep(busyKey, false);
    await separate.runFor(10_000);
    assert.deepEqual(separate.refusals, []);
  });
}

test('a queue that is full of bytes rejects with the hot key and a hint, and leaves room for other keys', async () => {
  const { quota, running, refusals, enter } = setUp();
  await enter('hot 0', 'hot 1');
  quota.add(0.9 * MAX_QUEUED_BYTES);
  await enter('hot 2', 'cold', 'cold next');
  assert.deepEqual([[...running.keys()], refusals.length], [['hot 0', 'cold'], 1]);
  assert.deepEqual([refusals[0]!.code, refusals[0]!.extra!['busyKey']], ['overloaded', 'hot']);
  assert.match(refusals[0]!.message, /"hot".*not executed.*hash tag/);
});

test('where commits are slow, a queue takes only as many transactions as begin within half of their time', async () => {
  const { clock, queue, enter, release } = setUp();
  await enter('hot', 'hot');
  for (let i = 0; i < 500; i++) {
    await enter('hot');
    clock.advance(100);
    await release('hot');
  }
  await enter(...numbered(200, 'hot '));
  assert.ok(queue.length >= 50 && queue.length <= 51, `${queue.length} transactions wait`);
});

test('a single stall of a hot key, as in an election, causes no refusal', async () => {
  const { clock, refusals, enter, release } = setUp();
  await enter(...numbered(300, 'hot '));
  for (let i = 0; i < 20; i++) {
    clock.advance(i === 3 ? 1500 : 3);
    await release(`hot ${i}`);
    await enter(`hot later${i}`);
  }
  assert.deepEqual(refusals, []);
});

test('a transaction whose wait times out leaves the queue, and lets later transactions begin', async () => {
  const { clock, queue, refusals, enter, release } = setUp(1000);
  await enter('a', 'a b');
  clock.advance(500);
  await enter('b');
  clock.advance(500);
  assert.deepEqual(await release('a'), ['b']);
  assert.deepEqual([refusals.length, queue.length, queue.outcomes.timeout], [1, 0, 1]);
});

test('stalled transactions block others only for a limited time, and do not shrink the queue of a hot key', async () => {
  const { clock, running, refusals, enter } = setUp();
  await enter(...numbered(MAX_RUNNING_TXNS), '0 next', 'other');
  clock.advance(MAX_BLOCKING_MS);
  await enter(...numbered(300, 'hot x'));
  assert.deepEqual([running.has('0 next'), running.has('other'), refusals], [true, true, []]);
});

test('the next transaction of a hot key does not wait for a permit behind all other transactions', async () => {
  const { enter, release } = setUp();
  await enter('hot', ...numbered(2 * MAX_RUNNING_TXNS), 'hot next');
  await release('hot');
  assert.ok((await release('0')).includes('hot next'));
});

test('before a switch of partitions, all waiting transactions are rejected', async () => {
  const { queue, refusals, enter, release } = setUp();
  await enter('a', 'a b', 'b');
  queue.rejectWaiting();
  assert.deepEqual([await release('a'), refusals.length, queue.isIdle], [[], 2, true]);
});

function afterRefusal() {
  const clock = new ManualClock();
  const recent = new RecentRefusals(clock);
  const refusal = new CairnError('overloaded', '', { extra: { expectedWaitMs: 4000, busyKey: 'hót' } });
  const hot = txnOf({ put: { a: 1, hót: 1 } });
  const respond = recent.observing(hot, 0, () => undefined);
  respond(refusal);
  return { clock, recent, refusal, hot, respond };
}

test('a node repeats a refusal for a short time, but not for other keys or for a request that may be a retry', () => {
  const { clock, recent, refusal, hot } = afterRefusal();
  const refusals = [hot, txnOf({ put: { a: 1, b: 1 } }), withRetry(hot, 'k')].map((txn) => recent.admit(txn, 0));
  assert.deepEqual(refusals, [refusal, null, null]);
  clock.advance(2000);
  assert.equal(recent.admit(hot, 0), null);
});

test('a node sends a few more transactions to a full queue than have come back', () => {
  const { recent, hot, respond } = afterRefusal();
  for (let revision = 1; revision <= 25; revision++) respond({ revision });
  const sent = Array.from({ length: 100 }, () => recent.admit(hot, 0)).filter((refusal) => refusal === null);
  assert.equal(sent.length, 27);
});

test('Rule rivals-take-turns: only transactions whose ranges overlap wait for each other', async () => {
  const { queue } = setUp();
  const running = new Map<string, Release>();
  for (const prefix of ['job:1', 'seat:', 'job:', 'job:2']) {
    void queue
      .enter({ keys: [], ranges: [prefixRange(prefix)], timeoutMs: 1000, isPipelined: false })
      .then((release) => running.set(prefix, release as Release));
  }
  const after = async (...ended: string[]): Promise<string[]> => {
    for (const prefix of ended) running.get(prefix)!();
    await setImmediate();
    return [...running.keys()];
  };
  assert.deepEqual(await after(), ['job:1', 'seat:']);
  assert.deepEqual(await after('job:1'), ['job:1', 'seat:', 'job:']);
  assert.deepEqual(await after('job:'), ['job:1', 'seat:', 'job:', 'job:2']);
  await after('seat:', 'job:2');
  assert.ok(queue.isIdle);
});

test('Rule rivals-take-turns: a rival waits for a transaction that was passed on to another coordinator', async () => {
  const { queue } = setUp();
  const release = queue.reserve([prefixRange('job:')]);
  assert.deepEqual([queue.hasRivalFor([prefixRange('job:1')]), queue.hasRivalFor([prefixRange('k')])], [true, false]);
  const entering = queue.enter({ keys: [], ranges: [prefixRange('job:1')], timeoutMs: 1000, isPipelined: false });
  assert.equal(queue.length, 1);
  release();
  ((await entering) as Release)();
  assert.ok(queue.isIdle);
});
