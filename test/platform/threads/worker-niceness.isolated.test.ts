import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';
import { test } from 'node:test';
import type { EngineJobs } from '../../../src/storage/engine/jobs/jobs.ts';
import { readPoolCode } from '../../../src/platform/threads/thread-code.ts';
import { PiscinaExecutor } from '../../../src/platform/threads/piscina-executor.ts';

const ARENA_BYTES = 1 << 20;
/**
 * Above that of compactions, which so may only be left as it is: a user without rights can't lower
 * it.
 */
const NICENESS = 15;

/**
 * Of all threads of this process: the 19th field of `stat`, the 17th behind the name in brackets.
 */
function nicenessOfThreads(): number[] {
  return readdirSync('/proc/self/task').map((thread) => {
    const text = readFileSync(`/proc/self/task/${thread}/stat`, 'utf8');
    return Number(text.slice(text.lastIndexOf(')') + 2).split(' ')[16]);
  });
}

test(
  'queries run at the priority of the process, and exports below it',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const executor = new PiscinaExecutor<EngineJobs>({ ...readPoolCode(), backgroundThreads: 1 });
    t.after(() => executor.close());
    const nicerThreads = (): number => nicenessOfThreads().filter((niceness) => niceness > getPriority()).length;
    const job = { buffer: new SharedArrayBuffer(ARENA_BYTES), recycled: true };
    await executor.run('prepareArena', job, 'query');
    assert.equal(nicerThreads(), 0);
    await executor.run('prepareArena', job, 'scan');
    assert.equal(nicerThreads(), getPriority() < 19 ? 1 : 0);
  },
);

test('the worker of a process that was started with a high niceness does not lower it', async (t) => {
  if (process.platform !== 'linux') {
    t.diagnostic("niceness is a thread's own on Linux only");
    return;
  }
  // New threads begin with that of the thread that makes them.
  const inherited = getPriority();
  const own = Math.max(NICENESS, inherited);
  setPriority(own);
  const before = nicenessOfThreads().length;
  const executor = new PiscinaExecutor<EngineJobs>({ ...readPoolCode(), backgroundThreads: 1 });
  t.after(() => executor.close());
  const buffer = new SharedArrayBuffer(ARENA_BYTES);
  await executor.run('prepareArena', { buffer, recycled: true }, 'background');
  const all = nicenessOfThreads();
  assert.ok(all.length > before, 'there is a worker');
  assert.deepEqual(
    all.filter((niceness) => niceness > inherited && niceness < own),
    [],
  );
});
