import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { CairnError } from '../../src/base/errors.js';
import { plantMutations } from '../../src/base/mutations.js';
import { Prng } from '../../src/base/prng.js';
import { FEATURE_VERSIONS } from '../../src/base/versions.js';
import type { Outcome } from '../../src/commands/command.js';
import { hashKey } from '../../src/commands/key.js';
import type { Txn } from '../../src/commands/txn.js';
import { withRetry } from '../../src/writes/idempotency/idempotency-keys.js';
import { HotKeys } from '../sim/cluster/hot-keys.js';
import { Reached } from '../sim/cluster/reached.js';
import { write } from '../sim/writing.js';
import { answered, PARTITIONS, txnOf, TxnWorld } from './txn-world.js';

afterEach(() => plantMutations([]));

/** After this time the hot key is far from busy. */
const COOL_MS = 4_000;
const WITHOUT_HAND_OVER = FEATURE_VERSIONS['busiest-key-decides'] - 1;

class HotWorld extends TxnWorld {
  hot = '';
  cold: readonly string[] = [];

  static async begun(nodes: 1 | 3, version?: number): Promise<HotWorld> {
    const world = new HotWorld(1, nodes);
    if (version !== undefined) for (const host of world.nodes) host.highestVersion = version;
    await world.start();
    const { cluster } = world;
    if (nodes > 1) await world.scheduler.runFor(2_000);
    const elsewhere = [1, 2, 3, 4, 5, 6].find((each) => cluster.leaderOf(each) !== cluster.leaderOf(0));
    world.hot = world.keysOf(elsewhere ?? 1, 1)[0]!;
    world.cold = world.keysOf(0, 60);
    return world;
  }

  sum(count: 'attempts' | 'handovers'): number {
    return this.nodes.reduce((sum, { running }) => sum + running!.node.transactions.coordinator[count], 0);
  }

  send(txn: Txn, node = 0): Promise<Outcome> {
    return write(this.serviceOf(this.nodes[node % this.nodes.length]!), txn);
  }

  /** Adds 1 to each of these cold keys and to the hot one, all at once. */
  async burst(cold: readonly string[], name: (txn: Txn, i: number) => Txn = (txn) => txn): Promise<Outcome[]> {
    return this.run(Promise.all(cold.map((key, i) => this.send(name(adding(key, this.hot), i), i))));
  }
}

function adding(...keys: readonly string[]): Txn {
  const success = keys.map((key) => {
    return { kind: 'increment', key: hashKey(Buffer.from(key), PARTITIONS), path: '', by: 1 } as const;
  });
  return { kind: 'txn', compares: [], success, failure: [] };
}

function byKey(txn: Txn, i: number): Txn {
  return withRetry(txn, `request-${i}`);
}

function bySession(txn: Txn, slot: number): Txn {
  return { ...txn, retry: { by: 'session', client: 'c'.repeat(16), slot, sequence: 1, isRepeated: false } };
}

test('transactions that share their last key are decided in its partition, and do not lock it', async () => {
  for (const nodes of [1, 3] as const) {
    const world = await HotWorld.begun(nodes);
    await world.burst(world.cold.slice(0, 30));
    await world.settle();
    const [attempts, handovers] = [world.sum('attempts'), world.sum('handovers')];
    let waits = 0;
    for (const { running } of world.nodes) running!.node.transactions.locks.onWaited = () => void waits++;
    for (const outcome of await world.burst(world.cold.slice(30))) assert.equal(answered(outcome).results!.length, 2);
    assert.deepEqual([world.sum('attempts') - attempts, world.sum('handovers') - handovers, waits], [30, 30, 0]);
    assert.deepEqual(await world.run(world.read(world.nodes[0]!, [world.hot, world.cold[59]!])), [60, 1]);
    world.cluster.stopAll();
  }
});

test('intents of one partition that are resolved at the same time share one entry', async () => {
  const world = await HotWorld.begun(1);
  const [primary] = world.keysOf(2, 1);
  const entries = (): number => world.group(world.nodes[0]!, 0).raft.lastIndex;
  const before = entries();
  await world.run(Promise.all(world.cold.slice(0, 10).map((key) => world.send(adding(primary!, key)))));
  await world.settle();
  assert.equal(entries() - before, 10 + 1);
  world.cluster.stopAll();
});

test('an attempt that stays open is asked about less and less often', async () => {
  const world = await HotWorld.begun(3);
  const { cluster, hot, cold } = world;
  const primary = cluster.leaderOf(0)!;
  world.cutOff(cluster.leaderOf(hashKey(Buffer.from(hot), PARTITIONS).partition)!);
  const near = [1, 2, 3, 4, 5, 6, 7].find((each) => cluster.leaderOf(each) === primary)!;
  void write(world.serviceOf(primary), adding(cold[0]!, world.keysOf(near, 1)[0]!, hot));
  await world.scheduler.runFor(700);
  const { leader } = primary.running!.node.transactions.outcomes.questions;
  assert.ok(leader >= 1 && leader <= 4, `${leader} questions`);
  cluster.stopAll();
});

