import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { after, test } from 'node:test';
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { CairnError } from '../../../src/base/errors.ts';
import { takeFailedOpens } from '../../../src/platform/disk/failed-opens.ts';
import { PiscinaExecutor } from '../../../src/platform/threads/piscina-executor.ts';
import { DiskError } from '../../../src/ports/disk.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';
import type { TestJobs } from './executor-worker.ts';

const executors: PiscinaExecutor<TestJobs>[] = [];
after(() => Promise.all(executors.map((executor) => executor.close())));

function newExecutor(options: { readonly idleMs?: number } = {}): PiscinaExecutor<TestJobs> {
  const workerUrl = new URL('./executor-worker.ts', import.meta.url);
  const executor = new PiscinaExecutor<TestJobs>({ workerUrl, backgroundThreads: 1, ...options });
  executors.push(executor);
  return executor;
}

test('a job runs in a worker and answers', async () => {
  assert.equal(await newExecutor().run('echo', 'hello', 'background'), 'hello');
});

test('neither an urgent job nor a scan waits for background jobs, and these keep their order', async () => {
  const executor = newExecutor();
  const shared = new SharedArrayBuffer(64);
  const words = new Int32Array(shared);
  const jobs = [1, 2, 3].map((number) => executor.run('append', { shared, number }, 'background'));
  assert.equal(await executor.run('echo', 'beside them', 'urgent'), 'beside them');
  assert.equal(await executor.run('echo', 'a scan', 'scan'), 'a scan');
  assert.equal(words[1], 0);
  Atomics.store(words, 0, 1);
  Atomics.notify(words, 0);
  await Promise.all(jobs);
  assert.deepEqual([...words.subarray(2, 5)], [1, 2, 3]);
});

test("a job's error keeps its class, code and message", async () => {
  const executor = newExecutor();
  await assert.rejects(executor.run('fail', 'disk', 'urgent'), (error: unknown) => {
    assert.ok(error instanceof DiskError);
    assert.equal(error.code, 'ENOSPC');
    assert.equal(error.path, '/data/a: b.sst');
    assert.equal(error.message, 'write /data/a: b.sst: ENOSPC');
    return true;
  });
  for (const [input, code, message] of [
    ['corruption', 'corruption', 'damaged data in table 7: expected a checksum, found another'],
    ['cairn', 'too_large', 'a message'],
  ] as const) {
    await assert.rejects(executor.run('fail', input, 'urgent'), (error: unknown) => {
      assert.ok(error instanceof CairnError);
      assert.equal(error.code, code);
      assert.equal(error.message, message);
      return true;
    });
  }
  await assert.rejects(executor.run('fail', 'type', 'urgent'), /a mistake/);
});

test('Rule shared-buffers-have-one-owner: a job whose worker dies is rejected as unavailable, and the next job finds a new worker', async () => {
  const executor = newExecutor();
  await assert.rejects(executor.run('die', null, 'background'), { code: 'unavailable' });
  assert.equal(await executor.run('echo', 'again', 'background'), 'again');
});

test('with idleMs a pool ends when it has no job, never under one, and the next job starts another', async () => {
  const executor = newExecutor({ idleMs: 1 });
  const first = await executor.run('thread', null, 'urgent');
  const shared = new SharedArrayBuffer(64);
  const held = executor.run('append', { shared, number: 1 }, 'urgent');
  const behind = executor.run('thread', null, 'urgent');
  // Timers fire in the order of their times, so that of the pool would have fired by then.
  await sleep(2);
  Atomics.store(new Int32Array(shared), 0, 1);
  Atomics.notify(new Int32Array(shared), 0);
  await held;
  assert.equal(await behind, first);
  await sleep(2);
  assert.notEqual(await executor.run('thread', null, 'urgent'), first);
});

test('after close a job is rejected as unavailable', async () => {
  const executor = newExecutor();
  await executor.run('echo', 'hello', 'background');
  await executor.close();
  await assert.rejects(executor.run('echo', 'late', 'urgent'), { code: 'unavailable' });
});

test('no thread starts before the first job, and close lets that job finish while its thread starts', async (t) => {
  let started = 0;
  const count = (): number => started++;
  process.on('worker', count);
  t.after(() => process.off('worker', count));
  const executor = newExecutor();
  await setImmediate();
  assert.equal(started, 0);
  const [answer] = await Promise.all([executor.run('echo', 'first', 'urgent'), executor.close()]);
  assert.deepEqual([answer, started], ['first', 1]);
});

for (const priority of ['urgent', 'background', 'query', 'scan', 'bulk'] as const) {
  test(
    `${priority} jobs are rejected while no thread can start, and run afterwards`,
    { timeout: 60_000 },
    async (t) => {
      const file = path.join(temporaryDirectory(t), 'worker.mjs');
      const executor = new PiscinaExecutor<TestJobs>({ workerUrl: pathToFileURL(file), backgroundThreads: 2 });
      executors.push(executor);
      const rejected = (): Promise<void> => assert.rejects(executor.run('echo', '', priority), { code: 'unavailable' });
      await Promise.all(Array.from({ length: 6 }, rejected));
      await rejected();
      writeFileSync(file, `export * from ${JSON.stringify(new URL('./executor-worker.ts', import.meta.url))};`);
      // A thread that began to load before the file existed may still fail.
      const echo = (): Promise<string> => executor.run('echo', 'again', priority);
      assert.equal(await echo().catch(echo).catch(echo), 'again');
    },
  );
}

test('a thread that finds no file descriptor for a package.json counts as a failed open', async (t) => {
  const file = path.join(temporaryDirectory(t), 'worker.mjs');
  writeFileSync(
    file,
    "export function runJob() { throw new Error('Cannot read package config: too many open files.'); }",
  );
  const executor = new PiscinaExecutor<TestJobs>({ workerUrl: pathToFileURL(file), backgroundThreads: 1 });
  executors.push(executor);
  takeFailedOpens();
  await assert.rejects(executor.run('echo', 'hello', 'urgent'), /could not start/);
  assert.equal(takeFailedOpens(), 1);
});
