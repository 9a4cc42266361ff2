import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { HotKeys } from '../../../sim/cluster/hot-keys.ts';
import { RangeRivals } from '../../../sim/cluster/range-rivals.ts';
import { keyIn } from '../../../sim/cluster/zones/key-in.ts';
import { Prng } from '../../../sim/prng.ts';
import { write } from '../../../sim/writing.ts';
import { prefixRange } from '../../../src/base/key-ranges.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import type { Outcome, Txn } from '../../../src/database/commands/command.ts';
import { rangeCompareOf } from '../../../src/database/commands/range-compare.ts';
import { txnFields } from '../../../src/database/commands/txn-codec.ts';
import { rivalsPartition } from '../../../src/database/transactions/contended-ranges.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import { holdsUnlike } from '../../base/holds-unlike.ts';
import { StagedWatch } from '../../sim/cluster/staged-watch.ts';
import { answered, PARTITIONS, txnOf, TxnWorld, type Wish } from './txn-world.ts';

const RIVALS = rivalsPartition(PARTITIONS);
const OTHER = (RIVALS + 1) % PARTITIONS;

afterEach(() => plantMutations([]));

class RivalWorld extends TxnWorld {
  static async begun(): Promise<RivalWorld> {
    const world = new RivalWorld(1);
    await world.start();
    await world.scheduler.runFor(2_000);
    return world;
  }

  get attempts(): number {
    return this.nodes.reduce((sum, { running }) => sum + running!.node.transactions.coordinator.attempts, 0);
  }

  get service(): ReturnType<TxnWorld['serviceOf']> {
    return this.serviceOf(this.nodes[0]!);
  }

  /** A transaction that has just read all keys with the prefix. */
  async afterReading(prefix: string, wish: Wish): Promise<Txn> {
    const { revision } = await this.run(this.service.multiGet([], { at: 0, everywhere: true }));
    return { ...txnOf(wish), compares: [rangeCompareOf(prefixRange(prefix), revision, PARTITIONS)] };
  }

  async commit(txn: Txn): Promise<ReturnType<typeof answered>> {
    return answered(await this.run(write(this.service, txn)));
  }

  /** Has the partition coordinate the transaction, as it does for a hot key. */
  coordinateAt(partition: number, txn: Txn): Promise<{ revision?: number | null }> {
    const { coordinator } = this.cluster.leaderOf(partition)!.running!.node.transactions;
    return coordinator.takeOver({ partition, txn: txnFields(txn), retry: txn.retry }, 5_000);
  }

  async killLeader(partition: number): Promise<void> {
    this.cluster.kill(this.cluster.leaderOf(partition)!, 'exit');
    await this.scheduler.runFor(1_500);
  }

  async end(): Promise<void> {
    await this.settle();
    this.cluster.stopAll();
  }
}

/** Holds back the next commit step of the partition until the returned function is called. */
function delayCommit(host: Host, partition: number): () => void {
  const { writer } = host.running!.node;
  const { execute } = writer;
  let commit = (): void => {};
  writer.execute = (to, work) => {
    if (to !== partition || work.kind !== 'step' || work.age === null) return execute.call(writer, to, work);
    writer.execute = execute;
    return new Promise<Outcome>((resolve) => (commit = () => resolve(execute.call(writer, to, work))));
  };
  return () => commit();
}

test('Rule rivals-take-turns: rivals take all seats with few attempts', () =>
  holdsUnlike('txn-rival-lost-to-older-change', async () => {
    const world = await RivalWorld.begun();
    const { cluster, scheduler } = world;
    const rivals = new RangeRivals({ cluster, scheduler, prng: new Prng(1) });
    await world.run(rivals.check()).catch((error: Error) => assert.fail(error.message));
    await world.end();
  }));

test('Rule rivals-take-turns: of rivals whose ranges only overlap, one prepares and the others fail', async () => {
  const world = await RivalWorld.begun();
  const txns = [];
  for (let i = 0; i < 12; i++)
    txns.push(await world.afterReading('job:1'.slice(0, 1 + (i % 5)), { put: { 'job:1': i } }));
  const outcomes = await world.run(Promise.all(txns.map((txn, i) => write(world.serviceOf(world.nodes[i % 3]!), txn))));
  const failures = outcomes.map(answered).filter(({ succeeded }) => !succeeded);
  assert.deepEqual([failures.map(({ failedCompare }) => failedCompare), world.attempts], [Array(11).fill(0), 1]);
  await world.end();
});

test('rivals that have lost while they waited fail together', async (t) => {
  const world = await RivalWorld.begun();
  const { writer } = world.cluster.leaderOf(RIVALS)!.running!.node;
  const execute = writer.execute.bind(writer);
  let [running, mostRunning] = [0, 0];
  t.mock.method(writer, 'execute', (...given: Parameters<typeof execute>) => {
    if (given[0] !== RIVALS) return execute(...given);
    mostRunning = Math.max(mostRunning, ++running);
    return execute(...given).finally(() => running--);
  });
  const txn = await world.afterReading('k', { put: { k1: 1 } });
  await world.run(Promise.all(Array.from({ length: 12 }, () => write(world.service, txn))));
  assert.ok(mostRunning >= 11, `${mostRunning} at once`);
  await world.end();
});

