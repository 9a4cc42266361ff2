import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { test } from 'node:test';
import { newMark } from '../../../src/platform/child-processes/process-tree.ts';

const MODULE = new URL('../../../src/platform/child-processes/process-tree.ts', import.meta.url).href;

test('a tree has its orphans, but not what an older server starts with its mark', async (t) => {
  if (!existsSync('/proc/self')) return t.skip('only /proc tells starts within a second apart');
  const mark = newMark();
  // It starts the service when a line comes, and ends it with its input. It is at least one clock tick older.
  const script = `sleep 0.02; echo; read _; ${mark}=1 sh -c 'echo $$ >&3; exec sleep 60' & read _; kill $!`;
  const server = spawn('sh', ['-c', script], { stdio: ['pipe', 'pipe', 'ignore', 'pipe'] });
  t.after(() => server.stdin!.end());
  await once(server.stdout!, 'data');
  // The tree is that of a new process, which waits for both others.
  const owner = spawn(process.execPath, [
    '--input-type=module',
    '-e',
    `const { ProcessTree } = await import(${JSON.stringify(MODULE)});
     console.log();
     process.stdin.once('data', () => console.log(JSON.stringify(new ProcessTree(undefined, '${mark}').find())));`,
  ]);
  t.after(() => owner.kill());
  await once(owner.stdout, 'data');
  const env = { ...process.env, [mark]: '1' };
  const orphan = Number(execFileSync('sh', ['-c', 'sleep 60 >/dev/null 2>&1 & echo $!'], { env }));
  t.after(() => process.kill(orphan));
  server.stdin!.write('\n');
  await once(server.stdio[3]!, 'data');
  owner.stdin.write('\n');
  assert.deepEqual(JSON.parse(String(await once(owner.stdout, 'data'))), [orphan]);
});
