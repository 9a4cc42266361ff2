import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { DiskError } from '../../../../src/ports/disk.ts';
import { readFileSync, writeNewFileSync } from '../../../../src/ports/file-io.ts';
import type { NodeOptions } from '../../../../src/server/node/node-options.ts';
import { SimNode } from '../sim-node.ts';

const KEYS = ['after', 'flushed', 'logged'];

async function filled(options: Partial<NodeOptions> = {}): Promise<SimNode> {
  const sim = await SimNode.start(SimMachine.first(new Prng(1)), options);
  await sim.run(sim.put('flushed', '1'));
  await sim.run(sim.node.engine.flush());
  await sim.run(sim.put('logged', '2'));
  await sim.machine.scheduler.runFor(2500);
  return sim;
}

/** Starts a node from what a power failure would leave now. */
function startCopy({ machine }: SimNode, seed = 2): Promise<SimNode> {
  const prng = new Prng(seed);
  return SimNode.start(SimMachine.first(prng).next(prng, machine.disk.crashImage(prng, { scheduler: undefined })));
}

for (const [files, pattern] of Object.entries({
  'log segments': /\.log$/,
  'all files of the log': /\/log\//,
  tables: /\.sst$/,
  'tables and segments': /\.(sst|log)$/,
  'the manifest': /MANIFEST/,
  'CURRENT and identity.json': /CURRENT|identity\.json/,
})) {
  for (const change of ['deleted', 'replaced by copies']) {
    test(`rule lost-files-stop-writes: a node loses nothing with ${files} ${change}`, async () => {
      const sim = await filled();
      const { disk, scheduler } = sim.machine;
      for (const path of disk.paths().filter((each) => pattern.test(each))) {
        const bytes = readFileSync(disk.blocking, path);
        disk.blocking.remove(path);
        if (change !== 'deleted') writeNewFileSync(disk.blocking, path, bytes);
        disk.blocking.syncDirectory(path.slice(0, path.lastIndexOf('/')));
      }
      await scheduler.runFor(2500);
      assert.equal((await sim.run(sim.put('after', '3'))).code, 'ok');
      await sim.run(sim.node.engine.flush());
      const copy = await startCopy(sim);
      assert.deepEqual(await copy.run(copy.scan()), KEYS);
    });
  }
}

test('rule lost-files-stop-writes: a node loses nothing if its log is truncated', async () => {
  const sim = await filled();
  const file = sim.machine.disk.blocking.open(sim.node.log.segmentPaths.at(-1)!, 'write');
  file.truncate(0);
  file.sync();
  file.close();
  await sim.machine.scheduler.runFor(2500);
  assert.equal((await sim.run(sim.put('after', '3'))).code, 'ok');
  const copy = await startCopy(sim);
  assert.deepEqual(await copy.run(copy.scan()), KEYS);
});

test('rule lost-files-stop-writes: a node serves only reads while its directory is replaced, and says why', async () => {
  let isInPlace = true;
  const sim = await filled({ isDirectoryInPlace: () => Promise.resolve(isInPlace) });
  const { scheduler } = sim.machine;
  isInPlace = false;
  await scheduler.runFor(2500);
  const { code, error } = await sim.run(sim.put('refused', '3'));
  assert.equal(code, 'not_ready');
  assert.deepEqual(await sim.run(sim.scan()), ['flushed', 'logged']);
  const { ready, checks } = sim.node.service.readiness();
  const [verified] = await sim.run(sim.node.integrity.files.run());
  assert.deepEqual([ready, verified!.isRewritten], [false, false]);
  for (const text of [error!.message, checks.find(({ name }) => name === 'files')!.detail, verified!.message])
    assert.match(text, /LOCK was deleted, replaced or moved.*restart this node/);
  isInPlace = true;
  await scheduler.runFor(2500);
  assert.equal((await sim.run(sim.put('after', '3'))).code, 'ok');
});