test('rivals that have lost to a plain put need one attempt together', async () => {
  const world = await RivalWorld.begun();
  const txn = await world.afterReading('k', { put: { k1: 1 } });
  await world.run(world.put(world.nodes[0]!, 'k2', 'x'));
  for (let i = 0; i < 3; i++) assert.equal((await world.commit(txn)).succeeded, false);
  assert.equal(world.attempts, 1);
  await world.end();
});

test('a rival that has lost runs its failure branch', async () => {
  const world = await RivalWorld.begun();
  const key = world.keysOf(OTHER, 1)[0]!;
  const txn = await world.afterReading('k', { put: { [key]: 7 }, otherwise: [key] });
  await world.commit(txn);
  const { succeeded, results } = await world.commit(txn);
  assert.deepEqual([succeeded, Buffer.from(answered(results![0]!).found!.value).toString()], [false, '7']);
  await world.end();
});

test('a rival that has lost names an earlier comparison of a key that is false too', async () => {
  const world = await RivalWorld.begun();
  const key = world.keysOf(OTHER, 1)[0]!;
  const booking = await world.afterReading('k', { put: { [key]: 1 } });
  const txn = { ...booking, compares: [...txnOf({ if: { [key]: 0 } }).compares, ...booking.compares] };
  await world.commit(txn);
  assert.equal((await world.commit(txn)).failedCompare, 0);
  await world.end();
});

test('a commit that has changed nothing makes no rival fail', async () => {
  const world = await RivalWorld.begun();
  const txn = await world.afterReading('k', { get: ['k1'], delete: ['k2'] });
  assert.deepEqual([(await world.commit(txn)).succeeded, (await world.commit(txn)).succeeded], [true, true]);
  await world.end();
});

test('Rule decided-once: a retry that seems to have lost finds its record in the partition of its key', () =>
  holdsUnlike('txn-rival-ignores-record', async () => {
    const world = await RivalWorld.begun();
    const [key, next] = world.keysOf(OTHER, 2) as [string, string];
    const txn = withRetry(await world.afterReading('k', { put: { [key]: 1 } }), 'booking');
    const { revision } = await world.run(world.coordinateAt(OTHER, txn));
    await world.commit(await world.afterReading('k', { put: { [next]: 1 } }));
    const repeated = await world.commit(txn);
    await world.end();
    assert.deepEqual([repeated.succeeded, repeated.revision], [true, revision]);
  }));

test("Rule decided-once: a retry at a hot key that seems to have lost finds its record in the rivals' partition", async () => {
  const world = await RivalWorld.begun();
  const [key, next] = world.keysOf(OTHER, 2) as [string, string];
  const txn = withRetry(await world.afterReading('k', { put: { [key]: 1 } }), 'booking');
  const { revision } = await world.commit(txn);
  await world.run(world.coordinateAt(OTHER, await world.afterReading('k', { put: { [next]: 1 } })));
  const repeated = await world.run(world.coordinateAt(OTHER, txn));
  await world.end();
  assert.equal(repeated.revision, revision);
});

/** One attempt of the request has prepared, when a second attempt is ready to commit in the rivals' partition. */
async function commitBesideTwin(
  name: (txn: Txn) => Txn,
  between?: (world: RivalWorld) => Promise<void>,
): Promise<void> {
  const world = await RivalWorld.begun();
  const txn = name(await world.afterReading('k', { delete: world.keysOf(OTHER, 1) }));
  const commitFirst = delayCommit(world.cluster.leaderOf(OTHER)!, OTHER);
  const first = world.coordinateAt(OTHER, txn);
  await world.scheduler.runFor(50);
  await between?.(world);
  const second = write(world.service, txn);
  await world.scheduler.runFor(200);
  commitFirst();
  const [a, b] = await world.run(Promise.all([first, second]));
  await world.end();
  assert.equal(answered(b).revision, a.revision);
}

const byKey = (txn: Txn): Txn => withRetry(txn, 'cancellation');
const inSlot =
  (slot: number) =>
  (txn: Txn): Txn => ({
    ...txn,
    retry: { by: 'session', client: 'c'.repeat(16), slot, sequence: 1, isRepeated: true },
  });

test('Rule decided-once: a retry does not commit beside an attempt that has another primary partition', async () => {
  for (const name of [byKey, inSlot(0)]) await holdsUnlike('txn-commit-beside-twin', () => commitBesideTwin(name));
});

test('Rule decided-once: a retry does not commit beside an attempt that has prepared at an earlier leader', () =>
  holdsUnlike('txn-inherited-intent-is-no-twin', () => commitBesideTwin(byKey, (world) => world.killLeader(RIVALS))));

