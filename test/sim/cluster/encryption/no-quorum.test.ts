import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { MARK } from '../../../../sim/checkers/encrypted-disks.ts';
import { StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import { Encrypting } from '../../../../sim/cluster/encryption/encrypting.ts';

test('Rule no-plain-byte-stays: an idle node without a quorum ends its rotation, and keeps the entries that wait for one', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  const { cluster, scheduler } = world;
  const encrypting = new Encrypting({ cluster, scheduler, prng: new Prng(1), encryptsBackup: false });
  const { files } = encrypting;
  try {
    for (const host of cluster.hosts) files.putFirst(host, 'plain');
    await world.start();
    const leader = cluster.leaderOf(0)!;
    assert.equal(await world.run(world.put(leader, 'committed', MARK)), 'ok');
    const others = cluster.hosts.filter((host) => host !== leader);
    for (const host of others) cluster.kill(host, 'exit');
    for (let i = 0; i < 16; i++) void world.put(leader, `waiting ${i}`, MARK.padEnd(2800, '.'));
    await scheduler.runFor(1000);
    const { lastIndex, commitIndex } = world.group(leader, 0).raft;
    assert.ok(lastIndex > commitIndex);

    files.putFirst(leader, files.keys[0]!);
    cluster.kill(leader, 'power-loss');
    await world.run(cluster.start(leader));
    assert.ok(leader.running!.node.log.oldKeyBytes > 0);
    await encrypting.awaitRotations();

    cluster.kill(leader, 'power-loss');
    await world.run(cluster.start(leader));
    assert.equal(world.group(leader, 0).raft.lastIndex, lastIndex);
    // Of these two only the former leader can win, so its entries commit.
    await world.run(cluster.start(others[0]!));
    await world.until('the partition has a leader', () => cluster.leaderOf(0) !== undefined);
    assert.equal(await world.run(world.get(leader, 'committed')), MARK);
    assert.equal(await world.run(world.get(leader, 'waiting 0')), MARK.padEnd(2800, '.'));
  } finally {
    cluster.stopAll();
  }
});
