import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { lock } from '../../../src/database/etcd/concurrency/lock.ts';
import { Waiter } from '../../../src/database/etcd/concurrency/waiter.ts';
import { SORT_ORDER, SORT_TARGET } from '../../../src/encoding/codec/etcd-messages.ts';
import { bytes, keysIn, message } from '../etcd/kv-world.ts';
import { LeaseWorld } from '../etcd/leases/lease-world.ts';

const OLDEST = { key: bytes('job/'), rangeEnd: bytes('job0'), sortTarget: SORT_TARGET.create, limit: 1 };
const put = (key: string) => ({ requestPut: { key: bytes(key), value: bytes(key) } });

test('Rule queue-indexes-follow-the-log: an index responds as a scan does, beside concurrent writes', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 3 });
  const kv = world.etcd().kv(null);
  const prng = new Prng(1);
  const revisions = [0];
  const change = (group: string) => {
    const key = `job/${prng.below(5)}${group}`;
    return prng.below(4) === 0 ? { requestDeleteRange: { key: bytes(key) } } : put(key);
  };
  const compare = async () => {
    const maxCreateRevision = prng.below(2) * revisions[prng.below(revisions.length)]!;
    const indexed = { ...OLDEST, sortOrder: prng.below(3), limit: 1 + prng.below(2), maxCreateRevision };
    // This filter removes no key, but no index serves it.
    const ranges = [{ requestRange: indexed }, { requestRange: { ...indexed, minModRevision: 1 } }];
    const success = [...['a', 'b', 'c', 'd'].slice(prng.below(5)).map(change), ...ranges];
    const { header, responses } = await kv.txn(message('TxnRequest', { success }));
    assert.deepEqual(responses.at(-2), responses.at(-1));
    revisions.push(header.revision);
  };
  for (let round = 0; round < 50; round++) {
    const write = kv.txn(message('TxnRequest', { success: ['a', 'b'].map(change) }));
    await world.run(Promise.all([write, ...Array.from({ length: 8 }, compare)]));
  }
});

test('Rule queue-indexes-follow-the-log: a leader of a later term forgets the entries that it has lost', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 3 });
  const former = world.leader;
  const kv = world.etcd().kv(null);
  const join = (key: string) => kv.txn(message('TxnRequest', { success: [put(key), { requestRange: OLDEST }] }));
  for (const key of ['job/a', 'job/b']) await world.run(join(key));
  world.cutOff(former);
  const lost = Promise.allSettled([join('job/c'), join('job/d')]);
  await world.pass(5000);
  world.cluster.network.healAll();
  await world.run(lost);
  await world.pass(1000);
  while (world.leader !== former) await world.restartLeader();
  const newest = await world.run(kv.range(message('RangeRequest', { ...OLDEST, sortOrder: SORT_ORDER.descend })));
  assert.deepEqual([keysIn(newest), newest.count], [['job/b'], 2]);
});

test("a crowd joins a lock with few scans, through the service and with the recipe of etcd's Go client", async (t) => {
  const world = await LeaseWorld.start(t);
  const { etcd, engine, watches } = world.leader.running!.node;
  const kv = etcd.kv(null);
  const leases: bigint[] = [];
  for (let i = 0; i < 100; i++) leases.push(await world.grant(600));
  const scan = t.mock.method(engine, 'scan');
  const join = async (lease: bigint) => {
    const success = [put(`job/go-${lease}`), { requestRange: OLDEST }];
    const { header } = await kv.txn(message('TxnRequest', { success }));
    const previous = { ...OLDEST, sortOrder: SORT_ORDER.descend, maxCreateRevision: header.revision - 1 };
    return keysIn(await kv.range(message('RangeRequest', previous)));
  };
  assert.equal(new Set((await world.run(Promise.all(leases.map(join)))).flat()).size, leases.length - 1);
  const waiters = leases.map(() => new Waiter(etcd, null, watches.clock, { isOpen: true, whenWritable: () => null }));
  const calls = Promise.allSettled(leases.map((lease, i) => lock({ name: bytes('job'), lease }, waiters[i]!)));
  await world.until('all calls wait', () => watches.count === 2 * leases.length);
  assert.ok(scan.mock.callCount() < 20, `${scan.mock.callCount()} scans`);
  for (const waiter of waiters) waiter.cancel();
  await world.run(calls);
});
