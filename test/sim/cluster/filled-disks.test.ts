import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { FilledDisks, REMOVALS, type Removal } from '../../../sim/cluster/faults/filled-disks.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { Prng } from '../../../sim/prng.ts';
import { bytes, KvWorld, message } from '../../database/etcd/kv-world.ts';

const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);

async function started(t: TestContext, nodes: number, groups: number): Promise<StagedCluster> {
  const world = new StagedCluster(FIRST_SEED, { nodes, groups });
  await world.start();
  t.after(() => world.cluster.stopAll());
  return world;
}

function disksOf({ cluster, scheduler }: StagedCluster, removal: Removal): FilledDisks {
  return new FilledDisks(cluster, scheduler, new Prng(FIRST_SEED), removal);
}

for (const [i, removal] of REMOVALS.entries()) {
  for (const nodes of [1, 3]) {
    const groups = (i + (nodes === 1 ? 0 : 1)) % 2 === 0 ? 1 : 8;
    test(`Rule full-disks-can-be-emptied: by ${removal}, with ${nodes} full nodes and ${groups} partitions`, async (t) => {
      const world = await started(t, nodes, groups);
      const disks = disksOf(world, removal);
      await world.run(disks.fill());
      const causes = world.cluster.hosts.map(({ running }) => running!.node.localService.status().slow?.cause);
      assert.ok(2 * causes.filter((cause) => cause === 'disk_full').length > nodes, `the status says ${causes.join()}`);
      await world.run(disks.checkEmptying());
    });
  }
}

test('Rule full-disks-can-be-emptied: a leader with a large disk leaves the reserves of its followers alone', async (t) => {
  const world = await started(t, 3, 1);
  const disks = disksOf(world, 'batch');
  await world.run(disks.fill([world.host('n2'), world.host('n3')]));
  assert.equal(world.cluster.leaderOf(0)?.name, 'n1');
  await world.run(disks.checkEmptying());
});

test('Rule full-disks-can-be-emptied: the etcd port deletes keys and revokes leases, but takes no put', () =>
  KvWorld.play(3, async (world) => {
    await world.enable();
    const leases = world.node.etcd.leases(null);
    const { ID } = await leases.grant(message('LeaseGrantRequest', { TTL: 600 }));
    for (const key of ['a', 'b1', 'b2']) await world.set(key);
    await world.set('leased', '1', ID);
    await disksOf(world, 'delete').fill();
    await assert.rejects(world.set('c'), { code: 'disk_full' });
    const deleted = async (key: string, rangeEnd = ''): Promise<number> => {
      const request = message('DeleteRangeRequest', { key: bytes(key), rangeEnd: bytes(rangeEnd) });
      return Number((await world.kv.deleteRange(request)).deleted);
    };
    assert.deepEqual([await deleted('a'), await deleted('b', 'c')], [1, 2]);
    await leases.revoke({ ID });
    assert.deepEqual((await world.range({ key: bytes('leased') })).kvs, []);
  }));
