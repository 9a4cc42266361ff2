import assert from 'node:assert/strict';
import { after, afterEach, test, type TestContext } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import type { Outcome, Txn } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { BATCH_WINDOW_MS, READERS_STAY_MS } from '../../../src/replication/groups/host/batch-windows.ts';
import { BusyKeys } from '../../../src/database/transactions/busy-keys.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import { HotKeys } from '../../../sim/cluster/hot-keys.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { write } from '../../../sim/writing.ts';
import { answered, PARTITIONS, txnOf, TxnWorld } from './txn-world.ts';

const worlds: HotWorld[] = [];

afterEach(() => plantMutations([]));
after(() => worlds.forEach(({ cluster }) => cluster.stopAll()));

/** So many transactions at once make the hot key busy for some 300 ms. */
const HEATING = 20;
/** After this time it is far from busy. */
const COOL_MS = 1_800;
const KEYS_OF_TEST = 60;

class HotWorld extends TxnWorld {
  hot = '';
  cold: readonly string[] = [];
  #uses = 0;
  readonly #before = { attempts: 0, handovers: 0 };

  /** Returns a cluster with unused keys. Tests share those of three nodes, whose start costs most. */
  static async begun(nodes: 1 | 3): Promise<HotWorld> {
    let world = worlds.find((each) => nodes > 1 && each.nodes.length > 1);
    if (world === undefined) {
      worlds.push((world = new HotWorld(1, nodes)));
      await world.start();
      // By then the partitions have their preferred leaders.
      if (nodes > 1) await world.scheduler.runFor(2_000);
    }
    await world.unlocked();
    world.#renew();
    return world;
  }

  #renew(): void {
    const { cluster } = this;
    const elsewhere = [1, 2, 3, 4, 5, 6].find((each) => cluster.leaderOf(each) !== cluster.leaderOf(0));
    const count = KEYS_OF_TEST * ++this.#uses;
    this.hot = this.keysOf(elsewhere ?? 1, count).at(-1)!;
    this.cold = this.keysOf(0, count).slice(-KEYS_OF_TEST);
    for (const each of ['attempts', 'handovers'] as const) this.#before[each] += this.sum(each);
  }

  /** Counts on all nodes, since the test began. */
  sum(count: 'attempts' | 'handovers'): number {
    const all = this.nodes.reduce((sum, { running }) => sum + running!.node.transactions.coordinator[count], 0);
    return all - this.#before[count];
  }

  unlocked(): Promise<void> {
    const isFree = (): boolean => this.nodes.every(({ running }) => !running!.node.transactions.locks.isUsed);
    return this.until('no intent is left', isFree);
  }

  send(txn: Txn, node = 0): Promise<Outcome> {
    return write(this.serviceOf(this.nodes[node % this.nodes.length]!), txn);
  }

  /** Adds 1 to each of these cold keys and to the hot one, all at once. */
  async burst(cold: readonly string[], name: (txn: Txn, i: number) => Txn = (txn) => txn): Promise<Outcome[]> {
    return this.run(Promise.all(cold.map((key, i) => this.send(name(adding(key, this.hot), i), i))));
  }

  /** Does the same with one transaction after the other. */
  async series(cold: readonly string[], name: (txn: Txn, i: number) => Txn = (txn) => txn): Promise<Outcome[]> {
    const outcomes: Outcome[] = [];
    for (const [i, key] of cold.entries()) outcomes.push(await this.send(name(adding(key, this.hot), i), i));
    return outcomes;
  }
}

function adding(...keys: readonly string[]): Txn {
  const success = keys.map((key) => {
    return { kind: 'increment', key: hashKey(Buffer.from(key), PARTITIONS), path: '', by: 1 } as const;
  });
  return { kind: 'txn', compares: [], success, failure: [] };
}

/** Each transaction is coordinated by the partition that it is routed to. */
function withoutBusyKeys(t: TestContext): void {
  t.mock.method(BusyKeys.prototype, 'began', () => null);
  t.mock.method(BusyKeys.prototype, 'ended', () => undefined);
}

function byKey(txn: Txn, i: number): Txn {
  return withRetry(txn, `request-${i}`);
}

function bySession(txn: Txn, slot: number): Txn {
  return { ...txn, retry: { by: 'session', client: 'c'.repeat(16), slot, sequence: 1, isRepeated: false } };
}