test('Rule decided-once: copies of a request that writes into a range take place once while its key turns busy', async () => {
  const world = await RivalWorld.begun();
  const { cluster, scheduler } = world;
  const clients = new HotKeys({
    cluster,
    scheduler,
    prng: new Prng(1),
    reached: cluster.reached,
    comparesRanges: true,
  });
  for (let burst = 0; burst < 6; burst++) await world.run(clients.burst(burst < 3));
  await clients.check();
  await world.end();
});

/** Eight transactions with separate ranges begin together. Each also writes the shared keys. */
async function checkOutCarts(world: RivalWorld, shared: readonly string[]): Promise<void> {
  const txns = [];
  for (let i = 0; i < 8; i++) {
    const put = Object.fromEntries([`cart-${i}:1`, ...shared].map((key) => [key, 1]));
    txns.push(await world.afterReading(`cart-${i}:`, { put }));
  }
  await world.run(Promise.all(txns.map((txn) => write(world.service, txn))));
}

test("Rule only-rivals-wait: the rivals' partition passes transactions on only to a single shared key, and not beside rivals", async (t) => {
  const [total, revenue] = [OTHER, (OTHER + 1) % PARTITIONS].map((each) => keyIn(each, PARTITIONS, 'sum:'));
  const hasPassedOn = async (shared: readonly string[], rivalCount: number): Promise<boolean> => {
    const world = await RivalWorld.begun();
    const { queue } = world.cluster.leaderOf(RIVALS)!.running!.node.transactions.coordinator;
    const { mock } = t.mock.method(queue, 'reserve');
    const rival = await world.afterReading('k', { put: { [world.keysOf(OTHER, 1)[0]!]: 1 } });
    await world.run(Promise.all(Array.from({ length: rivalCount }, () => write(world.service, rival))));
    await checkOutCarts(world, shared);
    await world.end();
    return mock.callCount() > 0;
  };
  assert.equal(await hasPassedOn([total!], 0), true);
  assert.equal(await hasPassedOn([total!, revenue!], 0), false);
  assert.equal(await hasPassedOn([total!], 2), false);
});

test('Rule only-rivals-wait: the writer of a range commits beside the attempt of another request that reads it', async () => {
  for (const nameReader of [byKey, inSlot(1), (txn: Txn) => txn]) {
    const world = await RivalWorld.begun();
    const reader = nameReader(await world.afterReading('k', { put: { [keyIn(OTHER, PARTITIONS, 'order:')]: 1 } }));
    const writer = inSlot(0)(await world.afterReading('k', { put: { [world.keysOf(OTHER, 1)[0]!]: 1 } }));
    const commitReader = delayCommit(world.cluster.leaderOf(OTHER)!, OTHER);
    const reading = write(world.service, reader);
    await world.scheduler.runFor(50);
    assert.equal((await world.commit(writer)).succeeded, true);
    commitReader();
    assert.equal(answered(await world.run(reading)).succeeded, false);
    await world.end();
  }
});

test('Rule compared-ranges-stay: a range waits for an intent whose failure branch writes into it, but not for a read', async () => {
  const world = await RivalWorld.begun();
  const [primary, read, written] = [0, 1, 2].map((i) => keyIn((OTHER + i) % PARTITIONS, PARTITIONS, `key-${i}:`)) as [
    string,
    string,
    string,
  ];
  const reader = await world.afterReading(read, { put: { order: 1 } });
  const loser = await world.afterReading(written, { put: { order: 1 } });
  const commit = delayCommit(world.cluster.leaderOf(OTHER)!, OTHER);
  const { success: failure } = txnOf({ put: { [written]: 1 } });
  const holding = write(world.service, { ...txnOf({ if: { [primary]: 1, [read]: 0 } }), failure });
  await world.scheduler.runFor(50);
  assert.equal((await world.commit(reader)).succeeded, true);
  const losing = write(world.service, loser);
  await world.scheduler.runFor(200);
  commit();
  answered(await world.run(holding));
  assert.equal(answered(await world.run(losing)).succeeded, false);
  await world.end();
});

test('the lock of a range delays no scan and no watch of a partition in which nothing is written', async () => {
  const world = await RivalWorld.begun();
  const primary = world.cluster.leaderOf(OTHER)!;
  const reader = world.nodes.find((host) => host !== primary)!;
  const txn = await world.afterReading('rule:', { put: { [world.keysOf(OTHER, 1)[0]!]: 1 } });
  const commit = delayCommit(primary, OTHER);
  const committing = write(world.service, txn);
  await world.scheduler.runFor(50);
  const { transactions, host } = reader.running!.node;
  assert.equal(transactions.records.intentCount, PARTITIONS - 1);
  assert.deepEqual(transactions.primariesOf(host.groups, host.now()), []);
  const watch = await world.run(StagedWatch.open(reader, { ranges: [prefixRange('{t}:')] }));
  await world.run(world.put(reader, '{t}:1', 'x'));
  await world.until('the watch has the put', () => watch.events.length === 1, 500);
  watch.close();
  commit();
  assert.equal(answered(await world.run(committing)).succeeded, true);
  await world.end();
});
