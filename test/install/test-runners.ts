import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { temporaryDirectory, until } from '../integration/data-directory.ts';
import { projectRoot } from '../tidy/source-tree.ts';

const run = promisify(execFile);
const FILES = ['a', 'b'];

/** The second node is never stopped. Each file leaves a mark, so that a runner that finds no test fails too. */
const TESTS = `
  test('a file has a node of its own', async () => {
    const db = await startCairn({ historyWindow: '1m' });
    await db.client.put('only', 1, { ifAbsent: true });
    if (!(await fetch(db.url + '/api/v1/kv/only')).ok) throw new Error('the key is missing');
    await db.stop();
    await startCairn();
    process.getBuiltinModule('node:fs').appendFileSync('passed', '.');
  }, 60_000);`;
const IMPORT = "import { startCairn } from 'cairn-kv/testing';";

const RUNNERS = {
  node: { head: `import { test } from 'node:test';${IMPORT}`, type: 'mjs', args: ['--test', '--test-concurrency=2'] },
  vitest: {
    head: `import { test } from 'vitest';${IMPORT}`,
    type: 'mjs',
    args: ['../node_modules/vitest/vitest.mjs', 'run', '--maxWorkers=2'],
  },
  jest: {
    head: "const { startCairn } = require('cairn-kv/testing'); jest.useFakeTimers({ advanceTimers: true });",
    type: 'js',
    args: ['../node_modules/jest/bin/jest.js', '--maxWorkers=2', '--config={}'],
  },
};

/** Runs parallel test files in each runner. The package is in the node_modules of `installed`. */
export async function checkTestRunners(t: TestContext, installed: string): Promise<void> {
  const project = path.join(installed, 'test-runners');
  fs.cpSync(path.join(projectRoot(), 'test/install/test-runners'), project, { recursive: true });
  await run('npm', ['ci', '--ignore-scripts', '--prefer-offline', '--prefix', project], { cwd: project });
  for (const [runner, { head, type, args }] of Object.entries(RUNNERS)) {
    const [cwd, temporary] = [path.join(project, runner), temporaryDirectory(t)];
    fs.mkdirSync(cwd);
    for (const name of FILES) fs.writeFileSync(path.join(cwd, `${name}.test.${type}`), head + TESTS);
    await run(process.execPath, args, {
      cwd,
      env: { ...process.env, NODE_TEST_CONTEXT: undefined, TMPDIR: temporary },
    });
    assert.equal(fs.readFileSync(path.join(cwd, 'passed'), 'utf8').length, FILES.length, runner);
    await until(`${runner} leaves no node`, () => !fs.readdirSync(temporary).some((name) => name.startsWith('cairn-')));
  }
}
