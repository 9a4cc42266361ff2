import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { checkStoredRows } from '../../../../sim/checkers/queries/stored-rows.ts';
import { MirrorWorld, type WorldShape } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { ALL_ETCD_KEYS, userKeyOf } from '../../../../src/database/commands/etcd/layout.ts';
import { systemKey } from '../../../../src/database/commands/key.ts';
import { IMPORT_ACTION, type EtcdResult, type EtcdWrite } from '../../../../src/encoding/codec/etcd-messages.ts';
import { recordEtcdFields } from '../../../../src/storage/lsm/record.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import { changes, complete, LEASE, LIST, listed } from '../../../cli/commands/etcd/keyspace-node.ts';
import { ALL, WatchClient } from '../../../database/etcd/watch/watch-world.ts';
import { aggregate } from '../../../database/queries/query-world.ts';

function write(world: MirrorWorld, each: EtcdWrite, site = world.source): Promise<EtcdResult> {
  return world.run(site.node.etcd.kv(null).write(each));
}

/** The standby gets four keys of LEASE with its first copy. */
async function standby(t: TestContext, shape: WorldShape = {}): Promise<MirrorWorld> {
  const world = new MirrorWorld({ kind: 'standby', ...shape });
  t.after(() => world.end());
  await world.startSource();
  await world.run(world.a.node.etcd.keyspace.enable());
  for (const ID of [LEASE, 7n]) await write(world, complete({ grant: { ID, TTL: 3600 } }));
  await write(world, changes({ kept: '1', moved: '1', freed: '1', deleted: '1' }, LEASE));
  await world.startMirror();
  return world;
}

async function changeLeases(world: MirrorWorld): Promise<void> {
  await write(world, changes({ moved: '2', added: '1' }, 7n));
  await write(world, changes({ freed: '\xff', deleted: null }));
  await write(world, changes({ added: '2' }, LEASE));
}

/** A leftover attachment of the key `deleted` would take the new key with it. */
async function assertAttachments(world: MirrorWorld): Promise<void> {
  await write(world, changes({ deleted: '2' }));
  assert.deepEqual(await keysAfterRevoke(world, LEASE), ['deleted', 'freed', 'moved']);
  assert.deepEqual(await keysAfterRevoke(world, 7n), ['deleted', 'freed']);
}

async function keysAfterRevoke(world: MirrorWorld, ID: bigint): Promise<string[]> {
  await write(world, { revoke: { ID }, writable: [ALL_ETCD_KEYS] });
  return Object.keys(listed(await write(world, LIST)));
}

async function assertRefusedByMirror(world: MirrorWorld): Promise<void> {
  await assert.rejects(write(world, changes({ a: '1' }), world.mirror), { code: 'read_only' });
  await assert.rejects(world.run(world.mirror.node.etcd.keyspace.position(true)), { code: 'read_only' });
}

test('Rule no-row-outlives-its-value: the end of a lease deletes the index rows of its keys at both sites', async (t) => {
  const world = await standby(t);
  await world.run(world.a.node.indexes.create('n', { prefix: '', fields: ['n'] }));
  await world.pass(2000);
  await write(world, changes({ kept: '{"n":1}', moved: '{"n":1}' }, LEASE));
  await changeLeases(world);
  const counts = async (): Promise<unknown[]> => {
    await world.catchUp();
    const request = { prefix: '', filter: { n: 1 }, index: 'n' };
    const answers = await world.run(Promise.all(world.sites.map(({ node }) => aggregate(node.service, request))));
    return answers.map(({ groups }) => groups[0]!.count);
  };
  assert.deepEqual(await counts(), [1, 1]);
  await keysAfterRevoke(world, LEASE);
  assert.deepEqual(await counts(), [0, 0]);
  for (const { node } of world.sites) await world.run(checkStoredRows(node, world.reached));
});

for (const hasSourcePartitions of [true, false]) {
  test(`a standby with ${hasSourcePartitions ? 'as many' : 'fewer'} partitions takes over the keyspace`, async (t) => {
    const world = await standby(t, { hasSourcePartitions });
    // The previous leases are on disk, and several changes of one key arrive together.
    world.cutLink();
    await world.run(world.b.compact());
    await world.restart(world.b);
    await changeLeases(world);
    world.healLink();
    await world.catchUp();
    await assertRefusedByMirror(world);
    const before = await write(world, LIST);
    await world.promote();
    await assertRefusedByMirror(world);
    const after = await write(world, LIST);
    assert.deepEqual(after.txn!.responses[0]!.responseRange!.kvs, before.txn!.responses[0]!.responseRange!.kvs);
    assert.ok(after.revision > before.revision);
    const { engine, etcd } = world.b.node;
    const { bytes, hash } = systemKey(userKeyOf(Buffer.from('deleted')));
    const tombstone = await world.run(
      engine.read(spaceOf(etcd.keyspace.group.replicaId, USER_DATA), bytes, hash, LATEST),
    );
    assert.equal(recordEtcdFields(tombstone!.record, 0).position, 1);
    await assertAttachments(world);
  });
}

test('a former source follows the changes of leases, and takes the keyspace back', async (t) => {
  const world = await standby(t);
  await world.promote();
  await changeLeases(world);
  await world.catchUp();
  await world.promote();
  await assertAttachments(world);
});

test('a copy after a long absence corrects the attachments', async (t) => {
  const world = await standby(t, { historyWindowMs: 5000 });
  const { historyFrom } = world.b.node.mirror.role.state;
  world.cutLink();
  await world.run(world.a.node.mirror.forgetStandby('b'));
  await changeLeases(world);
  await world.outlastHistory();
  world.healLink();
  await world.catchUp();
  assert.ok(world.b.node.mirror.role.state.historyFrom > historyFrom);
  await world.promote();
  await assertAttachments(world);
});

