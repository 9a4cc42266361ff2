import assert from 'node:assert/strict';
import { test } from 'node:test';
import { watchFailpoints } from '../../../src/base/failpoints.ts';
import { writeWithinBudget } from '../../../src/database/etcd/write-responses.ts';
import { COMPARE_RESULT, COMPARE_TARGET, SORT_ORDER } from '../../../src/encoding/codec/etcd-messages.ts';
import { decodeEtcd } from '../../../src/encoding/codec/etcd-protocol.ts';
import { bytes, EVERYTHING, keysIn, KvWorld, message, text } from './kv-world.ts';

const numbered = (i: number) => `k${String(i).padStart(4, '0')}`;
const FIRST_PAGE = { ...EVERYTHING, limit: 1 };

async function fill(world: KvWorld, count: number, value = '1'): Promise<void> {
  await world.enable();
  for (let i = 0; i < count; i++) await world.set(numbered(i), value);
}

/** Takes the overdraft, and all of the budget that large responses may use. Returns a function that releases both. */
function occupyMemory({ node: { memory } }: KvWorld): () => void {
  const shares = [memory.share('response'), memory.share('response')];
  for (const share of shares) assert.ok(share.tryGrow((7 / 8) * memory.maxBytes));
  return () => shares.forEach((share) => share.release());
}

test('a first page beside writes opens one cursor, also after the journal overflows (rule etcd-counts-are-exact)', (t) =>
  KvWorld.play(1, async (world) => {
    await fill(world, 10);
    const { revision } = (await world.range(FIRST_PAGE)).header;
    const check = async (count: number, at = 0) => {
      const scans = t.mock.method(world.node.engine, 'scan');
      assert.equal((await world.range({ ...FIRST_PAGE, revision: at })).count, count);
      assert.equal(scans.mock.callCount(), 1);
      scans.mock.restore();
    };
    for (const key of ['new', 'new', numbered(0)]) await world.set(key);
    await check(11);
    await world.kv.deleteRange(message('DeleteRangeRequest', { key: bytes('a'), rangeEnd: bytes(numbered(3)) }));
    await world.kv.deleteRange(message('DeleteRangeRequest', { key: bytes('absent') }));
    await world.put(world.via, '{etcd}native', '1');
    await check(9);
    await check(10, revision);
    t.after(() => watchFailpoints(null));
    watchFailpoints({ passed() {}, takes: (detour) => detour === 'etcd-journal-full' });
    for (const key of ['x', 'y']) await world.set(key);
    await check(11);
    assert.equal((await world.range({ ...FIRST_PAGE, revision })).count, 10);
  }));

test('the count includes a restored key, whose fields look like those of an update', () =>
  KvWorld.play(1, async (world) => {
    await fill(world, 5);
    assert.equal((await world.range(FIRST_PAGE)).count, 5);
    for (const key of ['restored', numbered(0)]) {
      const restore = { key: bytes(key), value: bytes('2'), createRevision: 3, version: 7 };
      await world.kv.write(message('EtcdWrite', { restore }));
      assert.equal((await world.range(FIRST_PAGE)).count, 6);
    }
  }));

test('a replica without a quorum serves serializable pages after its history window has passed', () =>
  KvWorld.play(
    3,
    async (world) => {
      await fill(world, 5);
      await world.range(EVERYTHING);
      world.cutOff(world.via);
      await world.cluster.sleep(5000);
      await world.node.engine.compact();
      const { header, count } = await world.range({ ...FIRST_PAGE, serializable: true });
      assert.ok(header.revision < world.node.engine.history.floor);
      const next = await world.range({ ...FIRST_PAGE, ...header, key: bytes(numbered(1)), serializable: true });
      assert.deepEqual([count, next.count, keysIn(next)], [5, 4, [numbered(1)]]);
    },
    200,
  ));

test('large lists wait for memory and keep their revision, while small lists pass (rule memory-is-budgeted)', () =>
  KvWorld.play(1, async (world) => {
    await fill(world, 40, 'x'.repeat(5000));
    const release = occupyMemory(world);
    const lists = [SORT_ORDER.none, SORT_ORDER.descend].map((sortOrder) => world.range({ ...EVERYTHING, sortOrder }));
    await world.cluster.sleep(10_000);
    assert.equal(world.node.memory.queues.response.length, 2);
    await world.set('later');
    assert.equal((await world.range(FIRST_PAGE)).count, 41);
    release();
    const keys = Array.from({ length: 40 }, (_, i) => numbered(i));
    assert.deepEqual((await Promise.all(lists)).map(keysIn), [keys, keys.toReversed()]);
    assert.equal(world.node.memory.usedBytes, 0);
  }));

test('a forwarded Txn with a large response waits for memory, and takes effect once', () =>
  KvWorld.play(3, async (world) => {
    await fill(world, 20, 'x'.repeat(5000));
    world.via = world.cluster.hosts.find(({ running }) => running?.node.etcd.keyspace.group.isServing === false)!;
    const release = occupyMemory(world);
    const txn = message('TxnRequest', { success: [{ requestRange: EVERYTHING }, { requestPut: { key: bytes('a') } }] });
    const writing = writeWithinBudget('TxnResponse', world.node.memory, undefined, (max) => world.kv.txn(txn, max));
    await world.cluster.sleep(1000);
    assert.equal((await world.range({ key: bytes('a') })).count, 0);
    release();
    const { encoded } = await writing;
    assert.equal(decodeEtcd('TxnResponse', encoded!.chunks[0]!).responses[0]!.responseRange!.kvs.length, 20);
    assert.equal((await world.one('a')).version, 1);
    encoded!.release();
    assert.equal(world.node.memory.usedBytes, 0);
  }));

test('a Txn gets each value from disk that it compares, returns or keeps', () =>
  KvWorld.play(1, async (world) => {
    const value = 'x'.repeat(5000);
    await fill(world, 40, value);
    await world.node.engine.compact();
    const [equal, longer, kept, replaced, deleted, ...read] = Array.from({ length: 40 }, (_, i) => bytes(numbered(i)));
    const compare = [
      { key: equal!, target: COMPARE_TARGET.value, value: bytes(value) },
      { key: longer!, target: COMPARE_TARGET.value, result: COMPARE_RESULT.greater, value: bytes('xx') },
    ];
    const success = [
      { requestPut: { key: replaced!, prevKv: true } },
      { requestDeleteRange: { key: deleted!, prevKv: true } },
      ...read.map((key) => ({ requestRange: { key } })),
      { requestTxn: { success: [{ requestPut: { key: kept!, ignoreValue: true } }] } },
    ];
    const [put, deletion, ...others] = (await world.kv.txn(message('TxnRequest', { compare, success }))).responses;
    const found = others.flatMap(({ responseRange }) => responseRange?.kvs ?? []);
    found.push(put!.responsePut!.prevKv!, ...deletion!.responseDeleteRange!.prevKvs, await world.one(text(kept!)));
    assert.equal(found.filter((each) => text(each.value) === value).length, 38);
  }));
