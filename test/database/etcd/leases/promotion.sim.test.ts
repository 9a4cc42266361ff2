import assert from 'node:assert/strict';
import { test } from 'node:test';
import { staged } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { allKeys, grantWithKeys } from './lease-world.ts';

test('Rule leases-last-their-ttl: nothing expires on a standby, and each promotion restarts the ttl', () =>
  staged({ kind: 'standby', sourceNodes: 1, mirrorNodes: 1 }, async (world) => {
    const [first, second] = [world.a.node.etcd, world.b.node.etcd];
    await world.run(first.keyspace.enable());
    const ID = await world.run(grantWithKeys(first, 4, ['a']));
    for (const [source, standby] of [
      [first, second],
      [second, first],
    ] as const) {
      for (let i = 0; i < 2; i++) {
        assert.equal((await world.run(source.leases(null).keepAlive({ ID }))).TTL, 4);
        await world.pass(2500);
      }
      await assert.rejects(world.run(standby.leases(null).keepAlive({ ID })), { code: 'read_only' });
      await world.promote();
      await world.pass(3000);
      assert.deepEqual(await world.run(allKeys(standby)), ['a']);
    }
    await world.pass(2000);
    assert.deepEqual(await world.run(allKeys(first)), []);
  }));
