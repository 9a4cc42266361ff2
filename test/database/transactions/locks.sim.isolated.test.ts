import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { watchFailpoints, type Failpoint } from '../../../src/base/failpoints.ts';
import { RowReader } from '../../../src/replication/groups/rows.ts';
import type { CairnError } from '../../../src/base/errors.ts';
import type { Outcome } from '../../../src/database/commands/command.ts';
import { plainPut } from '../../../src/database/commands/put.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { ResolveStep } from '../../../src/database/transactions/resolve-step.ts';
import type { OpenIntent } from '../../../src/database/transactions/open-record.ts';
import { versionsOf, type History } from '../../../sim/versions-of.ts';
import { put, write, type Written } from '../../../sim/writing.ts';
import { answered, PARTITIONS, txnOf, TxnWorld } from './txn-world.ts';

afterEach(() => {
  plantMutations([]);
  watchFailpoints(null);
});

/** Runs `act` when the code reaches a failpoint for the first time. */
function at(place: Failpoint, act: () => void): void {
  let isDone = false;
  watchFailpoints({
    takes: () => false,
    passed: (passed) => {
      if (passed !== place || isDone) return;
      isDone = true;
      act();
    },
  });
}

/** Two keys whose partitions have different leaders, the primary partition's first. */
async function twoLeaders(seed: number): Promise<{
  readonly world: TxnWorld;
  readonly keys: readonly [string, string];
  readonly primary: Host;
  readonly other: Host;
}> {
  const world = new TxnWorld(seed);
  await world.start();
  await world.scheduler.runFor(2_000);
  const primary = world.cluster.leaderOf(0)!;
  const partition = [1, 2, 3, 4, 5, 6, 7].find((each) => world.cluster.leaderOf(each) !== primary)!;
  const keys = [world.keysOf(0, 1)[0]!, world.keysOf(partition, 1)[0]!] as const;
  answered(await world.run(world.txn(primary, { put: { [keys[0]]: 'old', [keys[1]]: 'old' } })));
  await world.settle();
  return { world, keys, primary, other: world.cluster.leaderOf(partition)! };
}

test('Rule locked-keys-stay: a put to a locked key waits until the transaction has its revision', async () => {
  const { world, keys, primary, other } = await twoLeaders(1);
  let putting: Promise<Written> | null = null;
  at('txn-locked', () => void (putting = put(world.serviceOf(other), keys[1], '"put"')));
  const txn = answered(await world.run(world.txn(primary, { get: keys, put: { [keys[0]]: 'new', [keys[1]]: 'new' } })));
  const { revision, code } = await world.run(putting!);
  assert.equal(code, 'ok');
  assert.ok(revision > txn.revision);
  assert.deepEqual(await world.run(world.read(other, keys)), ['new', 'put']);
  await world.settle();
  world.cluster.stopAll();
});

/** What a get of the second key shows directly after the commit, when nobody was told of it. */
async function getAfterCommit(seed: number): Promise<unknown> {
  const { world, keys, primary, other } = await twoLeaders(seed);
  let getting: Promise<unknown> | null = null;
  at('txn-committed', () => void (getting = world.get(other, keys[1])));
  answered(await world.run(world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } })));
  const found = await world.run(getting!);
  world.cluster.stopAll();
  return found;
}

test('Rule readers-ask-about-locks: a get sees a transaction whose rows are not stored yet', async () => {
  assert.equal(await getAfterCommit(2), 'new');
  plantMutations(['txn-reader-ignores-locks']);
  assert.equal(await getAfterCommit(2), 'old', 'otherwise it misses a committed transaction');
});

test('Rule readers-ask-about-locks: the versions of a key have such a transaction too, in its place', async () => {
  const { world, keys, primary, other } = await twoLeaders(2);
  const [before] = (await world.run(versionsOf(world.serviceOf(other), keys[1]))).versions;
  let listing: Promise<History> | null = null;
  at('txn-committed', () => void (listing = versionsOf(world.serviceOf(other), keys[1], 1)));
  const txn = answered(await world.run(world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } })));
  const revisionsOf = ({ versions }: History): number[] => versions.map(({ revision }) => revision);
  assert.deepEqual(revisionsOf(await world.run(listing!)), [txn.revision, before!.revision]);
  const later = await world.run(put(world.serviceOf(primary), keys[1], '"later"'));
  for (const node of world.nodes) {
    const history = await world.run(versionsOf(world.serviceOf(node), keys[1]));
    assert.deepEqual(revisionsOf(history), [later.revision, txn.revision, before!.revision]);
  }
  world.cluster.stopAll();
});

