import assert from 'node:assert/strict';
import { test } from 'node:test';
import { salvageDisks, stoppedCopy } from '../../../sim/cluster/salvaging.ts';
import type { SimDisk } from '../../../sim/ports/sim-disk.ts';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { readFileSync, writeNewFileSync } from '../../../src/ports/file-io.ts';
import { randomHex } from '../../../src/ports/random.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { started } from '../../database/splits/splitting.ts';
import { directoryKeys, testKey } from '../../encoding/codec/test-keys.ts';
import { SimNode } from '../node/sim-node.ts';

const KEY = testKey(1);
const pathsOf = (disk: SimDisk, name: string): string[] => disk.paths().filter((path) => path.includes(name));

function withoutManifest(disk: SimDisk): SimDisk {
  for (const path of pathsOf(disk, 'MANIFEST')) disk.blocking.remove(path);
  return disk;
}

async function salvage(...disks: SimDisk[]) {
  const { report, items } = (await salvageDisks(disks, { keys: [KEY] }))!;
  const state = Object.fromEntries(items.map(({ key, value }) => [key, Buffer.from(value!.bytes).toString()]));
  return { state, kinds: report.findings.map(({ kind }) => kind).filter((kind) => kind !== 'torn-log') };
}

/** A single node with versions and tombstones in several levels and in the log. Its first segments are released. */
async function filled(options: Partial<NodeOptions> = {}) {
  const prng = new Prng(1);
  const sim = await SimNode.start(SimMachine.first(prng.fork()), { logSegmentSizeBytes: 64 << 10, ...options });
  const expected: Record<string, string> = {};
  for (let i = 1; i <= 450; i++) {
    // The last writes leave most partitions without entries in the log.
    const key = `key:${prng.below(i < 200 ? 80 : 5)}`;
    if (prng.chance(0.25)) {
      await sim.run(sim.delete(key));
      delete expected[key];
    } else await sim.run(sim.put(key, (expected[key] = `"${randomHex(prng, 40)}"`)));
    if (i % 60 === 0) await sim.run(sim.node.engine.flush());
  }
  await sim.run(sim.node.engine.settled());
  await sim.machine.scheduler.runFor(300);
  assert.deepEqual(pathsOf(sim.machine.disk, '000001.log'), []);
  return { sim, expected, copy: (): SimDisk => stoppedCopy(sim.machine.disk, prng) };
}

for (const [name, options] of [
  ['one partition', { partitions: 1 }],
  ['16 encrypted partitions', { partitions: 16, encryptionKeys: directoryKeys(KEY) }],
] as const) {
  test(`rule salvage-reports-every-loss: a changed byte in the metadata of ${name} loses no key`, async () => {
    const { expected, copy } = await filled(options);
    const seen = new Set<string>();
    for (const file of ['MANIFEST', 'CURRENT', 'identity.json']) {
      const path = pathsOf(copy(), file).sort().at(-1)!;
      const used = [...readFileSync(copy().blocking, path).entries()].filter(([, byte]) => byte !== 0);
      for (let share = 0; share < 1; share += file === 'MANIFEST' ? 1 / 24 : 1 / 4) {
        const [offset] = used[Math.floor(share * used.length)]!;
        const disk = copy();
        disk.flipBit(path, offset, offset % 8);
        const { state, kinds } = await salvage(disk);
        assert.deepEqual(state, expected, `${path} at ${offset}`);
        for (const kind of kinds) seen.add(`${file} ${kind}`);
      }
    }
    assert.deepEqual([...seen], ['MANIFEST no-manifest', 'CURRENT damaged-file', 'identity.json damaged-file']);
    assert.deepEqual(await salvage(withoutManifest(copy())), { state: expected, kinds: ['no-manifest'] });
  });
}

test('rule salvage-reports-every-loss: more damage beside a missing manifest', async (t) => {
  const { sim, expected, copy } = await filled();
  const newest = pathsOf(copy(), '.sst').sort().at(-1)!;
  const bytes = readFileSync(copy().blocking, newest);

  await t.test('a damaged block or footer shows no older version', async () => {
    for (const path of pathsOf(copy(), '.sst')) {
      for (const offset of [10, readFileSync(copy().blocking, path).length - 20]) {
        const disk = withoutManifest(copy());
        disk.flipBit(path, offset, 0);
        const { state, kinds } = await salvage(disk);
        for (const [key, value] of Object.entries(state)) assert.equal(value, expected[key], key);
        assert.ok(kinds.includes('key-range') || Object.keys(state).length === Object.keys(expected).length);
      }
    }
  });
  await t.test('an unfinished table is reported and ignored', async () => {
    const disk = withoutManifest(copy());
    writeNewFileSync(disk.blocking, '/data/tables/000900.sst', bytes.subarray(0, 100));
    assert.deepEqual(await salvage(disk), { state: expected, kinds: ['no-manifest', 'torn-table'] });
  });
  await t.test('damage before the first readable entry is a gap', async () => {
    const disk = withoutManifest(copy());
    disk.flipBit(pathsOf(disk, '.log').sort()[0]!, 512 + 60, 0);
    assert.ok((await salvage(disk)).kinds.includes('log-gap'));
  });
  await t.test('tables that a compaction has replaced hide no newer version', async () => {
    const old = pathsOf(copy(), '.sst').map((path) => [path, readFileSync(copy().blocking, path)] as const);
    for (const key of Object.keys(expected)) await sim.run(sim.put(key, (expected[key] = '"new"')));
    for (let i = 0; i < 300; i++) {
      await sim.run(sim.put('filler', (expected['filler'] = `${i}`)));
      if (i % 40 === 0) await sim.run(sim.node.engine.flush());
    }
    await sim.run(sim.node.engine.settled());
    const disk = withoutManifest(copy());
    const replaced = old.filter(([path]) => !disk.blocking.exists(path));
    assert.ok(replaced.length > 0);
    for (const [path, content] of replaced) writeNewFileSync(disk.blocking, path, content);
    assert.deepEqual((await salvage(disk)).state, expected);
  });
});

test('a failed start without the manifest and CURRENT does not hide the log from a salvage', async () => {
  const prng = new Prng(1);
  const sim = await SimNode.start(SimMachine.first(prng));
  await sim.run(sim.put('key', '1'));
  const machine = sim.machine.next(prng, 'exit');
  withoutManifest(machine.disk).blocking.remove('/data/CURRENT');
  await assert.rejects(SimNode.start(machine), /cairn salvage/);
  assert.deepEqual(await salvage(stoppedCopy(machine.disk, prng)), { state: { key: '1' }, kinds: ['no-manifest'] });
});

test('in a cluster, a replica with a manifest wins, and otherwise the newest replica', async (t) => {
  const world = await started({ nodes: 3, groups: 4 });
  t.after(() => world.cluster.stopAll());
  const prng = new Prng(1);
  const copy = (i: number): SimDisk => stoppedCopy(world.cluster.hosts[i]!.machine.disk, prng);
  const put = async (value: string): Promise<void> => {
    await world.run(world.put(world.cluster.hosts[0]!, 'key', value));
    await world.scheduler.runFor(300);
  };
  await put('old');
  const lagging = withoutManifest(copy(0));
  await put('new');
  const state = { key: '"new"' };
  assert.deepEqual(await salvage(lagging, copy(1), copy(2)), { state, kinds: ['no-manifest'] });
  const inferred = await salvage(lagging, withoutManifest(copy(1)));
  assert.deepEqual([inferred.state, inferred.kinds.includes('minority')], [state, true]);
});