// This test comes first, as the reads of the others end the deferring for seconds.
test('a transaction does not wait for the messages that leaders defer', async () => {
  const world = await HotWorld.begun(3);
  const { scheduler, nodes } = world;
  // By then the followers' first checks of their lag no longer count as reads.
  await scheduler.runFor(READERS_STAY_MS);
  const cold = world.cold.slice(0, 12);
  let wasDeferred = false;
  const meanMs = async (others: readonly string[]): Promise<number> => {
    const beganMs = scheduler.nowMs;
    for (const [i, key] of cold.entries()) {
      answered(await world.run(write(world.serviceOf(world.cluster.leaderOf(0)!), adding(key, others[i]!))));
      wasDeferred ||= nodes.some((host) => world.groupsOf(host).some(({ raft }) => raft.hasDeferred));
    }
    return (scheduler.nowMs - beganMs) / cold.length;
  };
  const far = world.keysOf(hashKey(Buffer.from(world.hot), PARTITIONS).partition, 2 * cold.length);
  const deferringMs = await meanMs(far);
  assert.ok(wasDeferred);
  for (const { running } of nodes) running!.node.host.readElsewhere();
  const atOnceMs = await meanMs(far.slice(cold.length));
  assert.ok(deferringMs < atOnceMs + BATCH_WINDOW_MS / 2, `${deferringMs} ms against ${atOnceMs} ms`);
});

test('transactions that share their last key are decided in its partition, and do not lock it', async () => {
  for (const nodes of [1, 3] as const) {
    const world = await HotWorld.begun(nodes);
    await world.burst(world.cold.slice(0, HEATING));
    await world.unlocked();
    const [attempts, handovers] = [world.sum('attempts'), world.sum('handovers')];
    let waits = 0;
    for (const { running } of world.nodes) running!.node.transactions.locks.onWaited = () => void waits++;
    for (const outcome of await world.burst(world.cold.slice(50))) assert.equal(answered(outcome).results!.length, 2);
    assert.deepEqual([world.sum('attempts') - attempts, world.sum('handovers') - handovers, waits], [10, 10, 0]);
    assert.deepEqual(await world.run(world.read(world.nodes[0]!, [world.hot, world.cold[59]!])), [HEATING + 10, 1]);
  }
});

test('with slow disks, a few clients that share a key do not stay in its lock queue', async () => {
  const [clients, rounds] = [4, 3];
  const world = await HotWorld.begun(1);
  world.nodes[0]!.logWriteMs = 200;
  // All of them together are too few to make the key busy by their rate.
  const series = Array.from({ length: clients }, (_, i) =>
    world.series(world.cold.slice(i * rounds, (i + 1) * rounds)),
  );
  (await world.run(Promise.all(series))).flat().forEach(answered);
  // The first two find no queue. The last client may be alone for its later ones.
  assert.ok(
    world.sum('handovers') >= clients * rounds - 2 - (rounds - 1),
    `${world.sum('handovers')} were handed over`,
  );
  assert.equal(await world.run(world.get(world.nodes[0]!, world.hot)), clients * rounds);
});

test('intents of one partition that are resolved at the same time share one entry', async () => {
  const world = await HotWorld.begun(1);
  const primaries = world.keysOf(2, 10);
  const entries = (): number => world.group(world.nodes[0]!, 0).raft.lastIndex;
  const before = entries();
  await world.run(Promise.all(primaries.map((key, i) => world.send(adding(key, world.cold[i]!)))));
  await world.settle();
  assert.equal(entries() - before, 10 + 1);
});

test('Rule decided-once: a repeat gets the first answer, whichever partition has decided either of them', async () => {
  const world = await HotWorld.begun(3);
  const cold = world.cold.slice(0, 8);
  const name = (txn: Txn, i: number): Txn => (i % 2 === 0 ? byKey(txn, i) : bySession(txn, i));
  const answers = (outcomes: readonly Outcome[]): unknown[] =>
    outcomes.map(answered).map(({ revision, results }) => [revision, results!.length]);
  const first = answers(await world.run(world.series(cold.slice(0, 4), name)));
  assert.equal(world.sum('handovers'), 0);
  // These make the key busy, so the repeats and all later ones are handed over.
  await world.burst(world.cold.slice(-HEATING));
  const before = world.sum('handovers');
  const all = answers(await world.burst(cold, name));
  assert.deepEqual(all.slice(0, 4), first);
  assert.equal(world.sum('handovers') - before, cold.length);
  // The key stays busy for two more transactions, however long the pause is.
  await world.run(world.series(world.cold.slice(10, 12)));
  await world.scheduler.runFor(COOL_MS);
  const cooled = world.sum('handovers');
  const last = await world.run(world.series(cold.slice(4), (txn, i) => name(txn, 4 + i)));
  assert.deepEqual(answers(last), all.slice(4));
  assert.equal(world.sum('handovers'), cooled, 'none of the last repeats is handed over');
  assert.equal(await world.run(world.get(world.nodes[0]!, world.hot)), cold.length + HEATING + 2);
  await world.unlocked();
});

