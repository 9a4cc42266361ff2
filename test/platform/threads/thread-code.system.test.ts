import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { readPoolCode } from '../../../src/platform/threads/thread-code.ts';
import { PiscinaExecutor } from '../../../src/platform/threads/piscina-executor.ts';

test("the stack of a job's error names its functions, and their lines in the bundled file", async (t) => {
  const executor = new PiscinaExecutor({ ...readPoolCode(), backgroundThreads: 1 });
  t.after(() => executor.close());
  await assert.rejects(executor.run('prepareArena', null, 'urgent'), ({ cause }: { cause: Error }) => {
    const [, url, line] = /at prepareArena \((file:.+\/lsm-worker\.js):(\d+):\d+\)/.exec(cause.stack!) ?? [];
    assert.ok(url !== undefined, cause.stack);
    assert.match(readFileSync(new URL(url), 'utf8').split('\n')[Number(line) - 1]!, /\binput\b/);
    return true;
  });
});