test('Rule decided-once: a repeat gets the first answer, whichever partition has decided either of them', async () => {
  const world = await HotWorld.begun(3);
  const cold = world.cold.slice(0, 28);
  const name = (txn: Txn, i: number): Txn => (i % 2 === 0 ? byKey(txn, i) : bySession(txn, i));
  const answers = (outcomes: readonly Outcome[]): unknown[] =>
    outcomes.map(answered).map(({ revision, results }) => [revision, results!.length]);
  const first = answers(await world.burst(cold.slice(0, 14), name));
  assert.equal(world.sum('handovers'), 0);
  // These make the key busy, so the repeats and all later ones are handed over.
  await world.burst(world.cold.slice(40, 50));
  const before = world.sum('handovers');
  const all = answers(await world.burst(cold, name));
  assert.deepEqual(all.slice(0, 14), first);
  await world.scheduler.runFor(COOL_MS);
  assert.deepEqual(answers(await world.burst(cold.slice(18), (txn, i) => name(txn, 18 + i))), all.slice(18));
  assert.equal(world.sum('handovers') - before, cold.length, 'none of the last repeats is handed over');
  assert.equal(await world.run(world.get(world.nodes[0]!, world.hot)), cold.length + 10);
  await world.settle();
  world.cluster.stopAll();
});

test('Rule decided-once: the checker finds participants that do not look for the record', async () => {
  const check = async (): Promise<void> => {
    const world = await HotWorld.begun(3);
    const { cluster, scheduler } = world;
    const clients = new HotKeys({ cluster, scheduler, prng: new Prng(1), reached: new Reached() });
    clients.start();
    await scheduler.runFor(1_600);
    assert.ok(world.sum('handovers') > 0);
    await world.run(clients.check()).finally(() => cluster.stopAll());
  };
  await check();
  plantMutations(['txn-record-only-in-primary']);
  await assert.rejects(check(), { rule: 'decided-once' });
});

test('below cluster version 7 nothing is handed over, and transactions queue for their key in one attempt', async () => {
  const world = await HotWorld.begun(3, WITHOUT_HAND_OVER);
  (await world.burst(world.cold.slice(0, 20), byKey)).forEach(answered);
  assert.deepEqual([world.sum('attempts'), world.sum('handovers')], [20, 0]);
  assert.equal(await world.run(world.get(world.nodes[0]!, world.hot)), 20);
  world.cluster.stopAll();
});

test('Rule no-lock-stays: only an attempt without other intents queues behind older ones', async () => {
  const longestWaitMs = async (): Promise<number> => {
    const world = await HotWorld.begun(3, WITHOUT_HAND_OVER);
    const { cluster, hot } = world;
    const { partition } = hashKey(Buffer.from(hot), PARTITIONS);
    const far = [1, 2, 3, 4, 5, 6, 7].find((each) => cluster.leaderOf(each) !== cluster.leaderOf(partition))!;
    const other = world.keysOf(far, 1)[0]!;
    let longest = 0;
    for (const { running } of world.nodes) {
      running!.node.transactions.locks.onWaited = (waitedMs) => void (longest = Math.max(longest, waitedMs));
    }
    // Each coordinator is next to one of the two keys, so it gets that one first.
    const sending = [hot, other].map((near, i) => {
      const primary = i === 0 ? partition : far;
      const txn = adding(world.keysOf(primary, 2)[1]!, near, near === hot ? other : hot, world.cold[0]!);
      return write(world.serviceOf(cluster.leaderOf(primary)!), txn);
    });
    await world.run(Promise.all(sending));
    cluster.stopAll();
    return longest;
  };
  assert.ok((await longestWaitMs()) < 500);
  plantMutations(['txn-queues-with-locks']);
  assert.ok((await longestWaitMs()) > 500, 'they wait for each other until one gives up');
});

test('a transaction whose first partition has too much for an intent is decided there, also with a busy key', async () => {
  const world = await HotWorld.begun(1);
  const large = world.cold.slice(0, 5);
  for (const key of large) await world.run(world.put(world.nodes[0]!, key, 'x'.repeat(900_000)));
  const compares = large.map((key) => {
    const placed = hashKey(Buffer.from(key), PARTITIONS);
    return { target: 'value', key: placed, path: '', operator: '!=', value: Buffer.from('"no"') } as const;
  });
  await world.burst(world.cold.slice(10, 50));
  const handovers = world.sum('handovers');
  const outcome = await world.run(world.send(byKey({ ...txnOf({ put: { [world.hot]: 0 } }), compares }, 0)));
  assert.equal(outcome instanceof CairnError ? outcome.code : outcome.succeeded, true);
  assert.equal(world.sum('handovers'), handovers + 1);
  world.cluster.stopAll();
});
