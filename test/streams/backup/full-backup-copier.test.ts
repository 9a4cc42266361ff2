import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { Prng } from '../../../sim/prng.ts';
import { readMorsel } from '../../../src/database/reads/table-reads.ts';
import { joinChunks } from '../../../src/streams/backup/write/backup-chunks.ts';
import { sleep } from '../../../src/ports/backoff.ts';
import type { JobMap } from '../../../src/ports/executor.ts';
import { SimNode } from '../../server/node/sim-node.ts';
import { INLINE_COMPRESSOR } from '../../../sim/ports/inline-compressor.ts';
import { MemoryTarget } from '../../../sim/ports/memory-target.ts';
import { SimExecutor } from '../../../sim/ports/sim-executor.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';

const PLAN = { address: '/backup', settings: {}, keep: '7d', baseEveryMs: 3_600_000 };
const PART_BYTES = 1000;
const NO_KEY = new Uint8Array(0);

/** Whether a full backup is marked as complete on a target that refuses its parts. */
async function isCompleteWithoutParts(): Promise<boolean> {
  const machine = SimMachine.first(new Prng(1));
  const target = new MemoryTarget({ fault: (_call, name) => (/^base\/.*\.gz$/.test(name) ? 'fails' : null) });
  const node = await SimNode.start(machine, { backups: { openTarget: () => target, compressor: INLINE_COMPRESSOR } });
  await node.run(node.node.membership.start());
  await node.run(node.put('a', '1'));
  await node.run(node.node.backups!.set(PLAN));
  await node.run(sleep(machine.clock, 4000), 5000);
  return [...target.files.keys()].some((name) => name.endsWith('/whole.json'));
}

test('Rule backups-restore-what-was: a full backup is complete only when its last part is written', async () => {
  assert.equal(await isCompleteWithoutParts(), false);
});

/** Nine of ten keys have expired, so a morsel has too few lines for a part. All keys are in the memtable. */
async function nodeWithSparseKeys(target = new MemoryTarget()): Promise<{ node: SimNode; live: string[] }> {
  const machine = SimMachine.first(new Prng(1));
  const backups = { openTarget: () => target, compressor: INLINE_COMPRESSOR };
  const node = await SimNode.start(machine, { backups, tuning: { backups: { partBytes: PART_BYTES } } });
  await node.run(node.node.membership.start());
  const keys = Array.from({ length: 500 }, (_, i) => `k${1000 + i}`);
  const live = keys.filter((key) => key.endsWith('0'));
  const expiresAtMs = machine.clock.wallMs() + 5000;
  const puts = keys.map((key) => node.put(key, '1', live.includes(key) ? {} : { expiresAtMs }));
  for (const { code } of await node.run(Promise.all(puts))) assert.equal(code, 'ok');
  await node.run(sleep(machine.clock, 6000), 7000);
  return { node, live };
}

function keysOf(lines: Uint8Array): string[] {
  const texts = Buffer.from(lines).toString().split('\n').slice(0, -1);
  return texts.map((text) => (JSON.parse(text) as { key: string }).key);
}

test('Rule pieces-show-the-timestamp: a backup fills its parts from several morsels, without a flush', async (t) => {
  const target = new MemoryTarget();
  const { node, live } = await nodeWithSparseKeys(target);
  const flushes = t.mock.method(node.node.engine, 'flush').mock;
  const morsels = t.mock.method(node.node.engine, 'shareMorsel').mock;
  await node.run(node.node.backups!.set(PLAN));
  await node.run(sleep(node.machine.clock, 4000), 5000);
  const files = [...target.files].filter(([name]) => name.startsWith('base/'));
  const parts = files.filter(([name]) => name.endsWith('.gz')).map(([, bytes]) => gunzipSync(bytes));
  assert.deepEqual(parts.flatMap(keysOf), live);
  assert.ok(parts.length > 2 && morsels.callCount() > 2 * parts.length);
  for (const { length } of parts.slice(0, -1)) assert.ok(length >= PART_BYTES && length < PART_BYTES + 100);
  const [, summary] = files.find(([name]) => name.endsWith('/whole.json'))!;
  assert.equal((JSON.parse(Buffer.from(summary).toString()) as { count: number }).count, live.length);
  assert.equal(flushes.callCount(), 0);
});

