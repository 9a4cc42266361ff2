import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { problemsOf, type NodeProblem } from '../../../src/client/management/node-problems.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { KIB, leaveFree, start, valueOf, write } from './filling.ts';
import type { SimNode } from './sim-node.ts';

function logFiles({ disk }: SimMachine): string[] {
  return disk.paths().flatMap((path) => /\/log\/.*\.(\w+)$/.exec(path)?.[1] ?? []);
}

test('tables get the disk space that the log holds ready: a flush, a compaction, an edit of the manifest', async () => {
  const works: readonly ((node: SimNode) => Promise<unknown>)[] = [
    ({ node }) => node.engine.flush(),
    ({ node }) => node.engine.compact(),
    ({ node }) => node.engine.replicas.createAll(Array.from({ length: 100 }, (_, i) => 100 + i)),
  ];
  for (const [i, work] of works.entries()) {
    const machine = SimMachine.first(new Prng(1));
    const node = await start(machine);
    await write(node, 0, 8);
    await node.run(node.node.engine.flush());
    await write(node, 4, 8);
    assert.ok(logFiles(machine).includes('spare'));
    leaveFree(machine, 0);
    await node.run(work(node), 10_000);
    assert.equal(node.node.engine.pressure, 'none', `work ${i}`);
    assert.ok(
      machine.disk.paths().includes('/data/cairn.ballast.start'),
      'what the next start on a full disk needs stays',
    );
    await write(node, 12, 1);
  }
});

test('after kill -9 on a full disk compaction gets the space that was freed, not the log', async () => {
  let machine = SimMachine.first(new Prng(1));
  let node = await start(machine);
  await write(node, 0, 20);
  await node.run(node.node.engine.flush());
  await write(node, 10, 20);
  // The process is killed while the log has no spare segment. Then the disk has room for one.
  for (const path of machine.disk.paths()) if (path.endsWith('.spare')) machine.disk.blocking.remove(path);
  machine = machine.restart(new Prng(2));
  leaveFree(machine, 2 * 128 * KIB);
  node = await start(machine);
  await node.run(node.node.engine.compact(), 10_000);
  await write(node, 30, 1);
});

test('segments of the log that only a memtable keeps are flushed when there is no space for the next one', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await start(machine, { memtableSizeBytes: 4 * 1024 * KIB });
  // Too little for a segment. A table of these values needs next to nothing.
  leaveFree(machine, 100 * KIB);
  for (let i = 0; i < 150; i++) {
    assert.equal((await node.run(node.put(`key:${i}`, '1'.repeat(4000)))).code, 'ok', `key:${i}`);
  }
});

test('a node says that it refuses writes, also while small ones still find space in its log', async () => {
  const node = await start(SimMachine.first(new Prng(1)));
  const { log } = node.node;
  const wouldTake = log.wouldTake.bind(log);
  log.wouldTake = (count, bytes, lastBytes) => lastBytes < 1000 && wouldTake(count, bytes, lastBytes);
  Object.defineProperty(log, 'refusal', { get: () => 'disk_full' });
  const put = async (value: string): Promise<string> => (await node.run(node.put('key', value))).code;
  assert.deepEqual([await put(`"${'x'.repeat(4000)}"`), await put('1')], ['disk_full', 'ok']);
  const isTaking = (): boolean => node.service.readiness().checks.find(({ name }) => name === 'writes')!.ok;
  assert.equal(isTaking(), false);
  await node.machine.scheduler.runFor(2000);
  assert.equal(isTaking(), true);
});

