import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import { IndexSet } from '../../../src/database/commands/index-set.ts';
import { RowWriter } from '../../../src/replication/groups/rows.ts';
import { ApplyStep } from '../../../src/streams/mirror/apply-step.ts';
import { EXPIRIES, LATEST, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import type { TxnOperation } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { answered, TxnWorld } from '../transactions/txn-world.ts';
import { batch, deletionOf, put, putOf, remove, write } from '../../../sim/writing.ts';

/** How many the node has in all partitions. */
async function expiryRows(node: Host): Promise<number> {
  const { engine, host } = node.running!.node;
  const spaces = host.groups.map(({ replicaId }) => spaceOf(replicaId, EXPIRIES));
  const cursor = engine.scan({ spaces, startKey: new Uint8Array(0), endKey: null, at: LATEST, expiryAt: 0 });
  let count = 0;
  while (!cursor.seekToFirst()) await cursor.load();
  for (; cursor.valid; count++) while (!cursor.next()) await cursor.load();
  cursor.close();
  return count;
}

test('a value that is replaced leaves no row of its expiry, however often it is renewed', async () => {
  const world = new StagedCluster(1, { nodes: 1, groups: 1 });
  await world.start();
  const [host] = world.cluster.hosts;
  const { service } = host!.running!.node;
  const rows = (): Promise<number> => expiryRows(host!);
  const expiry = { ttlSeconds: 3600, expiresAtMs: 0 };
  const key = hashKey(Buffer.from('a'), 1);
  const set = { ...putOf(1, 'a', '1', { ttlSeconds: 3600 }), condition: null };
  const patch = Buffer.from('[]');
  const renew = [
    () => put(service, 'a', '1', { ttlSeconds: 3600 }),
    () => put(service, 'a', '1', { ttlSeconds: 3600, condition: { exists: true } }),
    () => batch(service, [set]),
    () => write(service, { kind: 'patch', key, format: 'json', patch, expiry, condition: null }),
    () => write(service, { kind: 'txn', compares: [], success: [set], failure: [] }),
  ] as const;
  for (const each of [...renew, ...renew]) {
    await world.run<unknown>(each());
    assert.equal(await world.run(rows()), 1, String(each));
  }
  const deletion = deletionOf(1, 'a');
  for (const end of [
    () => remove(service, 'a'),
    () => batch(service, [deletion]),
    () => write(service, { kind: 'txn', compares: [], success: [deletion], failure: [] }),
  ]) {
    await world.run<unknown>(renew[0]());
    await world.run<unknown>(end());
    assert.equal(await world.run(rows()), 0, String(end));
  }
  world.cluster.stopAll();
});

test('Rule live-values-keep-expiry-rows: the row of a value on disk goes after its renewal, and only then', async () => {
  const world = new StagedCluster(1, { nodes: 1, groups: 1 });
  await world.start();
  const [host] = world.cluster.hosts;
  const { service, engine } = host!.running!.node;
  const setOf = (key: string) => ({ ...putOf(1, key, '1', { ttlSeconds: 86_400 }), condition: null });
  const txn = (success: TxnOperation[], failure: TxnOperation[]) =>
    write(service, { kind: 'txn', compares: [], success, failure });
  await world.run(batch(service, ['a', 'b', 'c', 'untouched'].map(setOf)));
  await world.run(engine.flush());
  await world.run(
    Promise.all([
      put(service, 'a', '2', { ttlSeconds: 86_400 }),
      batch(service, [setOf('b')]),
      txn([setOf('c')], [setOf('untouched')]),
    ]),
  );
  assert.equal(await world.run(expiryRows(host!)), 7);
  const { lastIndex } = world.group(host!, 0).raft;
  await world.until('the cleanup is applied', () => world.group(host!, 0).appliedIndex > lastIndex);
  assert.equal(await world.run(expiryRows(host!)), 4);
  // A delete removes the row of the live value, so none remains only if the cleanup has chosen the other rows.
  for (const key of ['a', 'b', 'c', 'untouched']) await world.run(remove(service, key));
  assert.equal(await world.run(expiryRows(host!)), 0);
  world.cluster.stopAll();
});

test('a mirror deletes the row of a renewed value that is on disk', async () => {
  const world = new StagedCluster(1, { nodes: 1, groups: 1 });
  await world.start();
  const [host] = world.cluster.hosts;
  const { node } = host!.running!;
  const group = world.group(host!, 0);
  for (let renewals = 0; renewals < 3; renewals++) {
    const revision = node.host.nextRevision(group);
    const rows = new RowWriter().open(new PayloadSlabs(1024));
    // The value fills a block, so that no other read brings it into the cache.
    rows.reserve(10_000);
    const expiresAt = revision + 86_400_000 * REVISIONS_PER_MS;
    rows.put(USER_DATA, hashKey(Buffer.from('a'), 1), Buffer.alloc(9000, '1'), expiresAt, '', revision);
    const application = {
      changes: rows.payload,
      partitionCount: 1,
      generation: 1,
      above: revision,
      highest: 0,
      term: group.raft.term,
      doneUpTo: () => 0,
      indexSet: () => new IndexSet(),
    };
    answered(await world.run(node.writer.execute(0, new ApplyStep(application, 0, () => {}))));
    await world.run(node.engine.flush());
  }
  assert.equal(await world.run(expiryRows(host!)), 1);
  world.cluster.stopAll();
});

test('values that transactions over several partitions renew leave no rows either', async () => {
  const world = new TxnWorld(1);
  await world.start();
  const [node] = world.nodes;
  const [a, b, c] = world.keysApart(3) as [string, string, string];
  for (let i = 0; i < 3; i++) {
    answered(await world.run(world.txn(node!, { put: { [a]: i, [b]: i, [c]: i }, ttlSeconds: 3600 })));
    await world.settle();
    for (const each of world.nodes) assert.equal(await world.run(expiryRows(each)), 3);
  }
  answered(await world.run(world.txn(node!, { delete: [a, b, c] })));
  await world.settle();
  assert.equal(await world.run(expiryRows(node!)), 0);
  world.cluster.stopAll();
});
