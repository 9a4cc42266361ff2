import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { deletionOf } from '../../../sim/writing.ts';
import { SimNode } from './sim-node.ts';
import { KIB, leaveFree, start, valueOf, write } from './filling.ts';

const WITH_BALLAST = { historyWindowMs: 1000, memtableSizeBytes: 128 * KIB };

function hasBallast({ disk }: SimMachine): boolean {
  return disk.blocking.exists('/data/cairn.ballast');
}

for (const [when, idleMs] of [
  ['while the node writes', 0],
  ['while the node is idle', 11_000],
] as const) {
  test(`Rule full-disks-can-be-emptied: deletes free a disk that another program has filled ${when}`, async () => {
    let machine = SimMachine.first(new Prng(1));
    let node = await start(machine, WITH_BALLAST);
    await write(node, 0, 400);
    await machine.scheduler.runFor(11_000);
    assert.ok(!hasBallast(machine), 'a disk with much space has no ballast');
    leaveFree(machine, 2048 * KIB);
    await machine.scheduler.runFor(11_000);
    machine = machine.restart(new Prng(2));
    node = await start(machine, WITH_BALLAST);
    assert.ok(hasBallast(machine));

    leaveFree(machine, 0);
    await machine.scheduler.runFor(idleMs);
    const put = async (i: number): Promise<string> => (await node.run(node.put(`key:${i}`, valueOf(`key:${i}`)))).code;
    let count = 400;
    // The other program also takes the space that the log gives back.
    for (; (await put(count)) === 'ok'; count++) if (hasBallast(machine)) leaveFree(machine, 0);
    await machine.scheduler.runFor(12_000);
    assert.equal(await put(count), 'disk_full');
    for (let i = 1; i < count; i += 20) {
      const deletions = Array.from({ length: 20 }, (_, j) => deletionOf(1, `key:${i + j}`));
      for (const { code } of await node.run(node.batch(deletions))) assert.equal(code, 'ok');
    }
    await machine.scheduler.runFor(45_000);
    assert.deepEqual(await node.run(node.scan()), ['key:0']);
    await write(node, 1, 50);
    assert.ok(hasBallast(machine), 'the ballast returns with the space');
    leaveFree(machine, 1024 * 1024 * KIB);
    await machine.scheduler.runFor(11_000);
    assert.ok(!hasBallast(machine), 'an enlarged disk loses its ballast');
  });
}

const LARGER = { historyWindowMs: 1000, memtableSizeBytes: 256 * KIB, logSegmentSizeBytes: 1024 * KIB };
const KEYS = 1000;

/** Root has filled ext4, so all that the node frees refills root's share. */
async function filledByRoot(seed: number): Promise<SimNode> {
  const machine = SimMachine.first(new Prng(seed));
  const node = await start(machine, LARGER);
  await write(node, 0, KEYS);
  leaveFree(machine, 8192 * KIB);
  await machine.scheduler.runFor(11_000);
  leaveFree(machine, -Infinity);
  return node;
}

async function deleteOddKeys(node: SimNode): Promise<void> {
  for (let i = 1; i < KEYS; i += 40) {
    const deletions = Array.from({ length: 20 }, (_, j) => deletionOf(1, `key:${i + 2 * j}`));
    for (const { code } of await node.run(node.batch(deletions))) assert.equal(code, 'ok');
  }
}

async function assertEvenKeysAreLeft(node: SimNode): Promise<void> {
  const even = Array.from({ length: KEYS / 2 }, (_, i) => `key:${2 * i}`);
  assert.deepEqual(new Set(await node.run(node.scan())), new Set(even));
}

test('Rule full-disks-can-be-emptied: the purge rewrites tables although freed blocks never come back', async () => {
  const node = await filledByRoot(1);
  const { versions } = node.node.engine.space.tree!;
  const before = versions.tableBytes;
  await node.machine.scheduler.runFor(11_000);
  await deleteOddKeys(node);
  await node.machine.scheduler.runFor(60_000);
  assert.ok(versions.tableBytes < 0.7 * before, `${versions.tableBytes} of ${before} bytes are left`);
  await assertEvenKeysAreLeft(node);
});

test('Rule full-disks-can-be-emptied: a node starts and deletes repeatedly although freed blocks never come back', async () => {
  let node = await filledByRoot(2);
  for (let round = 0; round < 8; round++) {
    node = await start(node.machine.restart(new Prng(round)), LARGER);
    assert.equal((await node.run(node.delete(`key:${round}`))).code, 'ok', `round ${round}`);
  }
  assert.equal((await node.run(node.scan())).length, KEYS - 8);
});

test('Rule full-disks-can-be-emptied: a power loss while files are reused loses nothing', async () => {
  for (let seed = 1; seed <= 10; seed += 3) {
    const node = await filledByRoot(seed);
    const { disk, scheduler } = node.machine;
    await deleteOddKeys(node);
    const renames = disk.operationCount('rename') + seed;
    for (let ms = 0; disk.operationCount('rename') < renames; ms += 3) {
      assert.ok(ms < 30_000, 'no file is reused');
      await scheduler.runFor(3);
    }
    const restarted = await start(node.machine.restart(new Prng(seed)), LARGER);
    await restarted.machine.scheduler.runFor(25_000);
    await assertEvenKeysAreLeft(restarted);
  }
});

test('Rule full-disks-can-be-emptied: a start does not spend freed space on a whole log segment', async () => {
  const options = { memtableSizeBytes: 128 * KIB, logSegmentSizeBytes: 8192 * KIB };
  let node = await start(SimMachine.first(new Prng(1)), options);
  await write(node, 0, KEYS);
  await node.run(node.node.engine.flush());
  // The start on the full disk begins a small segment. The next start has just enough space for a whole segment.
  for (const freeBytes of [0, 8300 * KIB]) {
    const machine = node.machine.restart(new Prng(2));
    for (const path of machine.disk.paths()) if (path.endsWith('.spare')) machine.disk.blocking.remove(path);
    leaveFree(machine, freeBytes);
    node = await SimNode.start(machine, options);
  }
  await node.machine.scheduler.runFor(11_000);
  await write(node, KEYS, 10);
});
