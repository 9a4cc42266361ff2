import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { RangeCommits } from '../../../sim/cluster/range-commits.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { ROOMY } from '../../../sim/cluster/staged-cluster.ts';
import { Prng } from '../../../sim/prng.ts';
import { batch, deletionOf, put, putOperation, remove, write, type Written } from '../../../sim/writing.ts';
import { watchFailpoints, type Failpoint } from '../../../src/base/failpoints.ts';
import { prefixRange } from '../../../src/base/key-ranges.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import type { Outcome, Txn } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { rangeCompareOf } from '../../../src/database/commands/range-compare.ts';
import { RangeCheck } from '../../../src/database/writes/range-check.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import { holdsUnlike } from '../../base/holds-unlike.ts';
import { answered, PARTITIONS, txnOf, TxnWorld, type Wish } from './txn-world.ts';

/** No flush stalls the writes. */
const LIMITS = { ...ROOMY, memtableSizeBytes: 4 << 20 };

afterEach(() => {
  plantMutations([]);
  watchFailpoints(null);
});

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

async function started(seed: number, nodes: 1 | 3 = 3): Promise<TxnWorld> {
  const world = new TxnWorld(seed, nodes, LIMITS);
  await world.start();
  await world.scheduler.runFor(2_000);
  return world;
}

async function now(world: TxnWorld, host: Host): Promise<number> {
  return (await world.run(world.serviceOf(host).multiGet([], { at: 0, everywhere: true }))).revision;
}

function ifUnchanged(prefix: string, since: number, wish: Wish): Txn {
  return { ...txnOf(wish), compares: [rangeCompareOf(prefixRange(prefix), since, PARTITIONS)] };
}

/** Clients put, delete and transact on few keys, some with a ttl, while others commit on ranges of those keys. */
async function racingRanges(seed: number): Promise<void> {
  const world = new TxnWorld(seed, 3, LIMITS);
  const { cluster, scheduler } = world;
  const [prng, reached] = [new Prng(seed), new Reached()];
  const keys = ['a:1', 'a:2', 'b:1', 'c:{1}:1', 'c:{1}:2'];
  const ranges = new RangeCommits({ cluster, scheduler, prng: prng.fork(), reached, keys, longestPauseMs: 15 });
  await world.start();
  ranges.start();
  const writeSome = async (): Promise<void> => {
    for (let i = 0; i < 120; i++) {
      const [host, key] = [prng.pick([...world.nodes]), prng.pick(keys)];
      await prng.pick<() => Promise<unknown>>([
        () => put(world.serviceOf(host), key, '1', { ttlSeconds: 0.01 + prng.unit() * 0.03 }),
        () => put(world.serviceOf(host), key, '2'),
        () => remove(world.serviceOf(host), key),
        () => world.txn(host, { put: { [`other:${i}`]: 1, [key]: 3 } }),
      ])();
      await scheduler.sleep(prng.unit() * 20);
    }
  };
  await world.run(writeSome());
  await world.run(ranges.stop());
  await world.settle();
  cluster.stopAll();
  ranges.check();
  assert.equal(reached.counts().filter(([, count]) => count >= 3).length, 4, reached.table());
}

/** Not every seed meets every bug. */
async function racingUntilFailure(): Promise<void> {
  for (let seed = 7; seed < 13; seed++) await racingRanges(seed);
}

test('Rule compared-ranges-stay: a comparison holds exactly if its range is unchanged', () => racingRanges(7));

for (const bug of [
  'txn-range-not-locked',
  'txn-range-ignores-intents',
  'txn-range-misses-unapplied',
  'txn-range-misses-deletes',
  'txn-range-ignores-expiry',
] as const) {
  test(`Rule compared-ranges-stay: the checker of phantoms finds ${bug}`, async () => {
    plantMutations([bug]);
    await assert.rejects(racingUntilFailure(), /compared-ranges-stay/);
  });
}

