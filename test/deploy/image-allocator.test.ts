import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { root } from '../../bench/runner/child.ts';
import { localPort } from '../../bench/runner/loopback.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { allocatorVariables } from './image-allocator.ts';

const ON_LINUX = { skip: process.platform !== 'linux' && 'needs Linux' };

async function doctor(t: TestContext, variables: NodeJS.ProcessEnv): Promise<{ stdout: string; stderr: string }> {
  const flags = ['--data-dir', temporaryDirectory(t), '--syncs', '1', '--ports', String(await localPort())];
  const command = [join(root, 'dist/src/cli/cairn.js'), 'doctor', '-o', 'raw', ...flags];
  return spawnSync(process.execPath, command, { encoding: 'utf8', env: { ...process.env, ...variables } });
}

test("jemalloc accepts the image's settings, and doctor names it", ON_LINUX, async (t) => {
  const { stdout, stderr } = await doctor(t, allocatorVariables());
  if (stderr.includes("'libjemalloc.so.2' from LD_PRELOAD")) return t.skip('libjemalloc2 is not installed');
  assert.match(stdout, /^ok\tallocator\tjemalloc$/m);
  assert.doesNotMatch(stderr, /<jemalloc>/);
});

test("doctor names glibc's allocator if the preloaded library is missing", ON_LINUX, async (t) => {
  const { stdout } = await doctor(t, { LD_PRELOAD: join(temporaryDirectory(t), 'libjemalloc.so.2') });
  assert.match(stdout, /^ok\tallocator\tglibc/m);
});

test("the systemd unit and the docs show the image's allocator settings", () => {
  for (const file of ['deploy/cairn.service', 'docs/operate/tune.md']) {
    assert.deepEqual(allocatorVariables(file), allocatorVariables(), file);
  }
});
