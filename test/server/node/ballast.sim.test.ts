import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.js';
import { SimMachine } from '../../../sim/sim-machine.js';
import { deletionOf } from '../../../sim/writing.js';
import { KIB, leaveFree, start, valueOf, write } from './filling.js';

const WITH_BALLAST = { historyWindowMs: 1000, memtableSizeBytes: 128 * KIB, keepsBallast: true };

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
