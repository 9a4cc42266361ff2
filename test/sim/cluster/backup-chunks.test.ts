import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { spansOf } from '../../../sim/cluster/shared-target.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { INLINE_COMPRESSOR } from '../../../sim/ports/inline-compressor.ts';
import { MemoryTarget } from '../../../sim/ports/memory-target.ts';

const PLAN = { address: '/backup', settings: {}, keep: '7d', baseEveryMs: 86_400_000 };

function keysIn(files: ReadonlyMap<string, Uint8Array>): string[] {
  const parts = [...files].filter(([name]) => /^base\/.*\.gz$/.test(name));
  const lines = parts.flatMap(([, bytes]) => gunzipSync(bytes).toString().split('\n').slice(0, -1));
  return lines.map((line) => (JSON.parse(line) as { key: string }).key);
}

// A failed request for a chunk falls back to a scan, which gives the same backup.
test('a full backup gets chunks from other nodes for the partitions that its node lacks, and needs no scan', async (t) => {
  const world = new StagedCluster(1, { nodes: 5, groups: 4 });
  const files = new Map<string, Uint8Array>();
  world.cluster.backups = ({ clock }) => ({
    openTarget: () => new MemoryTarget({ files, clock }),
    compressor: INLINE_COMPRESSOR,
  });
  t.after(() => world.cluster.stopAll());
  await world.start();
  await world.until('the meta group has a leader', () => world.metaLeader() !== undefined);
  const owner = world.metaLeader()!;
  const keys = world.groupsOf(owner).flatMap(({ partition }) => world.keysOf(partition, 2));
  for (const key of keys) assert.equal(await world.run(world.put(owner, key, key)), 'ok');
  assert.ok(world.groupsOf(owner).some(({ isPresent }) => !isPresent));

  const nodes = world.cluster.hosts.map(({ running }) => running!.node);
  const { node } = owner.running!;
  const scans = nodes.map(({ localService }) => t.mock.method(localService, 'openScan').mock);
  const others = nodes.filter((other) => other !== node);
  const morsels = others.map(({ engine }) => t.mock.method(engine, 'shareMorsel').mock);
  await world.run(node.backups!.set(PLAN));
  await world.until('the backup is complete', () => spansOf(files).length > 0);
  assert.deepEqual(keysIn(files), keys.toSorted());
  assert.ok(scans.every((scan) => scan.callCount() === 0));
  assert.ok(morsels.some((morsel) => morsel.callCount() > 0));
});
