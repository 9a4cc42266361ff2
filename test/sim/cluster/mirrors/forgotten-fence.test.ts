import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Promises } from '../../../../sim/cluster/faults/promises.ts';
import { staged } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { PAIR } from './promotion-stories.ts';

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

const STALE = { at: 0, consistency: 'stale' } as const;

test('a restarted source with an edge serves stale reads without a majority', () =>
  staged({ sourceNodes: 3, sourcePartitions: 1 }, async (world) => {
    const { cluster } = world.a;
    await world.run(world.a.node.etcd.keyspace.enable());
    const revision = await world.put('a/1', 1);
    await world.put('a/2', 2);
    await world.pass(3000);
    world.a.kill('exit');
    await world.run(cluster.start(cluster.hosts[0]!));
    await world.pass(3000);
    const { mirror, etcd } = world.a.node;
    const key = hashKey(Buffer.from('a/1'), 1);
    let stalenessMs = 0;
    const version = await world.run(mirror.service.get(key, { ...STALE, onStaleness: (ms) => (stalenessMs = ms) }));
    assert.deepEqual([version?.revision, stalenessMs >= 6000, mirror.role.isKnown], [revision, true, false]);
    assert.ok((await world.run(etcd.keyspace.position(true))).revision >= revision);
    await assert.rejects(world.run(mirror.service.get(key, { ...STALE, minRevision: 1 })), { code: 'unavailable' });
    await world.run(world.a.start());
  }));

test('a node that has not learned of the fence serves no stale read from a sealed replica', (t) =>
  staged({ ...PAIR, sourceNodes: 3, sourcePartitions: 1 }, async (world) => {
    const { cluster } = world.a;
    await world.run(world.a.node.etcd.keyspace.enable());
    await world.put('a/1', 'before');
    await world.catchUp();
    const host = cluster.hosts.find((each) => each !== world.a.metaLeader && each !== cluster.leaderOf(0))!;
    cluster.kill(host, 'exit');
    await world.promote({ force: true });
    await world.until('the other nodes are sealed', () => world.a.mark > 0);
    await world.run(cluster.start(host));
    const { mirror, etcd, host: groups } = host.running!.node;
    const dropsMessages = t.mock.method(groups.meta.raft, 'step', () => {});
    await world.pass(3000);
    assert.ok(mirror.role.isUnconfirmedSource);
    await assert.rejects(world.run(mirror.service.get(hashKey(Buffer.from('a/1'), 1), STALE)), { code: 'unavailable' });
    await assert.rejects(world.run(etcd.keyspace.position(true)), { code: 'unavailable' });
    dropsMessages.mock.restore();
  }));

test('a node that has not learned of the fence passes no stale read on to the sealed replica of another node', (t) =>
  staged({ ...PAIR, sourceNodes: 3, sourcePartitions: 1 }, async (world) => {
    const { cluster } = world.a;
    await world.put('a/1', 'before');
    await world.catchUp();
    const host = cluster.hosts.find((each) => each !== world.a.metaLeader && each !== cluster.leaderOf(0))!;
    cluster.kill(host, 'exit');
    await world.promote({ force: true });
    await world.until('the other nodes are sealed', () => world.a.mark > 0);
    await world.run(cluster.start(host));
    const { mirror, localService, host: groups } = host.running!.node;
    for (const { raft } of groups.allGroups) t.mock.method(raft, 'step', () => {});
    await world.pass(3000);
    const get = () => world.run(mirror.service.get(hashKey(Buffer.from('a/1'), 1), STALE));
    await assert.doesNotReject(get());
    t.mock.method(localService, 'get', () => Promise.reject(new CairnError('corruption', 'a block is damaged')));
    await assert.rejects(get(), { code: 'unavailable' });
    t.mock.restoreAll();
  }));