test('rule lost-files-stop-writes: a node repairs nothing in a directory that is replaced during a check', async () => {
  let isInPlace = true;
  let afterLook = (): void => {};
  const isDirectoryInPlace = (): Promise<boolean> => Promise.resolve(isInPlace).finally(afterLook);
  const sim = await filled({ isDirectoryInPlace });
  const { disk } = sim.machine;
  const segment = sim.node.log.segmentPaths.at(-1)!;
  const before = disk.paths();
  afterLook = () => {
    afterLook = () => {};
    const bytes = readFileSync(disk.blocking, segment);
    disk.blocking.remove(segment);
    writeNewFileSync(disk.blocking, segment, bytes);
    isInPlace = false;
  };
  const [found] = await sim.run(sim.node.integrity.files.run());
  assert.deepEqual(disk.paths().toSorted(), before.toSorted());
  assert.match(found!.message, /LOCK was deleted, replaced or moved/);
});

test('rule lost-files-stop-writes: a node stops its writes if its folder of tables is moved during a check', async (t) => {
  const sim = await filled();
  const { disk, scheduler } = sim.machine;
  const [list, exists] = [disk.list.bind(disk), disk.exists.bind(disk)];
  let isMoved = false;
  t.mock.method(disk, 'exists', (path: string) =>
    isMoved && path.endsWith('/tables') ? Promise.resolve(false) : exists(path),
  );
  t.mock.method(disk, 'list', (path: string) => {
    isMoved ||= path.endsWith('/tables');
    return path.endsWith('/tables') ? Promise.reject(new DiskError('ENOENT', 'list', path)) : list(path);
  });
  await scheduler.runFor(5000);
  assert.equal((await sim.run(sim.put('refused', '3'))).code, 'not_ready');
});

test('rule lost-files-stop-writes: a check that fails or hangs stops no write', async () => {
  for (const outcome of [() => Promise.reject(new Error('EMFILE')), () => new Promise<boolean>(() => {})]) {
    const sim = await filled({ isDirectoryInPlace: outcome });
    assert.equal((await sim.run(sim.put('after', '3'))).code, 'ok');
    assert.ok(sim.node.service.readiness().ready);
  }
});

test("rule lost-files-stop-writes: the node's own removals of segments, tables and manifests raise no alarm", async () => {
  const sim = await filled();
  for (let i = 0; i < 20; i++) {
    await sim.run(sim.put(`key ${i}`, '1'));
    let isCompacted = false;
    void sim.node.compact().then(() => (isCompacted = true));
    do assert.deepEqual(await sim.run(sim.node.integrity.files.run()), []);
    while (!(isCompacted as boolean));
  }
});

test('rule lost-end-is-damage: a single node without its newest segment names the file and the remedy', async () => {
  const sim = await startCopy(await filled());
  const { disk } = sim.machine;
  const newest = sim.node.log.segmentPaths.at(-1)!;
  disk.blocking.remove(newest);
  disk.blocking.syncDirectory(newest.slice(0, newest.lastIndexOf('/')));
  await assert.rejects(
    startCopy(sim),
    ({ message }: Error) => message.includes(newest) && /cairn salvage/.test(message),
  );
});

test('rule lost-end-is-damage: a power cut at any step of a new segment leaves a log that opens', async () => {
  const sim = await filled();
  const { disk } = sim.machine;
  const prng = new Prng(3);
  const images: ReturnType<typeof disk.crashImage>[] = [];
  disk.onOperation = (operation, path) => {
    if (!path.includes('/log') || !['rename', 'syncDirectory'].includes(operation)) return;
    for (let i = 0; i < 4; i++) images.push(disk.crashImage(prng, { scheduler: undefined }));
  };
  await sim.run(sim.node.compact());
  disk.onOperation = undefined;
  assert.ok(images.length > 12);
  for (const image of images) {
    const copy = await SimNode.start(SimMachine.first(prng).next(prng, image));
    assert.deepEqual(await copy.run(copy.scan()), ['flushed', 'logged']);
  }
});
