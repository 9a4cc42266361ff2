import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { Etcd3, EtcdLeaseInvalidError, EtcdLockFailedError } from 'etcd3';
import { afterwards, until } from '../../integration/data-directory.ts';
import { startKeyspace } from './keyspace-server.ts';

test("npm's etcd3", async (t) => {
  const client = new Etcd3({ hosts: await startKeyspace(t), grpcOptions: { 'grpc.enable_http_proxy': 0 } });
  afterwards(t, () => client.close());

  await t.test('writes, lists and deletes keys', async () => {
    const space = client.namespace('data/');
    for (const key of ['a', 'b']) await space.put(key).value(key.toUpperCase());
    assert.deepEqual(await space.getAll().strings(), { a: 'A', b: 'B' });
    assert.deepEqual(await space.getAll().sort('Key', 'Descend').limit(1).keys(), ['b']);
    assert.equal((await space.delete().all()).deleted, '2');
  });

  await t.test('loses no update in concurrent transactions', async () => {
    await client.put('counter').value(0);
    const increment = () =>
      client.stm({ retries: 100 }).transact(async (txn) => {
        await txn.put('counter').value((await txn.get('counter').number())! + 1);
      });
    await Promise.all(Array.from({ length: 8 }, increment));
    assert.equal(await client.get('counter').number(), 8);
  });

  await t.test('watches a key that ends with its lease', async () => {
    const events: string[] = [];
    const watcher = await client.watch().key('leased').withPreviousKV().create();
    watcher.on('put', ({ value }) => events.push(`put ${String(value)}`));
    watcher.on('delete', (_, previous) => events.push(`delete ${String(previous!.value)}`));
    const lease = client.lease(600, { autoKeepAlive: false });
    const id = await lease.grant();
    await lease.put('leased').value('1');
    assert.equal((await lease.keepaliveOnce()).TTL, '600');
    await lease.revoke();
    await until('both events have arrived', () => events.length === 2);
    assert.deepEqual(events, ['put 1', 'delete 1']);
    await watcher.cancel();
    await assert.rejects(client.put('leased').lease(id).exec(), EtcdLeaseInvalidError);
  });

  await t.test('gives a lock to one owner at a time', async () => {
    await client.lock('job').do(() => assert.rejects(client.lock('job').acquire(), EtcdLockFailedError));
    assert.equal(await client.lock('job').do(() => 'acquired'), 'acquired');
  });

  await t.test('elects the next candidate when the leader resigns', async () => {
    const election = client.election('office');
    const first = election.campaign('ann');
    await once(first, 'elected');
    const second = election.campaign('bob');
    const elected = once(second, 'elected');
    assert.equal(await election.leader(), 'ann');
    await first.resign();
    await elected;
    assert.equal(await election.leader(), 'bob');
    await second.resign();
  });
});