test('Rule full-disks-can-be-emptied: expired tables are dropped without writing, and a compaction answers meanwhile', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await start(machine, { historyWindowMs: 1000, memtableSizeBytes: 64 * KIB });
  const { engine } = node.node;
  const tableCount = (): number => engine.stats().levels.reduce((sum, { files }) => sum + files, 0);
  for (let i = 0; i < 80; i++) await node.run(node.put(`key:${i}`, valueOf(`key:${i}`), { ttlSeconds: 15 }));
  await node.run(engine.settled());
  const before = tableCount();
  machine.disk.inject({ operation: 'write', code: 'ENOSPC', path: /\.sst$/, times: Infinity });
  await assert.rejects(node.run(engine.compact(), 1000), { code: 'disk_full' });
  await assert.rejects(node.run(engine.compact(), 1000), { code: 'disk_full' });
  await machine.scheduler.runFor(10_000);
  assert.equal(tableCount(), before);
  await machine.scheduler.runFor(10_000);
  assert.ok(before > 3 && tableCount() <= 1, `${tableCount()} of ${before} tables are left`);
});

test('Rule full-disks-can-be-emptied: expired tables are dropped although another program has taken the last byte', async () => {
  const machine = SimMachine.first(new Prng(1));
  const node = await start(machine, { historyWindowMs: 1000, memtableSizeBytes: 64 * KIB });
  const put = async (i: number): Promise<string> =>
    (await node.run(node.put(`key:${i}`, valueOf(`key:${i}`), { ttlSeconds: 15 }))).code;
  for (let i = 0; i < 100; i++) assert.equal(await put(i), 'ok');
  for (let i = 100; i < 200; i++) {
    leaveFree(machine, 0);
    await put(i);
    await machine.scheduler.runFor(50);
  }
  leaveFree(machine, 0);
  assert.equal(await put(0), 'disk_full');
  await machine.scheduler.runFor(45_000);
  assert.equal(await put(0), 'ok');
  assert.ok(machine.disk.paths().includes('/data/cairn.ballast.start'));
});

test('Rule full-disks-can-be-emptied: deleted values stay for the history window, and a restart frees no reserve', async () => {
  const options = { historyWindowMs: 60_000, memtableSizeBytes: 64 * KIB };
  let machine = SimMachine.first(new Prng(1));
  let node = await start(machine, options);
  leaveFree(machine, 800 * KIB);
  const put = async (i: number): Promise<string> => (await node.run(node.put(`key:${i}`, valueOf(`key:${i}`)))).code;
  let count = 0;
  while ((await put(count)) === 'ok') {
    count++;
    await machine.scheduler.runFor(20);
  }
  machine = machine.restart(new Prng(2));
  node = await start(machine, options);
  for (let i = 0; i < count; i++) assert.equal((await node.run(node.delete(`key:${i}`))).code, 'ok');
  await machine.scheduler.runFor(50_000);
  assert.equal(await put(0), 'disk_full');
  await machine.scheduler.runFor(30_000);
  assert.equal(await put(0), 'ok');
});

test('a full single node gets no advice about other nodes, and has no time of recovery', async () => {
  const texts: string[] = [];
  const record = (fields: object, text: string): void => void texts.push(`${text} ${JSON.stringify(fields)}`);
  const machine = SimMachine.first(new Prng(1));
  const node = await start(machine, { logger: { ...SILENT_LOGGER, info: record, warn: record } });
  const watchStatus = async (seconds: number): Promise<string[]> => {
    let problems: NodeProblem[] = [];
    for (let i = 0; i < 4 * seconds; i++) {
      await machine.scheduler.runFor(250);
      const { slow } = node.service.status();
      problems = problemsOf({ id: 'n1', ...(slow && { slow }) });
      texts.push(...problems.map(({ summary, advice }) => `${summary}. ${advice}`));
    }
    return problems.map(({ kind }) => kind);
  };
  texts.length = 0;
  leaveFree(machine, 0);
  for (let i = 0; (await node.run(node.put(`key:${i}`, valueOf(`key:${i}`)))).code === 'ok'; i++) leaveFree(machine, 0);
  assert.deepEqual(await watchStatus(5), ['full']);
  machine.disk.capacityBytes = Infinity;
  assert.deepEqual(await watchStatus(8), []);
  assert.match(texts.join('\n'), /n1 has a full disk. Free disk space/);
  assert.doesNotMatch(texts.join('\n'), /lead|replica|slow|recovering/);
});