test('Rule outcomes-are-final: an attempt that was called open commits above the read timestamp of the request', async () => {
  const { world, keys, primary, other } = await twoLeaders(3);
  const { coordinator } = primary.running!.node.transactions;
  const far = primary.running!.node.host.now() + 100 * REVISIONS_PER_MS;
  let told: unknown = null;
  at('txn-locked', () => {
    const locks = other.running!.node.transactions.records;
    const lock = [0, 1, 2, 3, 4, 5, 6, 7].flatMap((partition) => [...locks.of(partition).intents.values])[0]!;
    void coordinator.outcomeOf(lock.attempt, far).then((outcome) => (told = outcome));
  });
  const { revision } = answered(await world.run(world.txn(primary, { put: { [keys[0]]: 1, [keys[1]]: 1 } })));
  assert.equal(told, 'open');
  assert.ok(revision > far);
  world.cluster.stopAll();
});

test('Rule locked-before-decided: when a commit record is written, its intents are committed', async () => {
  const { world, keys, primary, other } = await twoLeaders(4);
  let locksAtDecision = 0;
  at('txn-decided', () => void (locksAtDecision = other.running!.node.transactions.records.intentCount));
  answered(await world.run(world.txn(primary, { put: { [keys[0]]: 1, [keys[1]]: 1 } })));
  assert.equal(locksAtDecision, 1);
  world.cluster.stopAll();
});

/** How many intents are left some time after the coordinator has died before the commit. */
async function locksOfDeadCoordinator(seed: number): Promise<number> {
  const { world, keys, primary, other } = await twoLeaders(seed);
  at('txn-locked', () => {
    // The commit record must not leave with the frames of this turn.
    world.cutOff(primary);
    world.scheduler.schedule(0, () => world.cluster.kill(primary, 'exit'));
  });
  void world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } });
  await world.until('the coordinator is dead', () => primary.running === null);
  await world.scheduler.runFor(8_000);
  const left = other.running!.node.transactions.records.intentCount;
  world.cluster.stopAll();
  return left;
}

test('Rule no-lock-stays: intents are resolved when their coordinator has died', async () => {
  assert.equal(await locksOfDeadCoordinator(21), 0);
  plantMutations(['txn-orphan-lock-stays']);
  assert.equal(await locksOfDeadCoordinator(21), 1, 'otherwise the lock stays for ever');
});

test('Rule decisions-outlive-locks: a commit record stays until an unreachable partition has resolved its intent', async (t) => {
  const { world, keys, primary, other } = await twoLeaders(6);
  // Otherwise both partitions would move away from the broken link.
  for (const { running } of [primary, other]) t.mock.method(running!.node.host.leadership, 'evacuate', () => undefined);
  at('txn-committed', () => {
    world.cluster.network.cut(primary.name, other.name);
    world.cluster.network.cut(other.name, primary.name);
  });
  answered(await world.run(world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } })));
  // This lasts longer than the coordinator tries to reach it.
  await world.scheduler.runFor(7_000);
  assert.ok(primary.running!.node.transactions.records.commitRecordCount > 0);
  world.cluster.healAll();
  await world.settle();
  assert.deepEqual(await world.run(world.read(other, keys)), ['new', 'new']);
  world.cluster.stopAll();
});

test('Rule locked-keys-stay: a node knows its intents after a restart, also when they are in its tables', async () => {
  for (const bug of [null, 'txn-locks-not-read'] as const) {
    const { world, keys, primary, other } = await twoLeaders(12);
    at('txn-committed', () => {
      world.cluster.network.cut(primary.name, other.name);
      world.cluster.network.cut(other.name, primary.name);
    });
    answered(await world.run(world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } })));
    await world.run(other.running!.node.engine.flush());
    world.cluster.kill(other, 'exit');
    if (bug !== null) plantMutations([bug]);
    await world.run(world.cluster.start(other));
    assert.equal(other.running!.node.transactions.records.intentCount, bug === null ? 1 : 0);
    world.cluster.stopAll();
  }
});

