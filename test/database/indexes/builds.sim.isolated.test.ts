import assert from 'node:assert/strict';
import { afterEach, mock, test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { IndexPage } from '../../../src/database/indexes/index-page.ts';
import { BuildStep, RemovalStep } from '../../../src/database/indexes/index-steps.ts';
import { MAX_BUILD_PARSED_BYTES } from '../../../src/database/writes/index-changes.ts';
import type { Evaluation } from '../../../src/database/writes/step.ts';
import { StoredRows } from '../../../src/database/writes/stored-rows.ts';
import { deletionOf } from '../../../sim/writing.ts';
import { hold, IndexWorld, PARTITIONS, reset } from './index-world.ts';
import { progressRowCount } from './stored-rows.ts';

afterEach(reset);

/** These take three steps. */
const KEYS = 300;

function stepCount(world: IndexWorld): number {
  return world.cluster.hosts.reduce((sum, { running }) => sum + (running?.node.indexes.stats.stepsAppended ?? 0), 0);
}

/** Lets the builds go on until partition 0 has some rows, but not all. Returns what releases them. */
async function halfBuilt(world: IndexWorld, name: string): Promise<() => void> {
  const before = stepCount(world);
  const release = hold(BuildStep, () => stepCount(world) >= before + 2);
  await world.create(name, 'n');
  await world.scheduler.runFor(200);
  const { length } = await world.rows();
  assert.ok(length > 0 && length < KEYS, `${length} rows`);
  return release;
}

/** Creates the index `n`. Its build has read the first pages, and goes on when the returned function is called. */
async function withPagesRead(world: IndexWorld): Promise<() => void> {
  const read = IndexPage.read.bind(IndexPage);
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  let pageCount = 0;
  mock.method(IndexPage, 'read', async (...given: Parameters<typeof read>) => {
    const page = await read(...given);
    pageCount++;
    return released.then(() => page);
  });
  await world.create('n', 'n');
  await world.until('each partition has a page', () => pageCount === PARTITIONS);
  return release;
}

async function progressRows(world: IndexWorld): Promise<number[]> {
  return world.run(Promise.all(world.replicas().map(progressRowCount)));
}

test('Rule rows-with-their-value: a build leaves no key without its rows, whatever clients write meanwhile', async () => {
  const world = await IndexWorld.started(1);
  const keys = (await world.fill(KEYS)).sort();
  await world.store('j', { n: 1 });
  await world.store('l', { n: 1 });
  const release = await halfBuilt(world, 'n');
  for (const [same, changed, deleted, raw] of [keys.slice(0, 4), keys.slice(-4)]) {
    await world.store(same!, { n: world.keysOf(0, KEYS).indexOf(same!), more: true });
    await world.store(changed!, { n: 'changed' }, { ttlSeconds: 600 });
    await world.written(deletionOf(PARTITIONS, deleted!));
    await world.store(raw!, { n: 1 }, { contentType: 'text/plain' });
  }
  await world.store('k', { n: 'before all' });
  assert.equal(world.node.indexes.stats.building, 1);
  release();
  await world.ready('n');
  assert.equal((await world.rows()).length, KEYS - 4 + 1);
  await world.check();
  world.cluster.stopAll();
});

test('Rule rows-with-their-value: a step redoes the keys that have changed since a worker read them', async () => {
  const world = await IndexWorld.started(6);
  const keys = (await world.fill(KEYS)).sort();
  await world.store(keys[4]!, { n: 'expires' }, { ttlSeconds: 2 });
  const release = await withPagesRead(world);
  await world.store(keys[0]!, { n: 'changed' });
  await world.store(keys[1]!, { n: world.keysOf(0, KEYS).indexOf(keys[1]!) }, { ttlSeconds: 600 });
  await world.written(deletionOf(PARTITIONS, keys[2]!));
  await world.store(keys[3]!, { n: 1 }, { contentType: 'text/plain' });
  await world.scheduler.runFor(3000);
  release();
  await world.ready('n');
  assert.equal((await world.rows()).length, KEYS - 3);
  await world.check();
  world.cluster.stopAll();
});

test('a step parses a bounded number of bytes, although all its values have changed and grown', async () => {
  const world = await IndexWorld.started(7);
  const keys = await world.fill(100);
  const release = await withPagesRead(world);
  const text = 'x'.repeat(10_000);
  for (const key of keys) await world.store(key, { text, n: 1 });
  const reads = mock.method(StoredRows.prototype, 'read');
  const { evaluate } = BuildStep.prototype;
  let mostReads = 0;
  mock.method(BuildStep.prototype, 'evaluate', function (this: BuildStep, evaluation: Evaluation) {
    const before = reads.mock.callCount();
    const outcome = evaluate.call(this, evaluation);
    mostReads = Math.max(mostReads, reads.mock.callCount() - before);
    return outcome;
  });
  release();
  await world.ready('n');
  assert.equal(mostReads, Math.ceil(MAX_BUILD_PARSED_BYTES / text.length));
  await world.check();
  world.cluster.stopAll();
});

test('a morsel whose index rows exceed one page goes on in the next page', async () => {
  const world = await IndexWorld.started(7);
  await world.fill(KEYS, (n) => ({ n: Array.from({ length: 80 }, (_, i) => n + i) }));
  const { mock: reads } = mock.method(IndexPage, 'read');
  await world.build('n', 'n[]');
  assert.ok(reads.callCount() > PARTITIONS);
  assert.equal((await world.rows()).length, 80 * KEYS);
  await world.check();
  world.cluster.stopAll();
});

test('the steps of one partition do not wait for each other to commit, and the index is ready only after the last', async () => {
  const world = await IndexWorld.started(2, 3);
  await world.fill(KEYS);
  const release = hold(BuildStep);
  await world.create('n', 'n');
  const { host } = world.cluster.leaderOf(0)!.running!.node;
  const group = host.groups[0]!;
  host.fenceCommits(group, group.raft.latestTimestamp);
  release();
  await world.until('all three steps are in the log', () => group.pendingCount === 3);
  assert.ok((await world.readyCount('n')) < PARTITIONS);
  host.fenceCommits(group, Infinity);
  await world.ready('n');
  await world.settle();
  await world.check();
  world.cluster.stopAll();
});

test('a later leader goes on where the build was', async () => {
  const world = await IndexWorld.started(2, 3);
  await world.fill(KEYS);
  const release = await halfBuilt(world, 'n');
  const missing = KEYS - (await world.rows()).length;
  world.cluster.kill(world.cluster.leaderOf(0)!, 'power-loss');
  release();
  await world.ready('n');
  await world.settle();
  await world.check();
  // The leadership may have moved once more since the build has ended.
  const stats = world.cluster.hosts.flatMap(({ running }) => running?.node.indexes.stats ?? []);
  const builders = stats.filter(({ rowsWritten }) => rowsWritten > 0);
  assert.deepEqual(
    builders.map(({ buildsResumed, rowsWritten }) => ({ buildsResumed, rowsWritten })),
    [{ buildsResumed: 1, rowsWritten: missing }],
  );
  world.cluster.stopAll();
});

test('a build goes on after a restart, over large values on disk and through a time without space', async () => {
  const world = await IndexWorld.started(3);
  await world.fill(60, (n) => ({ text: 'x'.repeat(10_000), n }));
  const release = hold(BuildStep);
  await world.create('n', 'n');
  await world.moveToDisk();
  const full = mock.method(world.node.host.proposing, 'refusal', () => new CairnError('disk_full', 'no space'));
  release();
  await world.scheduler.runFor(10_000);
  assert.equal(await world.readyCount('n'), 0);
  full.mock.restore();
  await world.ready('n');
  assert.equal((await world.rows()).length, 60);
  await world.check();
  world.cluster.stopAll();
});

test('Rule rows-with-their-value: a removal leaves no row, also during the build', async () => {
  const world = await IndexWorld.started(4);
  const keys = await world.fill(KEYS);
  const release = await halfBuilt(world, 'n');
  for (const key of keys.sort().slice(-20)) await world.store(key, { n: 'ahead of the build' });
  await world.run(world.node.indexes.remove('n'));
  release();
  await world.settle();
  assert.deepEqual(await world.rows(), []);
  assert.deepEqual(await progressRows(world), [0, 0]);
  world.cluster.stopAll();
});

test('ready indexes are removed although their first steps have to wait for other work', async () => {
  const world = await IndexWorld.started(10);
  await world.fill(3);
  for (const name of ['a', 'b']) await world.build(name, name);
  const release = hold(RemovalStep);
  for (const name of ['a', 'b']) await world.run(world.node.indexes.remove(name));
  await world.build('n', 'n');
  release();
  await world.settle();
  await world.check();
  assert.deepEqual(await progressRows(world), [1, 1]);
  world.cluster.stopAll();
});

test('a finished build tracks no writes, although its partition has other work left', async () => {
  const world = await IndexWorld.started(11);
  await world.fill(3);
  await world.build('a', 'a');
  const release = hold(RemovalStep);
  await world.run(world.node.indexes.remove('a'));
  const trackedAtRemoval: number[] = [];
  const { host } = world.node;
  const evaluate = Reflect.get(RemovalStep.prototype, 'evaluate');
  mock.method(RemovalStep.prototype, 'evaluate', function (this: RemovalStep, ...given: Parameters<typeof evaluate>) {
    trackedAtRemoval.push(given[0].group.trackedReads.ranges.size);
    return evaluate.apply(this, given);
  });
  const releaseBuild = hold(BuildStep);
  await world.create('n', 'n');
  await world.scheduler.runFor(200);
  release();
  releaseBuild();
  await world.settle();
  assert.deepEqual(
    trackedAtRemoval,
    host.groups.map(() => 0),
  );
  world.cluster.stopAll();
});

test('a removal finds the rows of an index whose build never began', async () => {
  const world = await IndexWorld.started(5);
  const release = hold(BuildStep);
  await world.create('n', 'n');
  await world.fill(3);
  assert.equal((await world.rows()).length, 3);
  const remove = hold(RemovalStep);
  await world.run(world.node.indexes.remove('n'));
  await world.moveToDisk();
  release();
  remove();
  await world.settle();
  assert.deepEqual(await world.rows(), []);
  world.cluster.stopAll();
});

test('an index of the same name is built while the earlier one is being removed', async () => {
  const world = await IndexWorld.started(6);
  await world.fill(KEYS);
  const first = await world.build('n', 'n');
  const before = stepCount(world);
  const release = hold(RemovalStep, () => stepCount(world) >= before + 2);
  await world.run(world.node.indexes.remove('n'));
  await world.scheduler.runFor(200);
  assert.ok((await world.build('n', 'n')) > first);
  assert.ok((await world.rows()).length > KEYS);
  release();
  await world.settle();
  await world.check();
  assert.deepEqual(await progressRows(world), [1, 1]);
  world.cluster.stopAll();
});

test('a node that gets its replicas by snapshots has their rows, and has the index ready', async () => {
  const world = await IndexWorld.started(7, 3);
  await world.fill(50);
  const id = await world.build('n', 'n');
  const leaving = world.cluster.hosts[2]!;
  const joiner = world.cluster.add('n4');
  await world.run(world.cluster.start(joiner));
  await world.run(world.leave(leaving));
  await world.until('the new node has both partitions', () =>
    world.groupsOf(joiner).every((each) => each.isCurrent && each.appliedIndex > 0),
  );
  await world.settle();
  const { engine, indexes, host } = joiner.running!.node;
  await world.run(engine.compact());
  await world.check();
  for (const group of host.groups)
    assert.ok(await world.run(Promise.resolve(indexes.isWhole([group], id, host.now()))));
  world.cluster.stopAll();
});

test('Rule only-whole-indexes: an index is whole from the revision of its last step on', async () => {
  const world = await IndexWorld.started(8);
  await world.fill(KEYS);
  const release = await halfBuilt(world, 'n');
  const { id } = world.node.indexes.known[0]!;
  const isWhole = (at: number): Promise<boolean> =>
    world.run(Promise.resolve(world.node.indexes.isWhole([world.node.host.groups[0]!], id, at)));
  assert.equal(await isWhole(world.node.host.now()), false);
  release();
  await world.ready('n');
  const readyAt = world.node.host.groups[0]!.appliedRevision;
  assert.deepEqual([await isWhole(readyAt - 1), await isWhole(readyAt)], [false, true]);
  await world.check(readyAt);
  await world.moveToDisk();
  assert.deepEqual([await isWhole(readyAt - 1), await isWhole(readyAt)], [false, true]);
  world.cluster.stopAll();
});

test('Rule only-whole-indexes: a node that has not heard of a removal sees that its replica has', async () => {
  const world = await IndexWorld.started(9, 3);
  const id = await world.build('n', 'n');
  await world.settle();
  const behind = world.cluster.hosts.find(
    (host) => host !== world.cluster.leaderOf(0) && host !== world.cluster.hosts[0],
  )!;
  const { indexes, host, schemas } = behind.running!.node;
  assert.equal(indexes.isWhole([host.groups[0]!], id, host.now()), true);
  mock.method(schemas.known, 'changed', () => undefined);
  hold(RemovalStep);
  await world.run(world.node.indexes.remove('n'));
  await world.scheduler.runFor(300);
  assert.equal(indexes.known.length, 1);
  assert.equal(indexes.isWhole([host.groups[0]!], id, host.now()), false);
  world.cluster.stopAll();
});
