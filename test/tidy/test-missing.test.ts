import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test, { type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { projectRoot } from './source-tree.ts';

const REPORTER = './scripts/test-missing.mjs';
const { ALLOWED_SKIPS } = (await import(pathToFileURL(path.join(projectRoot(), REPORTER)).href)) as {
  ALLOWED_SKIPS: readonly string[];
};

/** Runs a test file, and returns the exit code and the lines that name tests. */
function run(t: TestContext, source: string): [status: number | null, lines: string[]] {
  const file = path.join(temporaryDirectory(t), 'a.test.cjs');
  fs.writeFileSync(file, `const { describe, test } = require('node:test');\n${source}`);
  const words = ['--test', `--test-reporter=${REPORTER}`, file];
  const { status, stdout } = spawnSync(process.execPath, words, { cwd: projectRoot(), env: {}, encoding: 'utf8' });
  return [status, stdout.split('\n').filter((line) => line.startsWith('✖'))];
}

test('every kind of skip fails a run that requires programs, whatever its reason', (t) => {
  const source = `
    test('outer', (t) => t.test('inner', { skip: 'needs Linux' }));
    test('late', (t) => t.skip('etcd is not installed'));
    test('silent', { skip: true });
    describe('suite', { skip: 'too slow' }, () => {});
    test('unfinished', { todo: 'fails' }, () => { throw new Error(); });`;
  const lines = [
    '✖ inner: needs Linux',
    '✖ late: etcd is not installed',
    '✖ silent: no reason is given',
    '✖ suite: too slow',
    '✖ unfinished: fails',
  ];
  assert.deepEqual(run(t, source), [1, lines]);
});

test('a run that requires programs passes if it skips only listed tests', (t) => {
  const source = `
    test('runs', { skip: false }, () => {});
    test(${JSON.stringify(ALLOWED_SKIPS[0])}, { skip: 'Docker is missing' });`;
  assert.deepEqual(run(t, source), [0, []]);
});

test('each allowed skip is the name of exactly one test', () => {
  const folder = path.join(projectRoot(), 'test');
  const sources = (fs.readdirSync(folder, { recursive: true }) as string[])
    .filter((file) => file.endsWith('.test.ts'))
    .map((file) => fs.readFileSync(path.join(folder, file), 'utf8'))
    .join('\n');
  for (const name of ALLOWED_SKIPS) assert.equal(sources.split(`'${name}'`).length - 1, 1, name);
});
