import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionToMs } from '../../../src/base/times.ts';
import { Prng } from '../../../sim/prng.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { SimNode } from '../../server/node/sim-node.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { shownAt, versionsOf } from '../../../sim/versions-of.ts';
import { put } from '../../../sim/writing.ts';

const KEYS = ['a', 'a\0', 'b'];
const STEPS = 120;

/** Writes for a while, with flushes and compactions, and checks the versions of each key now and then. */
async function writeAndCompare(seed: number): Promise<{ oldest: number; gone: number }> {
  const prng = new Prng(seed);
  const machine = SimMachine.first(prng.fork());
  const node = await SimNode.start(machine, { historyWindowMs: 300 });
  const { service } = node;
  const written = new Map(KEYS.map((key) => [key, [] as number[]]));
  let [oldest, gone] = [0, 0];
  for (let step = 1; step <= STEPS; step++) {
    const key = prng.pick(KEYS);
    const options = prng.chance(0.3) ? { ttlSeconds: prng.pick([0.02, 0.2, 60]) } : {};
    const isDelete = prng.chance(0.2);
    const { revision, deleted } = await node.run(isDelete ? node.delete(key) : node.put(key, String(step), options));
    // A delete that finds nothing writes nothing.
    if (deleted || !isDelete) written.get(key)!.push(revision);
    await machine.scheduler.runFor(prng.below(20));
    if (prng.chance(0.1)) await node.run(node.node.engine.flush());
    if (prng.chance(0.05)) await node.run(node.node.engine.compact());
    if (!prng.chance(0.2)) continue;
    for (const name of KEYS) {
      const history = await node.run(versionsOf(service, name, prng.below(4)));
      const { versions, minRevision } = history;
      const revisions = versions.map((version) => version.revision);
      const expected = written.get(name)!.filter((each) => each > minRevision);
      assert.deepEqual(revisions.filter((each) => each > minRevision).reverse(), expected, `seed ${seed} ${name}`);
      assert.ok(revisions.filter((each) => each <= minRevision).length <= 1);
      gone += written.get(name)!.length - revisions.length;
      oldest = Math.max(oldest, revisions.length);
      for (const at of [minRevision, ...revisions.flatMap((each) => [each - 1, each, each + 1])]) {
        if (at < minRevision) continue;
        const found = await node.run(service.get(hashKey(Buffer.from(name), 1), { at }));
        const shown = shownAt(history, at, revisionToMs);
        assert.equal(found?.revision, shown?.revision, `seed ${seed}: ${name} at ${at}`);
      }
    }
  }
  return { oldest, gone };
}

test('the versions of a key are those that were written, and tell what each read of the past shows', async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const { oldest, gone } = await writeAndCompare(seed);
    assert.ok(oldest > 5 && gone > 5, `at most ${oldest} versions at once, ${gone} gone`);
  }
});

test('a version that expired before the next one was written is marked, and so is the newest one that has expired', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await SimNode.start(machine);
  for (const ttlSeconds of [0.1, 60, 0.1]) {
    await node.run(node.put('a', '1', { ttlSeconds }));
    await machine.scheduler.runFor(200);
  }
  const { versions } = await node.run(versionsOf(node.service, 'a', 1));
  assert.deepEqual(
    versions.map(({ expired }) => expired),
    [true, false, true],
  );
});

test('a page ends at 256 KiB, whatever the caller wants', async () => {
  const node = await SimNode.start(SimMachine.first(new Prng(1)), { logSegmentSizeBytes: 2 << 20 });
  const value = JSON.stringify('x'.repeat(12 << 10));
  for (let i = 0; i < 50; i++) assert.equal((await node.run(node.put('a', value))).code, 'ok');
  const key = hashKey(Buffer.from('a'), 1);
  const sizes: number[] = [];
  for (let before = 0, isDone = false; !isDone;) {
    const { versions, done } = await node.run(node.service.versions(key, { before, limit: 40 }));
    sizes.push(versions.length);
    before = versions.at(-1)!.revision;
    isDone = done;
  }
  assert.deepEqual(sizes, [21, 21, 8]);
});

test('a node without a replica lists the same versions as the others, also what was just written', async () => {
  const cluster = new StagedCluster(1, { nodes: 3, groups: 4, replicationFactor: 1 });
  await cluster.start();
  const services = cluster.cluster.hosts.map((host) => host.running!.node.service);
  const groups = cluster.cluster.hosts.map((host) => cluster.groupsOf(host));
  for (let partition = 0; partition < 4; partition++) {
    assert.equal(groups.filter((each) => each[partition]!.isPresent).length, 1);
    const name = cluster.keysOf(partition, 1)[0]!;
    const revisions: number[] = [];
    for (let i = 0; i < 6; i++) {
      revisions.unshift((await cluster.run(put(services[i % 3]!, name, String(i)))).revision);
      const { versions } = await cluster.run(versionsOf(services[(i + partition) % 3]!, name, 4));
      assert.deepEqual(
        versions.map(({ revision, value }) => [revision, Buffer.from(value).toString()]),
        revisions.map((revision, age) => [revision, String(i - age)]),
      );
    }
  }
  cluster.cluster.stopAll();
});