test('the resolve of an intent shares the entry of the next write, and comes at once when a write wants its key', async () => {
  const { world, keys, primary, other } = await twoLeaders(18);
  const { partition } = hashKey(Buffer.from(keys[1]), PARTITIONS);
  const neighbour = world.keysOf(partition, 2)[1]!;
  const { raft } = world.group(other, partition);
  const { records, locks } = other.running!.node.transactions;
  for (const [key, entries] of [
    [neighbour, ['lock', 'put and end']],
    [keys[1], ['lock', 'end', 'put']],
  ] as const) {
    const { lastIndex } = raft;
    const txn = answered(await world.run(world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } })));
    await world.until('the resolve is pending', () => !locks.resolves.isEmpty);
    const { revision } = await world.run(put(world.serviceOf(other), key, '"put"'));
    assert.ok(revision > txn.revision);
    assert.equal(records.intentCount, 0);
    assert.equal(raft.lastIndex - lastIndex, entries.length);
    assert.deepEqual(await world.run(world.read(primary, [keys[1], key])), [key === keys[1] ? 'put' : 'new', 'put']);
    await world.settle();
  }
  world.cluster.stopAll();
});

test('an entry resolves an intent once, also if several nodes have asked for that', async () => {
  const { world, keys, primary, other } = await twoLeaders(18);
  const { partition } = hashKey(Buffer.from(keys[1]), PARTITIONS);
  const neighbour = world.keysOf(partition, 2)[1]!;
  const group = world.group(other, partition);
  const { records, participants, locks } = other.running!.node.transactions;
  const { host, writer } = other.running!.node;
  for (const next of ['put', 'end'] as const) {
    const txn = answered(await world.run(world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } })));
    await world.until('the resolve is pending', () => !locks.resolves.isEmpty);
    const [{ attempt }] = [...records.of(partition).intents.values] as [OpenIntent];
    const committed = { revision: txn.revision, succeeded: true };
    const again = participants.answerResolve({ partition, attempt, committed, canWait: true });
    if (next === 'put') await world.run(put(world.serviceOf(other), neighbour, '"put"'));
    else {
      // As one that had to wait for its turn.
      const step = new ResolveStep({ group, attempt, committed, host, locks });
      await world.run(new Promise((resolve) => assert.equal(writer.write(partition, step, resolve), null)));
    }
    const { data, revision } = group.raft.entry(group.raft.lastIndex);
    const rows = new RowReader().open(data, 0, data.length, revision);
    let ended = 0;
    while (rows.next()) if (rows.revision === txn.revision) ended++;
    assert.equal(ended, 1, next);
    await world.run(again);
    await world.settle();
  }
  world.cluster.stopAll();
});

test('a stale read of a key that transactions change is no older than others', async () => {
  const { world, keys, primary, other } = await twoLeaders(16);
  const key = hashKey(Buffer.from(keys[1]), PARTITIONS);
  let [oldestMs, reads] = [0, 0];
  let isOver = false;
  const reading = async (): Promise<void> => {
    const onStaleness = (ms: number): void => void (oldestMs = Math.max(oldestMs, ms));
    for (; !isOver; reads++) {
      await other.running!.node.localService.get(key, { at: 0, consistency: 'stale', onStaleness });
      await world.cluster.sleep(1);
    }
  };
  const readers = reading();
  for (let i = 0; i < 50; i++) answered(await world.run(world.txn(primary, { put: { [keys[0]]: i, [keys[1]]: i } })));
  isOver = true;
  await world.run(readers);
  assert.ok(reads > 50 && oldestMs < 1000, `${reads} reads, up to ${oldestMs} ms old`);
  world.cluster.stopAll();
});

test('a stale read of a key says how long a transaction has had it', async () => {
  const { world, keys, primary, other } = await twoLeaders(13);
  at('txn-committed', () => {
    world.cluster.network.cut(primary.name, other.name);
    world.cluster.network.cut(other.name, primary.name);
  });
  answered(await world.run(world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } })));
  const answeredMs = world.scheduler.nowMs;
  await world.scheduler.runFor(500);
  let stalenessMs = 0;
  const onStaleness = (ms: number): void => void (stalenessMs = ms);
  const options = { at: 0, consistency: 'stale', onStaleness } as const;
  const key = hashKey(Buffer.from(keys[1]), PARTITIONS);
  const found = await world.run(other.running!.node.localService.get(key, options));
  const isOld = Buffer.from(found!.value).toString() === '"old"';
  assert.ok(isOld && stalenessMs >= world.scheduler.nowMs - answeredMs, `${stalenessMs} ms`);
  world.cluster.stopAll();
});

