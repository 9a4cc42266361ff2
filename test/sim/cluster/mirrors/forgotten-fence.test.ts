import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Promises } from '../../../../sim/cluster/faults/promises.js';
import { staged } from '../../../../sim/cluster/mirrors/mirror-world.js';
import { PAIR } from './promotion-stories.js';

test('Rule planned-promotion-loses-nothing: a node whose disk has lost the fence does not serve as a source', () =>
  staged({ ...PAIR, sourceNodes: 3, sourcePartitions: 1 }, async (world) => {
    const { cluster } = world.a;
    await world.put('a/1', 'before');
    await world.catchUp();
    const host = cluster.hosts.find((each) => each !== world.a.metaLeader && each !== cluster.leaderOf(0))!;
    const image = host.machine.disk.crashImage(world.prng);
    await world.promote();
    const revision = await world.put('a/1', 'after');
    await world.pass(3000);

    const promises = new Promises(host);
    cluster.kill(host, 'exit');
    cluster.setDisk(host, image);
    cluster.forgot(promises);
    await world.run(cluster.start(host));
    const { mirror } = host.running!.node;
    assert.deepEqual([mirror.role.state.role, mirror.role.isSource], ['source', false]);
    await world.until('the node has learned of the fence', () => {
      assert.ok(!mirror.role.isSource);
      return mirror.role.isMirror;
    });
    const { versions } = await world.run(mirror.service.multiGet([Buffer.from('a/1')], { at: 0 }));
    assert.equal(versions[0]?.revision, revision);
  }));