test('Rule compared-ranges-stay: a range stays locked when its partition gets another leader', () =>
  holdsUnlike('txn-range-lock-not-stored', async () => {
    const world = await started(2);
    const primary = world.cluster.leaderOf(0)!;
    const partition = [1, 2, 3, 4, 5, 6, 7].find((each) => world.cluster.leaderOf(each) !== primary)!;
    const [own, phantom] = [world.keysOf(0, 1)[0]!, world.keysOf(partition, 1)[0]!];
    // The commit waits for a partition whose vote is late, so the intents of the other partitions stay open.
    const { writer } = primary.running!.node;
    const { execute } = writer;
    let commit = (): void => {};
    writer.execute = (to, work) =>
      work.kind === 'step' && work.age !== null
        ? new Promise((resolve) => (commit = () => resolve(execute.call(writer, to, work))))
        : execute.call(writer, to, work);
    const committing = write(
      world.serviceOf(primary),
      ifUnchanged('k', await now(world, primary), { put: { [own]: 1 } }),
    );
    await world.scheduler.runFor(100);
    const old = world.cluster.leaderOf(partition)!;
    const { raft } = world.group(primary, partition);
    world.group(old, partition).raft.transferLeadership(raft.id);
    await world.until('the leader has changed', () => world.cluster.leaderOf(partition) === primary);
    const putting = put(world.serviceOf(primary), phantom, '1');
    await world.scheduler.runFor(100);
    commit();
    const [txn, written] = [answered(await world.run(committing)), await world.run(putting)];
    world.cluster.stopAll();
    assert.deepEqual([txn.succeeded, written.code, written.revision > txn.revision], [true, 'ok', true]);
  }));

test('Rule compared-ranges-stay: a scan that pauses sees a write behind its position', () =>
  holdsUnlike('txn-range-misses-applied', async () => {
    const world = await started(3, 1);
    const host = world.nodes[0]!;
    const service = world.serviceOf(host);
    for (let page = 0; page < 10; page++) {
      const puts = Array.from({ length: 40 }, (_, i) => putOperation(PARTITIONS, `{t}:${page}:${i}`, '1'));
      for (const { code } of await world.run(batch(service, puts))) assert.equal(code, 'ok');
    }
    const range = rangeCompareOf(prefixRange('{t}:'), await now(world, host), PARTITIONS);
    const checkOf = (): RangeCheck =>
      new RangeCheck(world.group(host, range.partition), host.running!.node.engine, [range]);
    assert.equal(checkOf().tryScan(), false);
    const check = checkOf();
    let putting: Promise<Written> | null = null;
    await world.run(check.scan(async () => void (await (putting ??= put(service, '{t}:0:0', '2')))));
    const result = check.result(range.since);
    world.cluster.stopAll();
    assert.deepEqual(result, [0]);
  }));

test('a check skips a run of older tombstones, and sees a key that has come and gone inside the run', async () => {
  const world = await started(9, 1);
  const host = world.nodes[0]!;
  const service = world.serviceOf(host);
  for (let page = 0; page < 100; page++) {
    const keys = Array.from({ length: 40 }, (_, i) => `{t}:${page}:${i}`);
    await world.run(
      batch(
        service,
        keys.map((key) => putOperation(PARTITIONS, key, '1')),
      ),
    );
    await world.run(
      batch(
        service,
        keys.map((key) => deletionOf(PARTITIONS, key)),
      ),
    );
  }
  const range = rangeCompareOf(prefixRange('{t}:'), await now(world, host), PARTITIONS);
  const txn = ifUnchanged('{t}:', range.since, {});
  const holds = async (): Promise<unknown> => answered(await world.run(write(service, txn))).succeeded;
  assert.equal(await holds(), true);
  const check = new RangeCheck(world.group(host, range.partition), host.running!.node.engine, [range]);
  let pauses = 0;
  await world.run(check.scan(async () => void pauses++));
  check.close();
  assert.ok(pauses <= 2, `the scan has paused ${pauses} times`);
  await world.run(put(service, '{t}:15:5', '2'));
  await world.run(remove(service, '{t}:15:5'));
  assert.deepEqual([await holds(), await holds()], [false, false]);
  world.cluster.stopAll();
});