test('Rule outcomes-are-final: only the leader of the primary partition reports the outcome of an attempt, and only when it is committed', async () => {
  const { world, keys, primary, other } = await twoLeaders(14);
  const third = world.nodes.find((node) => node !== primary && node !== other)!;
  const told: unknown[] = [];
  const ask = (node: Host): void => {
    const { coordinator, records } = node.running!.node.transactions;
    const { partition } = hashKey(Buffer.from(keys[1]), PARTITIONS);
    const [lock] = other.running!.node.transactions.records.of(partition).intents.values;
    assert.ok(records.isRead(0));
    void coordinator.outcomeOf(lock!.attempt, 0).then((outcome) => told.push(outcome));
  };
  at('txn-decided', () => {
    // The commit record is in one log only. Perhaps nobody will ever have it.
    world.cutOff(primary);
    queueMicrotask(() => ask(primary));
    ask(third);
  });
  void world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } });
  await world.scheduler.runFor(6_000);
  assert.deepEqual(told, ['not-known', 'not-known']);
  world.cluster.stopAll();
});

test('Rule readers-ask-about-locks: a reader that hears "over" looks whether the transaction was committed and cleaned up', async () => {
  const { world, keys, primary, other } = await twoLeaders(15);
  const { network } = world.cluster;
  const reader = world.nodes.find((node) => node !== primary && node !== other)!;
  const both = (act: (from: string, to: string) => void, a: Host, b: Host): void => {
    act(a.name, b.name);
    act(b.name, a.name);
  };
  const cut = (from: string, to: string): void => network.cut(from, to);
  const heal = (from: string, to: string): void => network.heal(from, to);
  at('txn-committed', () => both(cut, primary, other));
  answered(await world.run(world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } })));
  // The reader meets the intent. The commit record is cleaned up before it gets an answer.
  at('txn-lock-met', () => {
    both(cut, reader, other);
    both(cut, reader, primary);
    both(heal, primary, other);
  });
  let found: unknown = 'nothing yet';
  void world.get(reader, keys[1]).then((value) => (found = value));
  const isForgotten = (): boolean =>
    [primary, other].every(({ running }) => {
      const { intentCount, commitRecordCount } = running!.node.transactions.records;
      return intentCount + commitRecordCount === 0;
    });
  await world.until('the transaction is forgotten', isForgotten, 20_000);
  both(heal, reader, primary);
  await world.scheduler.runFor(3_000);
  world.cluster.healAll();
  await world.until('the reader has an answer', () => found !== 'nothing yet', 20_000);
  assert.notEqual(found, 'old');
  world.cluster.stopAll();
});

test('Rule instants-hold-homes: a read of one partition repeats its round with the primary partitions of open intents', async () => {
  const { world, keys, primary, other } = await twoLeaders(7);
  let reading: Promise<unknown[]> | null = null;
  at('txn-committed', () => void (reading = world.read(other, [keys[1]])));
  answered(await world.run(world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } })));
  assert.deepEqual(await world.run(reading!), ['new']);
  assert.equal(other.running!.node.timestamps.repeatedRounds, 1);
  world.cluster.stopAll();
});

test('Rule single-partition-reads-close: a read of one partition sees an answered transaction whose commit is ahead of its leader', async () => {
  const readAfterCommit = async (): Promise<unknown[]> => {
    const { world, keys, primary, other } = await twoLeaders(9);
    primary.machine.clock.jumpWall(50);
    world.cluster.clocks.look();
    const committing = world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } });
    const values = await world.run(committing.then(() => world.read(other, [keys[1]])));
    world.cluster.stopAll();
    return values;
  };
  assert.deepEqual(await readAfterCommit(), ['new']);
  plantMutations(['cluster-single-read-over-intents']);
  assert.notDeepEqual(await readAfterCommit(), ['new'], 'the planted bug is seen');
});

test('a get sees an answered transaction at once, also when the clock of its primary partition is ahead', async () => {
  const { world, keys, primary, other } = await twoLeaders(9);
  primary.machine.clock.jumpWall(50);
  world.cluster.clocks.look();
  for (let i = 0; i < 20; i++) {
    answered(await world.run(world.txn(primary, { put: { [keys[0]]: i, [keys[1]]: i } })));
    assert.equal(await world.run(world.get(other, keys[1])), i);
  }
  world.cluster.stopAll();
});

