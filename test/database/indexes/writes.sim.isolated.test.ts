import assert from 'node:assert/strict';
import { afterEach, mock, test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import type { Command, Patch, TxnOperation } from '../../../src/database/commands/command.ts';
import { IndexRows } from '../../../src/database/commands/index-rows.ts';
import { PathReader } from '../../../src/encoding/json/filter/path-reader.ts';
import { BLOCKED } from '../../../src/storage/engine/engine.ts';
import { spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { batch, deletionOf, keyed, named, put, putOf, putOperation, write } from '../../../sim/writing.ts';
import { IndexWorld, keyOf, PARTITIONS, reset } from './index-world.ts';

afterEach(reset);

function patchOf(key: string, patch: unknown, ttlSeconds: number | null = null): Patch & { condition: null } {
  const expiry = ttlSeconds === null ? null : { ttlSeconds, expiresAtMs: 0 };
  const text = Buffer.from(JSON.stringify(patch));
  return { kind: 'patch', format: 'merge', key: keyOf(key), patch: text, expiry, condition: null };
}

function txnOf(...success: TxnOperation[]): Command {
  return { kind: 'txn', compares: [], success, failure: [] };
}

const putting = (key: string, value: unknown) => putOperation(PARTITIONS, key, JSON.stringify(value));

/** Each of these finds the keys as the one before has left them. */
function everyKindOfWrite([a, b, c]: readonly [string, string, string], upTo: () => number): (() => Command)[] {
  return [
    () => putting(a, { n: 1, tags: ['x', 'y'] }),
    () => putting(a, { n: 2, tags: ['y', 'z'] }),
    () => patchOf(a, { n: 3 }),
    () => patchOf(a, {}, 500),
    () => patchOf(a, {}, 0),
    () => putOf(PARTITIONS, a, 'raw', { contentType: 'text/plain' }),
    () => putting(a, { n: [1, 2] }),
    () => ({ kind: 'batch', operations: [putting(a, { n: 4 }), putting(b, { tags: 'x' }), putting(c, 7)] }),
    () => ({ kind: 'batch', operations: [deletionOf(PARTITIONS, c), putting(b, { n: 5 })] }),
    () => txnOf({ kind: 'increment', key: keyOf(b), path: '/n', by: 1 }, putting(c, { n: 1 }), putting(c, { n: 2 })),
    () => txnOf(deletionOf(PARTITIONS, c), patchOf(b, {}, 500)),
    () => deletionOf(PARTITIONS, b),
    () => ({ kind: 'deleteUnchanged', keys: [keyOf(a)], upTo: upTo() }),
  ];
}

async function writeEveryKind(isOnDisk: boolean): Promise<void> {
  const world = await IndexWorld.started(1);
  await world.build('n', 'n');
  await world.build('tags', 'tags[]', 'n');
  const revisions: number[] = [];
  for (const command of everyKindOfWrite(world.keysOf(0, 3) as [string, string, string], () => revisions.at(-1)!)) {
    if (isOnDisk) await world.moveToDisk();
    revisions.push(await world.written(command()));
  }
  for (const revision of revisions) {
    await world.check(revision - 1);
    await world.check(revision);
  }
  assert.equal((await world.rows(revisions[0])).length, 3);
  assert.deepEqual(await world.rows(), []);
  world.cluster.stopAll();
}

test('Rule rows-with-their-value: every kind of write changes the index rows at its own revision', () =>
  writeEveryKind(false));

test('every kind of write finds the old rows of a value that is on disk', () => writeEveryKind(true));

test('a write walks each value once for all indexes, and not at all for a patch that reaches no field', async (t) => {
  const world = await IndexWorld.started(1);
  await world.build('n', 'n');
  await world.build('sku', 'items.sku[]', 'm');
  await world.build('root', '0.n[]');
  const order = { n: 1, m: 1, items: [{ sku: 'a' }], note: 1 };
  const cases: [value: unknown, format: Patch['format'], patch: unknown, walks: number, ttlSeconds?: number][] = [
    [order, 'merge', { note: null, other: 1 }, 0],
    [order, 'update', { $inc: { note: 1 } }, 0],
    [order, 'json', [{ op: 'copy', from: '/n', path: '/note' }], 0],
    [order, 'merge', { note: 2 }, 2, 500],
    [order, 'merge', { n: 2, m: null }, 2],
    [order, 'merge', 7, 2],
    [order, 'update', { $set: { 'items.1.count': 1 } }, 2],
    [order, 'update', { $unset: { '/m': 1 } }, 2],
    [order, 'json', [{ op: 'move', from: '/n', path: '/note' }], 2],
    [order, 'json', [{ op: 'replace', path: '', value: { n: 5 } }], 2],
    [[{ n: 1 }, { n: 2 }], 'json', [{ op: 'add', path: '/-', value: { items: { sku: 'b' } } }], 2],
    [[{ n: 1 }], 'merge', { note: 1 }, 2],
  ];
  const { mock: reads } = t.mock.method(PathReader.prototype, 'read');
  for (const [value, format, patch, walks, ttlSeconds] of cases) {
    await world.store('k', value);
    reads.resetCalls();
    await world.written({ ...patchOf('k', patch, ttlSeconds), format });
    assert.equal(reads.callCount(), walks, JSON.stringify(patch));
    await world.check();
  }
  world.cluster.stopAll();
});

test('a write with a name is executed and recorded once, although its old value has to be read first', async () => {
  const world = await IndexWorld.started(10);
  await world.build('n', 'n');
  await world.store('k', { n: 0 });
  const session = { client: Buffer.alloc(16, 1), slot: 0, sequence: 1 };
  const senders = [
    (repeated: boolean) => named(world.node.service, { ...session, repeated }),
    () => keyed(world.node.service, 'once'),
  ];
  for (const [i, sender] of senders.entries()) {
    await world.moveToDisk();
    const first = await world.run(put(sender(false), 'k', `{"n":${i + 1}}`));
    assert.equal(first.code, 'ok');
    assert.deepEqual(await world.run(put(sender(true), 'k', `{"n":${i + 1}}`)), first);
    assert.equal(world.node.indexes.stats.rowsWritten, 2);
    await world.check();
  }
  world.cluster.stopAll();
});

test('a write adds only the rows that differ, and one outside of all indexes reads nothing', async () => {
  const world = await IndexWorld.started(2);
  await world.build('tags', 'tags[]');
  const { indexes, engine } = world.node;
  const rowsOf = async (key: string, value: unknown): Promise<number> => {
    const before = indexes.stats.rowsWritten;
    await world.store(key, value);
    return indexes.stats.rowsWritten - before;
  };
  assert.equal(await rowsOf('k', { tags: [1, 2, 3] }), 3);
  assert.equal(await rowsOf('k', { tags: [3, 2, 1.0, 1], other: true }), 0);
  assert.equal(await rowsOf('k', { tags: [2, 3, 4] }), 2);
  const lookups = [mock.method(engine, 'lookup'), mock.method(engine, 'lookupRecent')];
  assert.equal(await rowsOf('j', { tags: [1] }), 0);
  for (const lookup of lookups) assert.equal(lookup.mock.callCount(), 0);
  world.cluster.stopAll();
});

test('writes of one turn see each other, also in batches that would share an entry', async () => {
  const world = await IndexWorld.started(3);
  await world.build('n', 'n');
  const { service } = world.node;
  const keys = world.keysOf(0, 20);
  const puts = [1, 2, 3].map((n) => put(service, keys[0]!, `{"n":${n}}`));
  const batches = [4, 5].map((n) =>
    batch(
      service,
      keys.map((key) => putting(key, { n })),
      true,
    ),
  );
  await world.run(Promise.all([...puts, ...batches]));
  assert.equal((await world.rows()).length, keys.length);
  await world.check();
  world.cluster.stopAll();
});

test('rows expire with their value, and a put over an expired value writes them again', async () => {
  const world = await IndexWorld.started(4);
  await world.build('n', 'n');
  await world.store('k', { n: 1 }, { ttlSeconds: 1 });
  assert.equal((await world.rows()).length, 1);
  await world.scheduler.runFor(1500);
  assert.deepEqual(await world.rows(), []);
  await world.store('k', { n: 1 });
  assert.equal((await world.rows()).length, 1);
  await world.store('k', { n: 2 }, { expiresAtMs: 1 });
  assert.deepEqual(await world.rows(), [], 'a value that has expired already');
  world.cluster.stopAll();
});

test('keys that differ only behind their first 1,024 bytes have rows of their own', async () => {
  const world = await IndexWorld.started(5);
  const keys = ['a', 'b', 'c'].map((last) => 'k'.repeat(4095) + last);
  await world.store(keys[0]!, { n: 1 });
  await world.build('n', 'n');
  for (const key of keys.slice(1)) await world.store(key, { n: 1 });
  await world.written(deletionOf(PARTITIONS, keys[1]!));
  assert.deepEqual((await world.rows()).map((line) => line.split(' ')[0]!).sort(), [keys[0], keys[2]]);
  world.cluster.stopAll();
});

test('a put whose old value is on disk reads it again only if a newer one was written and flushed', async () => {
  const world = await IndexWorld.started(6);
  await world.build('n', 'n');
  const [key, other] = world.keysOf(0, 2) as [string, string];
  await world.store(key, { n: 1 });
  await world.moveToDisk();
  const { engine, service, host } = world.node;
  // As with a value that the cache does not keep: only what is in memtables is found at once.
  const space = spaceOf(host.groups[0]!.replicaId, USER_DATA);
  const [lookup, read] = [engine.lookup.bind(engine), engine.read.bind(engine)];
  mock.method(engine, 'lookupRecent', () => false);
  let isReading = false;
  let meanwhile = (): Promise<unknown> => put(service, other, '1', { contentType: 'text/plain' });
  mock.method(engine, 'lookup', (...given: Parameters<typeof lookup>) => {
    const code = lookup(...given);
    const isFlushed = engine.hit.revision < (engine.unflushedRevisions?.oldest ?? Infinity);
    return !isReading && given[0] === space && Buffer.from(key).equals(given[1]) && isFlushed ? BLOCKED : code;
  });
  const reads = mock.method(engine, 'read', async (...given: Parameters<typeof read>) => {
    isReading = true;
    const reading = read(...given);
    isReading = false;
    const [found, act] = [await reading, meanwhile];
    meanwhile = () => Promise.resolve();
    await act();
    return found;
  });
  await world.store(key, { n: 2 });
  assert.equal(reads.mock.callCount(), 1);
  await world.run(engine.flush());
  meanwhile = () => put(service, key, '{"n":3}').then(() => engine.flush());
  await world.store(key, { n: 4 });
  await world.check();
  world.cluster.stopAll();
});

test('a put finds its old value in the memtable that was flushed last, and never in an earlier one', async () => {
  const world = await IndexWorld.started(11);
  await world.build('n', 'n');
  const [a, b] = world.keysOf(0, 2) as [string, string];
  const { engine } = world.node;
  const lookup = mock.method(engine, 'lookup');
  const looksIntoTables = async (key: string, n: number): Promise<boolean> => {
    lookup.mock.resetCalls();
    await world.store(key, { n });
    return lookup.mock.calls.some((call) => Buffer.from(key).equals(call.arguments[1]));
  };
  for (const key of [a, b]) await world.store(key, { n: 0 });
  for (let n = 1; n <= 3; n++) {
    await world.run(engine.flush());
    assert.equal(await looksIntoTables(a, n), false);
  }
  assert.equal(await looksIntoTables(b, 1), true);
  await world.check();
  world.cluster.stopAll();
});

const MANY_TAGS = { tags: Array.from({ length: 100 }, (_, i) => i) };

test('a write of one hash tag whose index rows do not fit an entry is refused whole, and so is its repetition', async () => {
  const world = await IndexWorld.started(7);
  await world.build('tags', 'tags[]');
  const operations = world.keysOf(0, 10).map((key) => putting(`${key}{tag}`, MANY_TAGS));
  const target = keyed(world.node.service, 'once');
  for (let i = 0; i < 2; i++) assert.equal((await world.run(batch(target, operations)))[0]!.code, 'too_large');
  assert.equal(((await world.run(write(world.node.service, txnOf(...operations)))) as CairnError).code, 'too_large');
  assert.equal(world.node.indexes.stats.rowsWritten, 0);
  assert.deepEqual(await world.rows(), []);
  await world.check();
  world.cluster.stopAll();
});

test('a write may change 20,000 index rows in a partition, and no more', async () => {
  const world = await IndexWorld.started(8);
  await world.build('tags', 'tags[]');
  const { writer } = world.node;
  // The entries of the simulator are too small for this.
  Object.assign(writer.limits, { maxEntryBytes: 8 << 20 });
  const append = mock.method(world.node.host.proposing, 'append', () => new CairnError('disk_full', 'it was taken'));
  const outcomeOf = async (count: number): Promise<string> => {
    const operations = world.keysOf(0, count).map((key) => putting(key, MANY_TAGS));
    return ((await world.run(writer.execute(0, { kind: 'batch', operations }))) as CairnError).message;
  };
  assert.equal(await outcomeOf(200), 'it was taken');
  assert.match(await outcomeOf(201), /at most 20000 index rows in one partition/);
  assert.equal(append.mock.callCount(), 1);
  world.cluster.stopAll();
});

test('a write holds only the rows of values on disk that it deletes, and reads on only below the limit', async () => {
  const world = await IndexWorld.started(12);
  await world.build('tags', 'tags[]');
  const { writer, engine, host } = world.node;
  Object.assign(writer.limits, { maxEntryBytes: 8 << 20 });
  // The simulator's disk is too small for 100,000 index rows, so the engine only claims to have the values.
  const record = Buffer.from(`\0${JSON.stringify(MANY_TAGS)}`);
  const space = spaceOf(host.groups[0]!.replicaId, USER_DATA);
  const lookup = engine.lookup.bind(engine);
  mock.method(engine, 'lookup', (...given: Parameters<typeof lookup>) =>
    given[0] === space ? BLOCKED : lookup(...given),
  );
  const reads = mock.method(engine, 'read', () => Promise.resolve({ record, revision: 1 }));
  const copies = mock.method(IndexRows.prototype, 'copy');
  mock.method(host.proposing, 'append', () => new CairnError('disk_full', 'it was taken'));
  const keys = world.keysOf(0, 1000);
  const replaceBy = async (value: unknown) => {
    reads.mock.resetCalls();
    copies.mock.resetCalls();
    const operations = keys.map((key) => putting(key, value));
    const { message } = (await world.run(writer.execute(0, { kind: 'batch', operations }))) as CairnError;
    const heldRows = copies.mock.calls.reduce((sum, { result }) => sum + result!.count, 0);
    return { message, heldRows, readCount: reads.mock.callCount() };
  };
  const oneChanged = { tags: MANY_TAGS.tags.with(50, 1000) };
  assert.deepEqual(await replaceBy(oneChanged), { message: 'it was taken', heldRows: 1000, readCount: 1000 });
  const refused = await replaceBy({ tags: [] });
  assert.match(refused.message, /at most 20000 index rows in one partition/);
  assert.ok(refused.heldRows <= 20_000 + 32 * 100, `${refused.heldRows} rows`);
  assert.equal(refused.readCount, refused.heldRows / 100);
  world.cluster.stopAll();
});

test('a page of a range deletion is split until its index rows fit', async () => {
  const world = await IndexWorld.started(9);
  const names = await world.fill(20, () => MANY_TAGS);
  await world.build('tags', 'tags[]');
  const keys = names.sort().map(keyOf);
  const outcome = await world.write({ kind: 'deleteUnchanged', keys, upTo: world.node.host.now() });
  assert.equal(outcome instanceof CairnError ? outcome.message : outcome.deletedCount, 20);
  assert.deepEqual(await world.rows(), []);
  world.cluster.stopAll();
});

test('a build does not make the engine retain a flushed memtable', async () => {
  const world = await IndexWorld.started(1);
  await world.store('k', { n: 1 });
  const lookup = mock.method(world.node.engine, 'lookupRecent');
  await world.build('n', 'n');
  assert.equal(world.node.indexes.stats.rowsWritten, 1);
  assert.equal(lookup.mock.callCount(), 0);
  world.cluster.stopAll();
});