test('a forced promotion undoes fields and attachments above the watermark, and clients list again', async (t) => {
  const world = await standby(t);
  const { b } = world;
  await world.catchUp();
  const before = listed(await write(world, LIST));
  const { partitions } = b.node.mirror;
  const apply = partitions.apply.bind(partitions);
  partitions.apply = async (...args) => ((await apply(...args)).length === 0 ? [] : new Promise(() => {}));
  const lost = await write(world, changes({ moved: '2', added: '1', deleted: null }, 7n));
  await world.until('rows are above the watermark', () =>
    b.committedRows().some((row) => row.revision === lost.revision),
  );
  world.cutLink();
  await world.restart(b);
  await world.promote({ force: true });
  assert.deepEqual(listed(await write(world, LIST)), before);
  const { requestRange } = complete(LIST).txn!.success[0]!;
  const atLost = b.node.etcd.kv(null).range(Object.assign(requestRange!, { revision: lost.revision }));
  await assert.rejects(world.run(atLost), /compacted/);
  assert.deepEqual(await keysAfterRevoke(world, 7n), Object.keys(before));
  assert.deepEqual(await keysAfterRevoke(world, LEASE), []);
});

test('a lease does not run on a standby, and has its full ttl after the promotion', async (t) => {
  const world = await standby(t);
  await write(world, complete({ grant: { ID: 8n, TTL: 20 } }));
  await write(world, changes({ brief: '1' }, 8n));
  await world.catchUp();
  world.cutLink();
  await world.pass(30_000);
  await world.promote({ force: true });
  await world.pass(18_000);
  assert.ok('brief' in listed(await write(world, LIST)));
  await world.pass(5000);
  assert.ok(!('brief' in listed(await write(world, LIST))));
});

test('a replica serves serializable reads and watches only once it has applied the promotion', async (t) => {
  const world = await standby(t, { mirrorNodes: 3 });
  await world.catchUp();
  const { etcd, mirror } = world.b.nodes.find((node) => node !== world.b.node && !node.etcd.keyspace.group.isServing)!;
  const { keyspace } = etcd;
  const dropsMessages = t.mock.method(keyspace.group.raft, 'step', () => {});
  await changeLeases(world);
  await world.promote();
  await world.until('the lagging node knows its role', () => mirror.role.isSource);
  // The read gets the leader's position, which this replica has yet to reach.
  const { index } = await world.run(keyspace.position(true));
  assert.ok(index > keyspace.group.appliedIndex);
  await assert.rejects(world.run(keyspace.requirePromotedReplica()), { code: 'unavailable' });
  dropsMessages.mock.restore();
  await world.until('the replica has caught up', () => keyspace.group.appliedIndex >= index);
  await world.run(keyspace.requirePromotedReplica());
  const { revision } = await world.run(keyspace.position());
  t.mock.method(keyspace.group.raft, 'step', () => {});
  assert.equal((await world.run(keyspace.position(true))).revision, revision);
});

test('a node that does not know its role serves no etcd call', async (t) => {
  const world = await standby(t);
  const { node } = world.a;
  t.mock.method(node.mirror.role, 'latest', () => new Promise(() => {}));
  node.mirror.role.isKnown = false;
  assert.throws(() => node.etcd.keyspace.requireUsable(), { code: 'unavailable' });
  await assert.rejects(write(world, changes({ a: '1' })), { code: 'unavailable' });
});

test('Rule requests-wait-for-a-reopening: etcd calls wait until a source has confirmed its role', async (t) => {
  const world = await standby(t, { sourceNodes: 3, sourcePartitions: 1 });
  const host = world.a.cluster.hosts[0]!;
  await world.run(world.a.node.splits.request({ kind: 'split', partitions: 2 }));
  await world.until('the node has reopened', () => host.running?.node.host.groups.length === 2);
  const { etcd, mirror } = host.running!.node;
  assert.equal(mirror.role.isKnown, false);
  const watcher = new WatchClient(host, null);
  const [renewed] = await world.run(
    Promise.all([
      etcd.leases(null).keepAlive({ ID: LEASE }),
      etcd.kv(null).write(changes({ a: '1' })),
      etcd.keyspace.position(),
      etcd.keyspace.position(true),
      etcd.keyspace.enable(),
      watcher.create(ALL),
    ]),
  );
  assert.deepEqual([renewed.TTL, watcher.error], [3600, null]);
});

for (const force of [false, true]) {
  test(`a ${force ? 'forced' : 'planned'} promotion during an import leaves the keyspace closed`, async (t) => {
    const world = await standby(t);
    for (const id of [LEASE, 7n]) await keysAfterRevoke(world, id);
    const step = (action: number, importRun: string): Promise<EtcdResult> =>
      write(world, complete({ importStep: { action, source: 'e1' }, importRun }));
    await step(IMPORT_ACTION.begin, 'a');
    await write(world, complete({ ...changes({ copied: '1' }), importRun: 'a' }));
    await world.catchUp();
    if (force) world.cutLink();
    await world.promote({ force });
    await assert.rejects(write(world, LIST), /is closed.*--finish/);
    await assert.rejects(world.run(world.b.node.etcd.keyspace.position(true)), /is closed/);
    await step(IMPORT_ACTION.begin, 'b');
    await step(IMPORT_ACTION.open, 'b');
    assert.deepEqual(Object.keys(listed(await write(world, LIST))), ['copied']);
  });
}