test('Rule locked-keys-stay: while the intents of a new snapshot are read, the partition takes no writes', async () => {
  const { world, keys, primary, other } = await twoLeaders(10);
  const { host, localService, transactions } = other.running!.node;
  const key = hashKey(Buffer.from(keys[1]), PARTITIONS);
  let refusal: CairnError | null | undefined;
  at('txn-locked', () => {
    const group = host.groups[key.partition]!;
    group.installed(group.replicaId, group.appliedIndex, group.appliedTerm, group.appliedRevision);
    refusal = localService.write(key.partition, plainPut(key, Buffer.from('1')), () => undefined);
  });
  const { revision } = answered(await world.run(world.txn(primary, { put: { [keys[0]]: 'new', [keys[1]]: 'new' } })));
  assert.equal(refusal?.code, 'not_ready');
  await world.settle();
  assert.equal(transactions.records.unreadCount, 0);
  assert.deepEqual(await world.run(world.read(other, keys)), ['new', 'new']);
  assert.ok(revision > 0);
  world.cluster.stopAll();
});

test('a put in a transaction may expire at any time, also long ago and after the last revision', async () => {
  const { world, keys, primary, other } = await twoLeaders(11);
  const { service } = primary.running!.node;
  for (const [expiresAtMs, expected] of [
    [1, null],
    [Date.UTC(9999, 0), 'x'],
  ] as const) {
    const success = keys.map((name) => ({
      ...plainPut(hashKey(Buffer.from(name), PARTITIONS), Buffer.from('"x"')),
      expiry: { ttlSeconds: 0, expiresAtMs },
    }));
    answered(await world.run(write(service, { kind: 'txn', compares: [], success, failure: [] })));
    assert.deepEqual(await world.run(world.read(other, keys)), [expected, expected]);
  }
  world.cluster.stopAll();
});

test('with wait-die, many transactions of the same keys in any order all succeed', async () => {
  const world = new TxnWorld(8);
  await world.start();
  const keys = world.keysApart(5);
  const writing: Promise<Outcome>[] = [];
  for (let i = 0; i < 30; i++) {
    const own = keys.map((_, j) => keys[(i * 2 + j * (i % 2 === 0 ? 1 : 4)) % 5]!).slice(0, 3);
    writing.push(world.txn(world.nodes[i % 3]!, { put: Object.fromEntries(own.map((key) => [key, i])) }));
  }
  for (const outcome of await world.run(Promise.all(writing))) assert.equal(answered(outcome).succeeded, true);
  await world.settle();
  world.cluster.stopAll();
});

test('while transactions go on, resolves and cleanup need no entries of their own', async () => {
  const { world, keys, primary, other } = await twoLeaders(22);
  const { partition } = hashKey(Buffer.from(keys[1]), PARTITIONS);
  const entries = (): number => world.group(primary, 0).raft.lastIndex + world.group(other, partition).raft.lastIndex;
  const before = entries();
  const count = 200;
  for (const key of world.keysOf(partition, count)) {
    answered(await world.run(world.txn(primary, { put: { [keys[0]]: 1, [key]: 1 } })));
    assert.ok(primary.running!.node.transactions.records.commitRecordCount <= 5);
  }
  assert.ok(entries() - before <= 2.05 * count, `${entries() - before} entries`);
  await world.settle();
  world.cluster.stopAll();
});

test('Rule no-lock-stays: a commit record is cleaned up also while all later transactions of its partition fail', async () => {
  const { world, keys, primary } = await twoLeaders(23);
  answered(await world.run(world.txn(primary, { put: { [keys[0]]: 1, [keys[1]]: 'no number' } })));
  const put = txnOf({ put: { [keys[0]]: 2 } });
  const increment = { kind: 'increment', key: hashKey(Buffer.from(keys[1]), PARTITIONS), path: '', by: 1 } as const;
  for (let i = 0; i < 30; i++) {
    const outcome = await world.run(write(world.serviceOf(primary), { ...put, success: [...put.success, increment] }));
    assert.ok(outcome instanceof Error);
    await world.scheduler.runFor(50);
  }
  assert.equal(primary.running!.node.transactions.records.commitRecordCount, 0);
  world.cluster.stopAll();
});
