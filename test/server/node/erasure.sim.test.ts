import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { Prng } from '../../../sim/prng.ts';
import { isMutation, type SimDisk } from '../../../sim/ports/sim-disk.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { directoryKeys, testKey } from '../../encoding/codec/test-keys.ts';
import { KIB, leaveFree, start, valueOf, write } from './filling.ts';
import type { SimNode } from './sim-node.ts';

/** As a key, this sorts last, so the manifest records it as the end of a table. */
const SECRET = 'zz-secret-of-a-person';

function filesWithSecret(disk: SimDisk): string[] {
  const found = disk.paths().filter((path) => {
    const file = disk.blocking.open(path, 'read');
    const bytes = Buffer.alloc(file.size());
    file.read(bytes, 0);
    file.close();
    return bytes.includes(SECRET);
  });
  return found.sort();
}

/** The secret is deleted and past the history window, but it has been through several recycled segments. */
async function withDeletedSecret(machine: SimMachine, options: Partial<NodeOptions> = {}): Promise<SimNode> {
  const node = await start(machine, { historyWindowMs: 1000, ...options });
  for (let i = 0; i < 200; i++) await node.run(node.put(SECRET, `"${SECRET.repeat(200)}"`));
  await node.run(node.node.engine.flush());
  await write(node, 0, 3);
  await node.run(node.delete(SECRET));
  await machine.scheduler.runFor(3000);
  return node;
}

test('Rule compaction-erases-the-log: spares, recycled segments and the manifest lose a deleted key and its value', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await withDeletedSecret(machine);
  assert.match(filesWithSecret(machine.disk).join(), /MANIFEST.*\.spare/i);
  assert.equal(await node.run(node.node.compact()), true);
  assert.deepEqual(filesWithSecret(machine.disk), []);
  assert.deepEqual(
    filesWithSecret(machine.disk.crashImage(new Prng(2))).filter((path) => path.includes('/log/')),
    [],
  );
});

test('writes succeed during overlapping erasures, also when they fill a stale spare', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await withDeletedSecret(machine);
  const compactions = Promise.all([node.node.compact(), node.node.compact()]);
  await write(node, 3, 400);
  assert.deepEqual(await node.run(compactions), [true, true]);
  assert.deepEqual(filesWithSecret(machine.disk), []);
});

for (const [name, options] of Object.entries({ plain: {}, encrypted: { encryptionKeys: directoryKeys(testKey(1)) } })) {
  test(`Rule answered-is-durable: a power loss at any step of an erasure loses no write (${name})`, async () => {
    const machine = SimMachine.first(new Prng(1));
    const node = await withDeletedSecret(machine, options);
    const logFiles = (): string[] => machine.disk.paths().filter((path) => path.includes('/log/'));
    const oldFiles = logFiles();
    const images: { disk: SimDisk; written: number }[] = [];
    const prng = new Prng(2);
    let written = 3;
    machine.disk.onOperation = (operation) => {
      if (isMutation(operation)) images.push({ disk: machine.disk.crashImage(prng), written });
    };
    const compaction = node.node.compact();
    for (; written < 10; written++) {
      await write(node, written, 1);
      await machine.scheduler.runFor(30);
    }
    assert.equal(await node.run(compaction), true);
    machine.disk.onOperation = undefined;
    assert.deepEqual(
      logFiles().filter((path) => oldFiles.includes(path)),
      [],
    );
    for (const image of images) {
      const restarted = await start(SimMachine.first(new Prng(3)).next(new Prng(4), image.disk), options);
      for (let i = 0; i < image.written; i++)
        assert.equal(await restarted.run(restarted.get(`key:${i}`)), valueOf(`key:${i}`));
      assert.equal(await restarted.run(restarted.get(SECRET)), null);
    }
  });
}

test('without space for a new segment, a compaction reports that the log remains, and the node takes writes', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await withDeletedSecret(machine);
  leaveFree(machine, 60 * KIB);
  assert.equal(await node.run(node.node.compact(), 20_000), false);
  await write(node, 3, 1);
  machine.disk.capacityBytes = Infinity;
  assert.equal(await node.run(node.node.compact(), 20_000), true);
  assert.deepEqual(filesWithSecret(machine.disk), []);
});

test('a follower that is cut off does not delay an erasure, and catches up afterwards', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1, limits: { ...ROOMY, snapshotAfterEntries: 5 } });
  await world.start();
  await world.scheduler.runFor(2000);
  const leader = world.cluster.leaderOf(0)!;
  const follower = world.cluster.hosts.find((host) => host !== leader)!;
  world.cutOff(follower);
  await world.scheduler.runFor(6000);
  for (const key of world.keysOf(0, 40)) assert.equal(await world.run(world.put(leader, key, 'value')), 'ok');
  assert.equal(await world.run(leader.running!.node.compact()), true);
  world.cluster.healAll();
  const { commitIndex } = world.group(leader, 0).raft;
  await world.until('the follower has caught up', () => world.group(follower, 0).appliedIndex >= commitIndex);
});

test('Rule shared-log-keeps-tails: an erasure keeps entries that wait for a quorum, and reports that the log remains', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1, limits: ROOMY });
  await world.start();
  await world.scheduler.runFor(2000);
  const leader = world.cluster.leaderOf(0)!;
  world.cutOff(leader);
  assert.notEqual(await world.run(world.put(leader, 'key', SECRET)), 'ok');
  assert.equal(await world.run(leader.running!.node.compact()), false);
  assert.match(filesWithSecret(leader.machine.disk).join(), /\.log/);
});