test('Rule decided-once: the checker finds participants that do not look for the record', async () => {
  const world = await HotWorld.begun(3);
  const { cluster, scheduler } = world;
  const clients = new HotKeys({ cluster, scheduler, prng: new Prng(1), reached: new Reached() });
  const check = async (): Promise<void> => {
    await world.run(clients.burst(true));
    await clients.check();
  };
  await check();
  assert.ok(world.sum('handovers') > 0);
  plantMutations(['txn-record-only-in-primary']);
  // In some bursts all copies of a request get the same primary partition.
  const checkBursts = async (): Promise<void> => {
    for (let i = 0; i < 20; i++) await check();
  };
  await assert.rejects(checkBursts(), { rule: 'decided-once' });
});

test('transactions that are not handed over queue for their key in one attempt', async (t) => {
  withoutBusyKeys(t);
  const world = await HotWorld.begun(3);
  (await world.burst(world.cold.slice(0, 6), (txn, i) => withRetry(txn, `queued-${i}`))).forEach(answered);
  assert.deepEqual([world.sum('attempts'), world.sum('handovers')], [6, 0]);
  assert.equal(await world.run(world.get(world.nodes[0]!, world.hot)), 6);
});

test('Rule no-lock-stays: only an attempt without other intents queues behind older ones', async (t) => {
  withoutBusyKeys(t);
  const longestWaitMs = async (): Promise<number> => {
    const world = await HotWorld.begun(3);
    const partitions = Array.from({ length: PARTITIONS }, (_, partition) => partition);
    const [first, second] = world.nodes
      .map((host) => {
        const led = partitions.filter((partition) => world.cluster.leaderOf(partition) === host);
        return { host, keys: led.map((partition) => world.keysOf(partition, 1)[0]!) };
      })
      .filter(({ keys }) => keys.length > 1);
    let longest = 0;
    for (const { running } of world.nodes) {
      running!.node.transactions.locks.onWaited = (waitedMs) => void (longest = Math.max(longest, waitedMs));
    }
    // Each coordinator is next to one of the two keys, so it gets that one first.
    const sending = [first!, second!].map(({ host, keys }) =>
      write(world.serviceOf(host), adding(keys[0]!, first!.keys[1]!, second!.keys[1]!)),
    );
    await world.run(Promise.all(sending));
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
  await world.burst(world.cold.slice(-HEATING));
  const handovers = world.sum('handovers');
  const outcome = await world.run(world.send(byKey({ ...txnOf({ put: { [world.hot]: 0 } }), compares }, 0)));
  assert.equal(outcome instanceof CairnError ? outcome.code : outcome.succeeded, true);
  assert.equal(world.sum('handovers'), handovers + 1);
});

// This test comes last, as it leaves a node cut off.
test('an attempt that stays open is asked about less and less often', async () => {
  const world = await HotWorld.begun(3);
  const { cluster, hot, cold } = world;
  const primary = cluster.leaderOf(0)!;
  const { outcomes } = primary.running!.node.transactions;
  const before = outcomes.questions.leader;
  world.cutOff(cluster.leaderOf(hashKey(Buffer.from(hot), PARTITIONS).partition)!);
  const near = [1, 2, 3, 4, 5, 6, 7].find((each) => cluster.leaderOf(each) === primary)!;
  void write(world.serviceOf(primary), adding(cold[0]!, world.keysOf(near, 1)[0]!, hot));
  await world.scheduler.runFor(700);
  const asked = outcomes.questions.leader - before;
  assert.ok(asked >= 1 && asked <= 4, `${asked} questions`);
});
