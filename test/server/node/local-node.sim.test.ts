import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimExecutor } from '../../../sim/ports/sim-executor.ts';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { SimNode } from './sim-node.ts';

test('a start that fails leaves nothing behind that writes to the directory', async () => {
  const machine = SimMachine.first(new Prng(1));
  const first = await SimNode.start(machine, { tuning: { level0: { compactionTables: 100 } } });
  for (const key of ['a', 'b', 'c']) {
    await first.run(first.put(key, `"${'.'.repeat(10_000)}"`));
    await first.run(first.node.engine.flush());
  }
  await first.run(first.node.close());
  for (const path of machine.disk.paths()) if (/\/log\/.*\.log$/.test(path)) machine.disk.flipBit(path, 3, 1);

  const next = machine.restart(new Prng(2));
  const started = SimNode.start(next, { tuning: { level0: { compactionTables: 1 } } });
  await assert.rejects(started, { code: 'corruption' });
  const { mutationCount } = next.disk;
  await next.scheduler.runFor(60_000);
  assert.equal(next.disk.mutationCount, mutationCount);
});

test('Rule failed-sync-ends-process: a node starts again and again on a disk that stays full: reads work, nothing that was taken is lost', async () => {
  let machine = SimMachine.first(new Prng(1));
  let node = await SimNode.start(machine, { logSegmentSizeBytes: 128 * 1024 });
  // Time for the node to make its spare segment and the ballast's start piece.
  await machine.scheduler.runFor(1000);
  fill(machine);
  const keys: string[] = [];
  for (let i = 100, refusals = 0; refusals < 3; i++) {
    const { code } = await node.run(node.put(`key:${i}`, `"${'.'.repeat(4000)}"`));
    if (code === 'ok') keys.push(`key:${i}`);
    else refusals += Number(code === 'disk_full');
    await machine.scheduler.runFor(20);
  }
  assert.ok(keys.length > 10, `only ${keys.length} keys`);
  let refusals = 0;
  for (let start = 0; start < 16; start++) {
    const chance = new Prng(start);
    machine = start % 3 === 0 ? machine.crash(chance) : machine.restart(chance);
    fill(machine);
    node = await SimNode.start(machine, { logSegmentSizeBytes: 128 * 1024 });
    assert.deepEqual(await node.run(node.scan()), keys, `start ${start}`);
    // The log may have room again in segments that it released.
    for (let i = 0; i < 2; i++) {
      const { code } = await node.run(node.put(`new:${100 + keys.length}`, '1'));
      if (code === 'ok') keys.push(`new:${100 + keys.length}`);
      else assert.equal(code, 'disk_full');
      refusals += Number(code === 'disk_full');
      await machine.scheduler.runFor(3000);
    }
    assert.notEqual(await node.run(node.get(keys[start % keys.length]!)), null);
    if (start % 3 === 1) await node.run(node.node.close());
  }
  assert.ok(refusals > 10, `only ${refusals} refusals`);
  machine.disk.onOperation = undefined;
  machine.disk.capacityBytes = Infinity;
  await machine.scheduler.runFor(10_000);
  assert.equal((await node.run(node.put('next', '1'))).code, 'ok');
  assert.deepEqual(await node.run(node.scan()), [...keys, 'next']);
});

/** Fills the disk. Other programs take at once what this node frees. */
function fill({ disk }: SimMachine): void {
  disk.capacityBytes = disk.usedBytes;
  disk.onOperation = (operation) => {
    if (operation === 'remove') disk.capacityBytes = disk.usedBytes;
  };
}

test('Rule one-token-per-read-round: the tokens of a life are not those of the life before, also when that wrote nothing', async () => {
  let machine = SimMachine.first(new Prng(1));
  const seen: number[] = [];
  const cluster = ['n1', 'n2', 'n3'].map((nodeId) => ({ nodeId, host: nodeId, port: 9091 }));
  for (let start = 0; start < 20; start++) {
    const { node } = await SimNode.start(machine, { cluster });
    const { readToken } = node.host;
    assert.ok(Number.isSafeInteger(readToken) && readToken > 0);
    assert.ok(
      seen.every((other) => Math.abs(other - readToken) > 1e6),
      'a life may use as many',
    );
    seen.push(readToken);
    machine = machine.crash(new Prng(start));
  }
});

test('Rule write-stalls-end: while compactions are behind, large writes are answered later and small ones at once', async (t) => {
  const machine = SimMachine.first(new Prng(1));
  const level0 = { compactionTables: 2, slowTables: 2, stopTables: 100 };
  let resume = (): void => undefined;
  const resumed = new Promise<void>((resolve) => (resume = resolve));
  const run = Reflect.get(SimExecutor.prototype, 'run');
  t.mock.method(SimExecutor.prototype, 'run', async function (this: unknown, ...job: unknown[]): Promise<unknown> {
    if (job[0] === 'compactionSlice') await resumed;
    return Reflect.apply(run, this, job) as unknown;
  });
  const node = await SimNode.start(machine, { tuning: { level0 } });
  const msFor = async (bytes: number): Promise<number> => {
    const beganMs = machine.scheduler.nowMs;
    assert.equal((await node.run(node.put('a', `"${'.'.repeat(bytes)}"`))).code, 'ok');
    return machine.scheduler.nowMs - beganMs;
  };
  const usualMs = await msFor(10_000);
  for (let tables = 0; tables < 7; tables++) {
    await node.run(node.put('b', `${tables}`));
    await node.run(node.node.engine.flush());
  }
  // No compaction ends, so the rate falls with time.
  await msFor(100);
  await machine.scheduler.runFor(60_000);
  assert.ok((await msFor(10_000)) > usualMs + 300);
  assert.ok((await msFor(100)) < usualMs + 20);
  resume();
  await machine.scheduler.runFor(5000);
  assert.ok((await msFor(10_000)) < usualMs + 20);
  await node.run(node.node.close());
});
