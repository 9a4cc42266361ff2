import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Rule } from '../../../../src/base/roles.ts';
import { Grants } from '../../../../src/database/access/grants.ts';
import { Identity } from '../../../../src/database/access/identity.ts';
import { MAX_LEASE_SECONDS, MAX_LEASES } from '../../../../src/database/commands/etcd/leases.ts';
import type { EtcdLeases } from '../../../../src/database/etcd/leases/leases.ts';
import { bytes, message } from '../kv-world.ts';
import { grantWithKeys, LeaseWorld } from './lease-world.ts';

const FORBIDDEN = { code: 'forbidden' };

function leasesWith(world: LeaseWorld, ...allow: Rule[]): EtcdLeases {
  const source = {
    version: 0,
    nowMs: 0,
    tokensInUse: { used: () => undefined },
    grantsOf: () => new Grants([{ name: 'role', allow }]),
    follow: () => {},
  };
  return world.etcd().leases(new Identity(source, 'user', { tokenId: '', expiresAtMs: Infinity }));
}

test('every node serves the five lease calls, also a node without a replica', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 4 });
  assert.ok(world.cluster.hosts.some((host) => !world.group(host, 0).isPresent));
  for (const host of world.cluster.hosts) {
    const leases = world.leases(host);
    const ID = await world.run(grantWithKeys(world.etcd(host), 60, ['a', 'ü']));
    const header = { revision: world.group(world.leader, 0).appliedRevision };
    assert.deepEqual(await world.run(leases.keepAlive({ ID })), { header, ID, TTL: 60 });
    const { keys, ...times } = await world.run(leases.timeToLive({ ID, keys: true }));
    assert.deepEqual(times, { header, ID, TTL: 59, grantedTTL: 60 });
    assert.deepEqual(keys.map(String).sort(), ['a', 'ü']);
    assert.deepEqual(await world.run(leases.list()), { header, leases: [{ ID }] });
    await world.run(leases.revoke({ ID }));
    assert.deepEqual(await world.keys(host), []);
  }
});

test('a missing lease has the ttl 0 in a keep-alive and -1 in TimeToLive, and cannot be revoked', async (t) => {
  const world = await LeaseWorld.start(t);
  assert.equal(await world.keepAlive(7n), 0);
  const { TTL, grantedTTL, keys } = await world.run(world.leases().timeToLive({ ID: 7n, keys: true }));
  assert.deepEqual([TTL, grantedTTL, keys], [-1, 0, []]);
  await assert.rejects(world.run(world.leases().revoke({ ID: 7n })), /requested lease not found/);
});

test('a grant chooses a positive id, raises a short ttl, and rejects a used id or a huge ttl', async (t) => {
  const world = await LeaseWorld.start(t);
  const leases = world.leases();
  for (let TTL = -5; TTL <= 2; TTL++) {
    const granted = await world.run(leases.grant({ ID: 0n, TTL }));
    assert.ok(granted.ID > 0n && granted.ID < 2n ** 63n);
    assert.equal(granted.TTL, 2);
  }
  const ID = 2n ** 64n - 1n;
  await assert.rejects(world.run(leases.grant({ ID, TTL: MAX_LEASE_SECONDS + 1 })), /too large lease TTL/);
  await world.run(leases.grant({ ID, TTL: MAX_LEASE_SECONDS }));
  await assert.rejects(world.run(leases.grant({ ID, TTL: 5 })), /lease already exists/);
  assert.equal(await world.keepAlive(ID), MAX_LEASE_SECONDS);
});

test('a grant beyond the limit of leases is rejected', async (t) => {
  const world = await LeaseWorld.start(t);
  let count = MAX_LEASES - 1;
  t.mock.getter(world.etcd().lessor, 'count', () => count);
  await world.grant(5);
  count++;
  await assert.rejects(world.grant(5), { code: 'too_large' });
});

test('before `enable`, calls name the command, and keys that look like leases mean nothing', async (t) => {
  const world = await LeaseWorld.start(t, { isEnabled: false, historyWindowMs: 0 });
  for (const key of ['state{etcd}', 'leases{etcd}0000000000000007', 'leases{etcd}x']) {
    assert.equal(await world.run(world.put(world.leader, key, 'plain')), 'ok');
  }
  await world.restartLeader();
  const { appliedIndex } = world.group(world.leader, 0);
  await assert.rejects(world.keepAlive(7n), /cairn etcd enable/);
  await assert.rejects(world.run(world.leases().list()), /cairn etcd enable/);
  await world.pass(3000);
  assert.equal(world.group(world.leader, 0).appliedIndex, appliedIndex);
});

test('a user revokes a lease or reads its keys only with the right to all of its keys', async (t) => {
  const world = await LeaseWorld.start(t);
  const leases = leasesWith(world, { prefix: '{etcd}a/', rights: ['read', 'write'] });
  const [own, mixed] = [await world.grant(60, 'a/1'), await world.grant(60, 'a/2', 'secret')];
  assert.equal((await world.run(leases.timeToLive({ ID: own, keys: true }))).keys.length, 1);
  assert.equal((await world.run(leases.timeToLive({ ID: mixed, keys: false }))).grantedTTL, 60);
  await assert.rejects(world.run(leases.timeToLive({ ID: mixed, keys: true })), {
    ...FORBIDDEN,
    message: /^(?!.*secret)/,
  });
  await assert.rejects(world.run(leases.revoke({ ID: mixed })), FORBIDDEN);
  await world.run(leases.revoke({ ID: own }));
  assert.deepEqual(await world.keys(), ['a/2', 'secret']);
  await world.run(leasesWith(world, { prefix: '', rights: ['write'] }).revoke({ ID: mixed }));
});

