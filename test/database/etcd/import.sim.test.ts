import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IMPORT_ACTION, type EtcdResult, type EtcdWrite } from '../../../src/encoding/codec/etcd-messages.ts';
import type { Fields } from '../../../src/encoding/codec/etcd-protocol.ts';
import { changes, complete, LEASE } from '../../cli/commands/etcd/keyspace-node.ts';
import { LeaseWorld } from './leases/lease-world.ts';
import { ALL, span, WatchClient } from './watch/watch-world.ts';

const BEGIN = { importStep: { action: IMPORT_ACTION.begin, source: 'e1' } };
const ABORT = { importStep: { action: IMPORT_ACTION.abort } };
const OPEN = { importStep: { action: IMPORT_ACTION.open } };

function write(world: LeaseWorld, importRun: string, fields: Fields<EtcdWrite>): Promise<EtcdResult> {
  const kv = world.etcd(world.cluster.hosts.at(-1)).kv(null);
  return world.run(kv.write(complete({ ...fields, importRun })));
}

test('Rule etcd-imports-are-exclusive: no node serves clients or expires leases until the import ends', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 4 });
  await write(world, 'a', BEGIN);
  await write(world, 'a', { grant: { ID: LEASE, TTL: 5 } });
  await write(world, 'a', changes({ leased: '1' }, LEASE));
  await world.pass(7000);
  await world.restartLeader();
  await world.pass(7000);
  for (const host of world.cluster.hosts) {
    await assert.rejects(world.keys(host), /is closed/);
    await assert.rejects(world.run(world.etcd(host).keyspace.position(true)), /is closed/);
    await assert.rejects(world.keepAlive(LEASE, host), /is closed/);
  }
  await assert.rejects(world.grant(5), /is closed/);
  await assert.rejects(world.run(world.etcd().keyspace.enable()), /is closed/);
  const { revision } = await write(world, 'a', OPEN);
  assert.equal((await world.run(world.etcd().keyspace.position())).compactRevision, revision);
  await world.pass(4000);
  assert.deepEqual(await world.keys(), ['leased']);
  await world.pass(3000);
  assert.deepEqual(await world.keys(), []);
});

test('Rule etcd-imports-are-exclusive: only the newest run writes, and never to a keyspace in use', async (t) => {
  const world = await LeaseWorld.start(t);
  await world.grant(2);
  await assert.rejects(write(world, 'a', BEGIN), /keyspace in use/);
  await world.pass(4000);
  await assert.rejects(write(world, '', BEGIN), { code: 'invalid_request' });
  await assert.rejects(
    write(world, 'a', { importStep: { source: 'e1', sourceRevision: 2 ** 52 } }),
    /must be below this cluster's revision/,
  );
  await write(world, 'a', BEGIN);
  await assert.rejects(write(world, 'b', { importStep: { source: 'e2' } }), /an import from the etcd cluster e1/);
  await write(world, 'a', changes({ key: '1' }));
  await write(world, 'b', BEGIN);
  for (const late of [changes({ key: null }), OPEN]) await assert.rejects(write(world, 'a', late), /was replaced/);
  await write(world, 'b', OPEN);
  for (const late of [changes({ key: null }), BEGIN, ABORT]) {
    await assert.rejects(write(world, 'b', late), { code: 'precondition_failed' });
  }
  assert.deepEqual(await world.keys(), ['key']);
});

test('Rule etcd-imports-are-exclusive: an earlier watch ends without an event of the import', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 4 });
  const clients = world.cluster.hosts.map((host) => new WatchClient(host, null));
  const idle = new WatchClient(world.follower, null);
  for (const client of clients) await world.run(client.create(ALL));
  await world.run(idle.create(span('other')));
  await write(world, 'a', BEGIN);
  await write(world, 'a', changes({ key: '1' }));
  await world.pass(6000);
  for (const client of [...clients, idle]) {
    assert.deepEqual(client.story(), []);
    assert.match(String(client.error), /is closed/);
  }
});