test('the expiry of a version that a transaction has replaced before the read is no change', async () => {
  const world = await started(8, 1);
  const host = world.nodes[0]!;
  const [own, renewed] = world.keysApart(2) as [string, string];
  await world.run(world.put(host, renewed, 'old', 0.05));
  // The comparison itself then causes the resolve, whose entry is not applied yet.
  host.running!.node.transactions.locks.resolves.isDue = () => false;
  const { revision } = answered(await world.run(world.txn(host, { put: { [own]: 1, [renewed]: 'new' } })));
  await world.scheduler.runFor(50);
  assert.equal(host.running!.node.transactions.records.intentCount, 1);
  const txn = ifUnchanged(renewed, revision, { put: { [own]: 2 } });
  assert.equal(answered(await world.run(write(world.serviceOf(host), txn))).succeeded, true);
  world.cluster.stopAll();
});

test('a put waits for the lock of a range, and a put beside the range does not wait', async () => {
  const world = await started(4);
  const host = world.cluster.leaderOf(0)!;
  const service = world.serviceOf(host);
  const [inside] = world.keysOf(5, 1);
  let puts: Promise<[Written, boolean]> | null = null;
  const isFree = (key: string): boolean => {
    const leader = world.cluster.leaderOf(5)!;
    const work = { kind: 'delete', key: hashKey(Buffer.from(key), PARTITIONS), condition: null } as const;
    return leader.running!.node.transactions.locks.judge(world.group(leader, 5), work) === 'free';
  };
  at(
    'txn-locked',
    () => void (puts = Promise.all([put(service, inside!, '1'), Promise.resolve(isFree('l') && !isFree(inside!))])),
  );
  const txn = ifUnchanged('k', await now(world, host), { put: { [world.keysOf(0, 1)[0]!]: 1 } });
  const { succeeded, revision } = answered(await world.run(write(service, txn)));
  const [written, isOnlyRangeLocked] = await world.run(puts!);
  assert.deepEqual([succeeded, written.revision > revision, isOnlyRangeLocked], [true, true, true]);
  await world.settle();
  world.cluster.stopAll();
});

test('transactions that keep sharing a range do not starve a put', async () => {
  const world = await started(5);
  const { scheduler } = world;
  const since = await now(world, world.nodes[0]!);
  let [isOver, commits] = [false, 0];
  const readers = Array.from({ length: 12 }, async (_, i) => {
    await scheduler.sleep(i);
    while (!isOver) {
      const txn = ifUnchanged('config:', since, { delete: [`order:${i}`] });
      answered(await write(world.serviceOf(world.nodes[i % 3]!), txn));
      commits++;
    }
  });
  await scheduler.runFor(100);
  const beganMs = scheduler.nowMs;
  assert.equal(await world.run(world.put(world.nodes[0]!, 'config:1', 'new')), 'ok');
  const waitedMs = scheduler.nowMs - beganMs;
  isOver = true;
  await world.run(Promise.all(readers));
  await world.settle();
  world.cluster.stopAll();
  assert.ok(commits > 24 && waitedMs < 150, `${commits} commits, and the put has waited ${waitedMs} ms`);
});

test('of transactions that all write into the range that they have read, exactly one commits', async () => {
  const world = await started(6);
  const since = await now(world, world.nodes[0]!);
  const book = (i: number): Promise<Outcome> =>
    write(
      world.serviceOf(world.nodes[i % 3]!),
      withRetry(ifUnchanged('seat:', since, { put: { [`seat:${i}`]: i } }), `booking-${i}`),
    );
  const all = (): Promise<Outcome[]> => world.run(Promise.all(Array.from({ length: 20 }, (_, i) => book(i))));
  const first = (await all()).map(answered);
  assert.equal(first.filter(({ succeeded }) => succeeded).length, 1);
  assert.deepEqual((await all()).map(answered), first, 'a retry gets the recorded response');
  await world.settle();
  world.cluster.stopAll();
});
