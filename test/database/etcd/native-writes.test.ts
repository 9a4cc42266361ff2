import assert from 'node:assert/strict';
import { test } from 'node:test';
import { batch, deletionOf, mergeWhole, put, putOperation, remove, write, written } from '../../../sim/writing.ts';
import type { TxnOperation } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { LATEST } from '../../../src/storage/lsm/row-key.ts';
import { bytes, EVERYTHING, keysIn, KvWorld, PARTITIONS, text } from './kv-world.ts';

const keyOf = (name: string) => hashKey(bytes(name), PARTITIONS);

async function txn({ node }: KvWorld, ...success: TxnOperation[]) {
  return written(await write(node.service, { kind: 'txn', compares: [], success, failure: [] }));
}

test('until the keyspace is enabled its keys are ordinary keys, and each of them prevents the enabling', () =>
  KvWorld.play(1, async (world) => {
    const { service } = world.node;
    let before = 0;
    for (const key of ['{etcd}a', 'leases{etcd}1', 'state{etcd}']) {
      before = (await put(service, key, '{"compactRevision":1}', { ttlSeconds: 100 })).revision;
      await assert.rejects(world.enable(), ({ message }: Error) => message.includes(`the cluster has "${key}"`));
      await assert.rejects(world.range(EVERYTHING), /cairn etcd enable/);
      assert.ok((await remove(service, key)).deleted);
    }
    const { compactRevision } = await world.enable();
    assert.equal((await world.enable()).compactRevision, compactRevision);
    await assert.rejects(world.range({ ...EVERYTHING, revision: before }), /compacted/);
  }));

test('each kind of native write counts the version, also if the key is on disk', () =>
  KvWorld.play(1, async (world) => {
    await world.enable();
    const { service, engine } = world.node;
    const created = (await put(service, '{etcd}a', '1')).revision;
    const writes = [
      () => put(service, '{etcd}a', '2'),
      () => mergeWhole(service, '{etcd}a', '3'),
      () => batch(service, [putOperation(PARTITIONS, '{etcd}a', '4')]),
      () => txn(world, { kind: 'increment', key: keyOf('{etcd}a'), path: '', by: 1 }),
    ];
    for (const [i, change] of writes.entries()) {
      await engine.compact();
      await change();
      const { createRevision, version, value } = await world.one('a');
      assert.deepEqual([createRevision, version, text(value)], [created, i + 2, String(i + 2)]);
    }
    await remove(service, '{etcd}a');
    await put(service, '{etcd}a', '1');
    assert.equal((await world.one('a')).version, 1);
  }));

test('a patch keeps the lease of a key, and a put detaches the key', () =>
  KvWorld.play(1, async (world) => {
    await world.enable();
    const ID = 2n ** 63n - 1n;
    await world.kv.write({ grant: { ID, TTL: 1000 } });
    for (const key of ['patched', 'replaced']) await world.set(key, '1', ID);
    const patch = { kind: 'patch', format: 'merge', patch: bytes('2'), expiry: null, condition: null } as const;
    await write(world.node.service, { ...patch, key: keyOf('{etcd}patched') });
    await put(world.node.service, '{etcd}replaced', '2');
    assert.equal((await world.one('patched')).lease, ID);
    await world.kv.write({ revoke: { ID }, writable: [EVERYTHING] });
    assert.deepEqual(keysIn(await world.range(EVERYTHING)), ['replaced']);
  }));

test('an etcd key has no expiry and no shared entry (rule etcd-changes-are-entries)', () =>
  KvWorld.play(3, async (world) => {
    await world.enable();
    world.via = world.host(world.node.etcd.keyspace.leader!);
    const { service } = world.node;
    await world.set('a');
    assert.match((await put(service, '{etcd}a', '2', { ttlSeconds: 5 })).error!.message, /cannot have a ttl/);
    assert.match((await mergeWhole(service, '{etcd}a', '{}', { ttlSeconds: 5 })).error!.message, /cannot have a ttl/);
    assert.equal((await world.one('a')).version, 1);
    const batches = ['{etcd}b', '{etcd}c'].map((key) => batch(service, [putOperation(PARTITIONS, key, '1')], true));
    assert.equal(new Set((await Promise.all(batches)).map(([result]) => result!.revision)).size, 2);
  }));

test('native writes cannot change leases or the state, and the deletion of a range passes over them', () =>
  KvWorld.play(1, async (world) => {
    await world.enable();
    await world.set('a');
    const { service } = world.node;
    for (const key of ['state{etcd}', 'leases{etcd}1', '{etcd}']) {
      assert.match((await put(service, key, '1')).error!.message, /read-only/);
    }
    assert.equal((await txn(world, deletionOf(PARTITIONS, 'state{etcd}'))).code, 'invalid_request');
    await write(service, { kind: 'deleteUnchanged', keys: ['state{etcd}', '{etcd}a'].map(keyOf), upTo: LATEST });
    assert.equal((await world.range(EVERYTHING)).count, 0);
  }));

test('a value is stored as JSON if it is JSON text, and keeps its white space', () =>
  KvWorld.play(1, async (world) => {
    await world.enable();
    const json = ['{"a": 1}', '[]', '"x"', '-1.5e3', '0', 'true', 'false', 'null', ' 1', '{}\n', '{\n}', '\t[\r]\r\n'];
    for (const value of [...json, '', '\n', '1\0', '{}\n{}\n', 'text\n', '"', '{a}', '01', 'tree', 'k8s\0']) {
      await world.set('a', value);
      const stored = (await world.node.service.get(keyOf('{etcd}a'), { at: 0 }))!;
      const type = json.includes(value) ? '' : 'application/octet-stream';
      assert.deepEqual([text(stored.value), stored.contentType], [value, type]);
    }
  }));
