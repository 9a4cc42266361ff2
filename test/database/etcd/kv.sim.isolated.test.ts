import assert from 'node:assert/strict';
import { afterEach, mock, test } from 'node:test';
import { plantMutations } from '../../../src/base/mutations.ts';
import { bytes, EVERYTHING, keysIn, KvWorld, message, text } from './kv-world.ts';

afterEach(() => {
  mock.restoreAll();
  plantMutations([]);
});

const numbered = (i: number) => `k${String(i).padStart(4, '0')}`;

test('every node serves reads and writes, also a node without a replica', () =>
  KvWorld.play(4, async (world) => {
    await assert.rejects(world.set('a'), /cairn etcd enable/);
    await assert.rejects(world.range(EVERYTHING), /cairn etcd enable/);
    await world.enable();
    const created = await world.set('a');
    const hosts = world.cluster.hosts.filter(({ running }) => running !== null);
    assert.ok(hosts.some(({ running }) => !running!.node.etcd.keyspace.group.isPresent));
    for (const [i, host] of hosts.entries()) {
      world.via = host;
      const revision = await world.set('a', host.name);
      const { createRevision, modRevision, version, value } = await world.one('a');
      assert.deepEqual([createRevision, modRevision, version, text(value)], [created, revision, i + 2, host.name]);
      assert.equal((await world.range({ ...EVERYTHING, revision: created })).kvs[0]!.version, 1);
      assert.equal((await world.range({ ...EVERYTHING, countOnly: true })).count, 1);
    }
  }));

test('a paged list reads each key a bounded number of times, and each page has the right count', () =>
  KvWorld.play(1, async (world) => {
    await world.enable();
    let revision = 0;
    for (let i = 0; i < 300; i++) revision = await world.set(numbered(i));
    const { engine } = world.node;
    const scan = engine.scan.bind(engine);
    let steps = 0;
    mock.method(engine, 'scan', (range: Parameters<typeof scan>[0]) => {
      const cursor = scan(range);
      const next = cursor.next.bind(cursor);
      return Object.assign(cursor, { next: () => ++steps > 0 && next() });
    });
    const page = (first: number) => world.range({ ...EVERYTHING, key: bytes(numbered(first)), limit: 10, revision });
    // Other nodes serve every second page, and the keys change meanwhile.
    for (let first = 0; first < 300; first += 20) {
      const found = await page(first);
      assert.deepEqual([keysIn(found)[0], found.count, found.more], [numbered(first), 300 - first, true]);
      await world.set(`z${first}`);
    }
    assert.ok(steps > 300 && steps < 3 * 300, `${steps} steps`);
    assert.equal((await page(5)).count, 295);
  }));

test('an idle keyspace stays readable after its revision has left the history window', () =>
  KvWorld.play(
    1,
    async (world) => {
      await world.enable();
      const old = await world.set('a');
      const last = await world.set('a', '2');
      await world.cluster.sleep(300);
      await world.node.engine.compact();
      assert.ok(world.node.engine.history.floor > last);
      assert.equal((await world.one('a')).modRevision, last);
      assert.deepEqual(keysIn(await world.range(EVERYTHING)), ['a']);
      for (const span of [EVERYTHING, { key: bytes('a') }]) {
        await assert.rejects(world.range({ ...span, revision: old }), /required revision has been compacted/);
        const success = [{ requestPut: { key: bytes('b') } }, { requestRange: { ...span, revision: old } }];
        await assert.rejects(world.kv.txn(message('TxnRequest', { success })), /required revision has been compacted/);
      }
      assert.deepEqual(keysIn(await world.range(EVERYTHING)), ['a']);
    },
    0,
  ));

test('a Range inside a Txn reads its revision, even if that revision and later writes are not applied yet', () =>
  KvWorld.play(1, async (world) => {
    await world.enable();
    const applied = await world.set('a', 'applied');
    const writes = [world.set('a', 'unapplied')];
    const unapplied = world.node.etcd.keyspace.group.raft.lastRevision;
    writes.push(world.set('a', 'later'));
    const reads = [applied, unapplied, 0].map((revision) => ({ requestRange: { key: bytes('a'), revision } }));
    const success = [{ requestPut: { key: bytes('a'), value: bytes('own') } }, ...reads];
    const { responses } = await world.kv.txn(message('TxnRequest', { success }));
    const values = responses.slice(1).map(({ responseRange }) => text(responseRange!.kvs[0]!.value));
    assert.deepEqual(values, ['applied', 'unapplied', 'own']);
    await Promise.all(writes);
  }));

function deleteBesideWriters(): Promise<void> {
  return KvWorld.play(1, async (world) => {
    await world.enable();
    for (const key of ['kept', 'removed']) await world.set(key);
    const { engine } = world.node;
    const scan = engine.scan.bind(engine);
    let unapplied: Promise<number> | undefined;
    // The scan waits for a block after its last key. Meanwhile the keys behind its cursor change.
    const scans = mock.method(engine, 'scan', (range: Parameters<typeof scan>[0]) => {
      const cursor = scan(range);
      const next = cursor.next.bind(cursor);
      let moves = 0;
      return Object.assign(cursor, {
        next: () => ++moves !== 2 && next(),
        async load() {
          await world.set('applied');
          await world.kv.deleteRange(message('DeleteRangeRequest', { key: bytes('removed') }));
          unapplied = world.set('pending');
        },
      });
    });
    const { header, prevKvs } = await world.kv.deleteRange(
      message('DeleteRangeRequest', { ...EVERYTHING, prevKv: true }),
    );
    assert.equal(scans.mock.callCount(), 1);
    scans.mock.restore();
    assert.ok((await unapplied!) < header.revision);
    assert.deepEqual(
      prevKvs.map(({ key }) => text(key)),
      ['applied', 'kept', 'pending'],
    );
    assert.equal((await world.range(EVERYTHING)).count, 0);
    assert.ok(world.node.etcd.keyspace.group.trackedReads.isEmpty);
  });
}

test('a range deletion scans once, and sees all writes before its entry (rule fetched-ranges-are-current)', async () => {
  await deleteBesideWriters();
  plantMutations(['store-range-misses-applied']);
  await assert.rejects(deleteBesideWriters(), assert.AssertionError);
});

test('a burst of writes that exceeds the log waits for room, and each write takes effect once', () =>
  KvWorld.play(1, async (world) => {
    await world.enable();
    const refusals = mock.method(world.node.host.proposing, 'logRefusal');
    await Promise.all(Array.from({ length: 50 }, () => world.set('a', 'x'.repeat(2000))));
    assert.ok(refusals.mock.callCount() > 0);
    assert.equal((await world.one('a')).version, 50);
  }));