test('a chunk for another node is filled from several morsels', async () => {
  const { node, live } = await nodeWithSparseKeys();
  const tables = await node.run(node.service.openTables());
  const found: string[] = [];
  for (let next: Uint8Array | null = NO_KEY; next !== null;) {
    const part: ReturnType<typeof joinChunks> = joinChunks(await node.run(tables.chunks(next, PART_BYTES)));
    assert.ok(part.next === null || part.lines.length >= PART_BYTES);
    found.push(...keysOf(part.lines));
    next = part.next;
  }
  assert.deepEqual(found, live);
  tables.close();
});

test('Rule pieces-show-the-timestamp: a morsel of a backup is cut only after the wait for intents', async (t) => {
  const node = await SimNode.start(SimMachine.first(new Prng(1)));
  const tables = await node.run(node.service.openTables());
  const morsels = t.mock.method(node.node.engine, 'shareMorsel').mock;
  const cutDuringWait: number[] = [];
  const gate = { pass: () => sleep(node.machine.clock, 10).then(() => void cutDuringWait.push(morsels.callCount())) };
  await node.run(readMorsel({ ...tables.localReplicas()!, gate }, NO_KEY, PART_BYTES, () => Promise.resolve()));
  assert.deepEqual([cutDuringWait, morsels.callCount()], [[0], 1]);
  tables.close();
});

test('parts are compressed in parallel, and written in order although a later part is compressed first', async (t) => {
  const written: string[] = [];
  const target = new MemoryTarget({
    fault(call, name) {
      if (call === 'write' && /^base\/.*\.gz$/.test(name)) written.push(name);
      return null;
    },
  });
  const machine = SimMachine.first(new Prng(1));
  const backups = { openTarget: () => target, compressor: INLINE_COMPRESSOR };
  const node = await SimNode.start(machine, { backups, workers: 3, tuning: { backups: { partBytes: PART_BYTES } } });
  await node.run(node.node.membership.start());
  const keys = Array.from({ length: 300 }, (_, i) => `k${1000 + i}`);
  await node.run(Promise.all(keys.map((key) => node.put(key, '1'))));
  const { run } = SimExecutor.prototype;
  let [packs, running, mostRunning] = [0, 0, 0];
  t.mock.method(SimExecutor.prototype, 'run', async function (this: unknown, ...job: Parameters<typeof run>) {
    if (job[0] !== 'packPart') return run.apply(this, job);
    mostRunning = Math.max(mostRunning, ++running);
    await sleep(machine.clock, 200 - 60 * (packs++ % 3));
    return run.apply(this, job).finally(() => running--);
  });
  await node.run(node.node.backups!.set(PLAN));
  await node.run(sleep(machine.clock, 4000), 5000);
  assert.deepEqual([written, mostRunning], [written.toSorted(), 4]);
  assert.deepEqual(
    written.flatMap((name) => keysOf(gunzipSync(target.files.get(name)!))),
    keys,
  );
});

test('a full backup that has failed does not go on retrying the uploads of its earlier parts', async (t) => {
  const tried = new Set<string>();
  const target = new MemoryTarget({
    fault(call, name) {
      if (call !== 'write' || !/^base\/.*\.gz$/.test(name)) return null;
      tried.add(name);
      return 'fails';
    },
  });
  const machine = SimMachine.first(new Prng(1));
  const backups = { openTarget: () => target, compressor: INLINE_COMPRESSOR };
  const node = await SimNode.start(machine, { backups, workers: 3, tuning: { backups: { partBytes: PART_BYTES } } });
  await node.run(node.node.membership.start());
  for (const key of ['a', 'b']) await node.run(node.put(key, JSON.stringify('x'.repeat(PART_BYTES))));
  const { run } = SimExecutor.prototype;
  let packs = 0;
  t.mock.method(SimExecutor.prototype, 'run', function (this: SimExecutor<JobMap>, ...job: Parameters<typeof run>) {
    if (job[0] === 'packPart' && ++packs === 2) this.killNext('after');
    return run.apply(this, job);
  });
  await node.run(node.node.backups!.set(PLAN));
  await node.run(sleep(machine.clock, 12_000), 13_000);
  tried.clear();
  await node.run(sleep(machine.clock, 3000), 4000);
  assert.deepEqual([packs, tried.size], [4, 1]);
});