test('grant and keep-alive need a write right in the keyspace, and the list needs the whole read right', async (t) => {
  const world = await LeaseWorld.start(t);
  const writer = leasesWith(world, { key: '{etcd}a', rights: ['read', 'write'] });
  const reader = leasesWith(world, { prefix: '{etcd}', rights: ['read'] }, { prefix: 'other', rights: ['write'] });
  const { ID } = await world.run(writer.grant({ ID: 0n, TTL: 60 }));
  await world.run(writer.keepAlive({ ID }));
  await assert.rejects(world.run(writer.list()), FORBIDDEN);
  assert.deepEqual((await world.run(reader.list())).leases, [{ ID }]);
  await assert.rejects(world.run(reader.grant({ ID: 0n, TTL: 60 })), FORBIDDEN);
  await assert.rejects(world.run(reader.keepAlive({ ID })), FORBIDDEN);
  await assert.rejects(world.run(reader.revoke({ ID })), FORBIDDEN);
});

/** Creates a user who may read all etcd keys, and write the keys under `prefix`. Its calls go to a follower. */
async function userOf(world: LeaseWorld, name: string, prefix: string) {
  const { access, etcd } = world.follower.running!.node;
  const allow: Rule[] = [
    { prefix: '{etcd}', rights: ['read'] },
    { prefix: `{etcd}${prefix}`, rights: ['write'] },
  ];
  if (!access.known.hasUsers) {
    await world.run(
      access.change('', {
        what: 'administrator',
        name: 'root',
        password: 'hash',
        isReset: false,
        key: access.newKey(),
      }),
    );
    await world.run(access.change('', { what: 'enabled', isEnabled: true }));
  }
  await world.run(access.change('', { what: 'role', role: { name, allow } }));
  await world.run(access.change('', { what: 'user', name, password: 'hash', roles: [name] }));
  const identity = access.known.ofUser(name);
  const leases = etcd.leases(identity);
  return {
    grant: async () => (await world.run(leases.grant({ ID: 0n, TTL: 60 }))).ID,
    keepAlive: (ID: bigint) => world.run(leases.keepAlive({ ID })),
    revoke: (ID: bigint) => world.run(leases.revoke({ ID })),
    attach(key: string, lease: bigint) {
      const requestTxn = { success: [{ requestPut: { key: bytes(key), lease } }] };
      return world.run(etcd.kv(identity).txn(message('TxnRequest', { success: [{ requestTxn }] })));
    },
  };
}

test('Rule readers-cannot-hold-leases: a reader of a key can neither prolong it nor block its release', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 3 });
  const withoutOwner = await world.grant(60);
  const [owner, reader] = [await userOf(world, 'db', 'secret/'), await userOf(world, 'app', 'app/')];
  const refusal = { ...FORBIDDEN, message: /^(?!.*secret)/ };
  const owned = await owner.grant();
  await assert.rejects(reader.attach('app/early', owned), refusal);
  for (const lease of [owned, withoutOwner]) {
    await owner.attach('secret/leader', lease);
    await assert.rejects(reader.keepAlive(lease), refusal);
    await assert.rejects(reader.attach('app/copy', lease), refusal);
    await assert.rejects(reader.revoke(lease), refusal);
    await owner.keepAlive(lease);
    await owner.revoke(lease);
  }
});

test('users who may write the same keys share a lease, and the key of an administrator does not stop its owner', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 3 });
  const [owner, peer] = [await userOf(world, 'one', 'db/'), await userOf(world, 'two', 'db/')];
  const lease = await owner.grant();
  await owner.attach('db/1', lease);
  await peer.attach('db/2', lease);
  await peer.keepAlive(lease);
  await (await userOf(world, 'wide', '')).attach('other', lease);
  await assert.rejects(peer.keepAlive(lease), FORBIDDEN);
  await owner.keepAlive(lease);
  await owner.attach('db/3', lease);
});

test('Rule etcd-terms-never-fall: a node without a replica learns the term from each kind of call', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 4 });
  const etcd = world.etcd(world.cluster.hosts.find((host) => !world.group(host, 0).isPresent));
  const calls: (() => Promise<unknown>)[] = [
    () => etcd.kv(null).put(message('PutRequest', { key: bytes('a') })),
    () => etcd.kv(null).range(message('RangeRequest', { key: bytes('a') })),
    () => etcd.leases(null).grant({ ID: 7n, TTL: 60 }),
    () => etcd.leases(null).keepAlive({ ID: 7n }),
  ];
  for (const call of calls) {
    await world.restartLeader();
    const { term } = world.group(world.leader, 0).raft;
    assert.ok(etcd.keyspace.term < term);
    await world.run(call());
    assert.ok(etcd.keyspace.term >= term);
  }
});
