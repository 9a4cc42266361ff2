import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SimDisk } from '../../../../sim/ports/sim-disk.ts';
import { Prng } from '../../../../sim/prng.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { readFileSync } from '../../../../src/ports/file-io.ts';
import type { NodeOptions } from '../../../../src/server/node/node-options.ts';
import { nodesOf, split, started } from '../../../database/splits/splitting.ts';
import { directoryKeys, testKey } from '../../../encoding/codec/test-keys.ts';
import { SimNode } from '../sim-node.ts';

const pathOf = (disk: SimDisk, name: string): string => disk.paths().find((path) => path.includes(`/${name}`))!;
const check = async (sim: SimNode): Promise<boolean[]> =>
  (await sim.run(sim.node.integrity.metadata.run())).map(({ isRewritten }) => isRewritten);

async function filled(options: Partial<NodeOptions> = {}): Promise<SimNode> {
  const sim = await SimNode.start(SimMachine.first(new Prng(1)), options);
  await sim.run(sim.put('flushed', '1'));
  await sim.run(sim.node.engine.flush());
  await sim.run(sim.put('logged', '2'));
  return sim;
}

/** Starts a node from what a power failure would leave now. */
function startCopy({ machine }: SimNode, options: Partial<NodeOptions> = {}): Promise<SimNode> {
  const prng = new Prng(2);
  const image = machine.disk.crashImage(prng, { scheduler: undefined });
  return SimNode.start(SimMachine.first(prng).next(prng, image), options);
}

async function assertStarts(sim: SimNode, options: Partial<NodeOptions> = {}): Promise<void> {
  const copy = await startCopy(sim, options);
  assert.deepEqual(await copy.run(copy.scan()), ['flushed', 'logged']);
}

for (const [name, options] of [
  ['one partition', { partitions: 1 }],
  ['16 encrypted partitions', { partitions: 16, encryptionKeys: directoryKeys(testKey(1)) }],
] as const) {
  test(`rule metadata-is-rewritten: a node with ${name} repairs a changed byte or a missing file`, async () => {
    const sim = await filled(options);
    const { disk } = sim.machine;
    assert.deepEqual(await check(sim), []);
    for (const file of ['MANIFEST', 'CURRENT', 'identity.json']) {
      for (let share = 0; share < 1; share += 1 / 40) {
        // A rewritten manifest gets its second slot and record from a flush.
        await sim.run(sim.node.engine.flush());
        const path = pathOf(disk, file);
        const used = [...readFileSync(disk.blocking, path).entries()].filter(([, byte]) => byte !== 0);
        const [offset] = used[Math.floor(share * (used.length - 1))]!;
        disk.flipBit(path, offset, offset % 8);
        assert.deepEqual(await check(sim), [true], `${path} at ${offset}`);
        assert.deepEqual(await check(sim), []);
      }
      disk.blocking.remove(pathOf(disk, file));
      assert.deepEqual(await check(sim), [true]);
      await assertStarts(sim, options);
    }
  });
}

test('checks during flushes find no damage', async () => {
  const sim = await filled();
  for (let i = 0; i < 30; i++) {
    let isFlushed = false;
    void sim.node.engine.flush().then(() => (isFlushed = true));
    do assert.deepEqual(await check(sim), []);
    while (!(isFlushed as boolean));
  }
});

test('on a full disk the damage is reported, and a later check rewrites the manifest', async () => {
  const sim = await filled();
  const { disk } = sim.machine;
  disk.flipBit(pathOf(disk, 'MANIFEST'), 8200, 0);
  disk.inject({ operation: 'write', code: 'ENOSPC', path: /MANIFEST/, times: 1 });
  assert.deepEqual([await check(sim), await check(sim), await check(sim)], [[false], [true], []]);
  await assertStarts(sim);
});

test('a refresh replaces the files that look intact', async () => {
  const sim = await filled();
  const { disk } = sim.machine;
  const files = ['MANIFEST', 'CURRENT', 'identity.json'].map((name) => disk.blocking.open(pathOf(disk, name), 'write'));
  await sim.run(sim.node.integrity.metadata.refresh());
  for (const file of files) {
    file.write(new Uint8Array(20), 0);
    file.sync();
  }
  assert.deepEqual([await check(sim), sim.node.integrity.metadata.foundCount], [[], 0]);
  await assertStarts(sim);
});

test('a check, a repair and a refresh make no blocking call', async (t) => {
  const sim = await filled();
  const { disk } = sim.machine;
  disk.flipBit(pathOf(disk, 'identity.json'), 5, 0);
  const calls = (['open', 'exists', 'list', 'rename', 'syncDirectory'] as const).map(
    (name) => t.mock.method(disk.blocking, name).mock,
  );
  await sim.run(sim.node.integrity.metadata.refresh());
  assert.deepEqual([await check(sim), sim.node.integrity.metadata.foundCount], [[], 1]);
  // The simulated log thread and workers share the blocking disk.
  const paths = calls.flatMap((mock) => mock.calls.map((call) => String(call.arguments[0])));
  assert.deepEqual(
    paths.filter((path) => !/\/(log|tables)\//.test(path)),
    [],
  );
});

test('no file is rewritten while a table is missing', async () => {
  const sim = await filled();
  const { disk } = sim.machine;
  const paths = ['MANIFEST', 'CURRENT', 'identity.json'].map((name) => pathOf(disk, name));
  for (const path of paths) disk.flipBit(path, 5, 0);
  disk.blocking.remove(pathOf(disk, 'tables/'));
  const contents = (): Uint8Array[] => paths.map((path) => readFileSync(disk.blocking, path));
  const before = contents();
  assert.deepEqual(await check(sim), [false, false]);
  await sim.run(sim.node.integrity.metadata.refresh());
  assert.deepEqual(contents(), before);
});

test('a start with a damaged metadata file names the salvage', async () => {
  for (const [file, offset] of [
    ['MANIFEST', 8200],
    ['CURRENT', 3],
    ['identity.json', 3],
  ] as const) {
    const sim = await filled();
    sim.machine.disk.flipBit(pathOf(sim.machine.disk, file), offset, 0);
    await assert.rejects(startCopy(sim), new RegExp(`${file}.*cairn salvage --data-dir /data TARGET`));
  }
});

test('a split succeeds with a damaged identity, and the check then rewrites the newest identity and peers.json', async (t) => {
  const world = await started({ nodes: 3, groups: 1 });
  t.after(() => world.cluster.stopAll());
  const { disk } = world.cluster.hosts[0]!.machine;
  const paths = ['identity.json', 'peers.json'].map((name) => pathOf(disk, name));
  disk.flipBit(paths[0]!, 5, 0);
  await split(world, 4);
  const contents = (): Uint8Array[] => paths.map((path) => readFileSync(disk.blocking, path));
  const before = contents();
  for (const path of paths) disk.flipBit(path, 5, 0);
  assert.equal((await world.run(nodesOf(world)[0]!.integrity.metadata.run())).length, 2);
  assert.deepEqual(contents(), before);
});
