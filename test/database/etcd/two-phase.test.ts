// Native transactions with both etcd keys and keys of other partitions (rule etcd-changes-are-entries).

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deletionOf, put, putOf, putOperation, write, written } from '../../../sim/writing.ts';
import { etcdPartition } from '../../../src/base/etcd-keys.ts';
import type { Txn, TxnOperation } from '../../../src/database/commands/command.ts';
import { LiveAttempt } from '../../../src/database/transactions/attempt.ts';
import { txnPartsOf } from '../../../src/database/commands/txn-parts.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import { EVERYTHING, keysIn, KvWorld, PARTITIONS } from './kv-world.ts';

const OTHER_PARTITION = (etcdPartition(PARTITIONS) + 1) % PARTITIONS;
const set = (key: string, value = '2') => putOperation(PARTITIONS, key, value);
const txnOf = (...success: TxnOperation[]): Txn => ({ kind: 'txn', compares: [], success, failure: [] });
const send = async ({ node }: KvWorld, txn: Txn) => written(await write(node.service, txn));
const farKey = (world: KvWorld): string => world.keysOf(OTHER_PARTITION, 1)[0]!;

/** Writes an intent on an etcd key, as data from below cluster version 17 may have it. */
function prepareEtcdKey(world: KvWorld) {
  const attempt = { primary: OTHER_PARTITION, term: 1, number: 1000 };
  const live = new LiveAttempt(attempt, { ...attempt, timestamp: 1 });
  const [, part] = txnPartsOf(txnOf(set(farKey(world)), set('{etcd}a')), OTHER_PARTITION, 64);
  return world.node.transactions.participants.prepare(live, part!, undefined, true, Infinity);
}

test('all keys change at one revision, through any node and in any order of the keys', () =>
  KvWorld.play(3, async (world) => {
    await world.enable();
    const created = await world.set('a');
    const far = set(farKey(world));
    let version = 1;
    for (world.via of world.cluster.hosts) {
      for (const txn of [txnOf(far, set('{etcd}a')), txnOf(set('{etcd}a'), far)]) {
        await Promise.all(world.cluster.hosts.map(({ running }) => running!.node.engine.compact()));
        const { revision } = await send(world, txn);
        const found = await world.one('a');
        assert.deepEqual([found.createRevision, found.modRevision, found.version], [created, revision, ++version]);
        assert.equal((await world.node.service.get(far.key, { at: 0 }))!.revision, revision);
      }
    }
  }));

test('a busy key of another partition does not make its partition the primary one', () =>
  KvWorld.play(3, async (world) => {
    await world.enable();
    const increment: TxnOperation = { kind: 'increment', key: set(farKey(world)).key, path: '', by: 1 };
    await Promise.all(Array.from({ length: 20 }, (_, i) => send(world, txnOf(increment, set(`{etcd}${i}`)))));
    assert.equal(await world.get(world.via, farKey(world)), 20);
    assert.equal(new Set((await world.range(EVERYTHING)).kvs.map(({ modRevision }) => modRevision)).size, 20);
  }));

test('a retry receives the original response', () =>
  KvWorld.play(3, async (world) => {
    await world.enable();
    const txn = withRetry(txnOf(set(farKey(world)), set('{etcd}a')), 'once');
    const first = await send(world, txn);
    for (world.via of world.cluster.hosts) assert.equal((await send(world, txn)).revision, first.revision);
    assert.equal((await world.one('a')).version, 1);
  }));

test('a put and a deletion detach their keys from the lease', () =>
  KvWorld.play(1, async (world) => {
    await world.enable();
    await world.kv.write({ grant: { ID: 7n, TTL: 1000 } });
    for (const key of ['a', 'b', 'c']) await world.set(key, '1', 7n);
    await send(world, txnOf(set(farKey(world)), set('{etcd}a'), deletionOf(PARTITIONS, '{etcd}b')));
    await world.set('b');
    await world.kv.write({ revoke: { ID: 7n }, writable: [EVERYTHING] });
    assert.deepEqual(keysIn(await world.range(EVERYTHING)), ['a', 'b']);
  }));

test('if the keyspace rejects a change, the other partitions stay unchanged and unlocked', () =>
  KvWorld.play(1, async (world) => {
    await world.enable();
    const far = farKey(world);
    const expiring = { ...putOf(PARTITIONS, '{etcd}a', '1', { ttlSeconds: 5 }), condition: null };
    for (const rejected of [set('state{etcd}'), expiring]) {
      assert.match((await send(world, txnOf(set(far), rejected))).error!.message, /read-only|cannot have a ttl/);
      assert.equal(await world.get(world.via, far), null);
    }
    assert.equal((await put(world.node.service, far, '1')).code, 'ok');
  }));

test('the keyspace is enabled only after an intent on its keys is resolved', () =>
  KvWorld.play(1, async (world) => {
    await prepareEtcdKey(world);
    await world.enable();
    assert.equal(world.node.transactions.records.intentCount, 0);
  }));
