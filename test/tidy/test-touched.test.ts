import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { pathToFileURL } from 'node:url';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { projectRoot } from './source-tree.ts';

interface TestTouched {
  readonly MAX_TOUCHED_FILES: number;
  readonly touchedPaths: (repository: string) => string[];
  readonly touchedTests: (candidates: readonly string[], paths: readonly string[]) => string[];
}

const script = pathToFileURL(path.join(projectRoot(), 'scripts/test-touched.mjs'));
const { MAX_TOUCHED_FILES, touchedPaths, touchedTests } = (await import(script.href)) as TestTouched;
const testFiles = (...names: string[]): string[] => names.map((name) => `test/${name}.test.ts`);
const CANDIDATES = testFiles('cli/a', 'cli/b', 'cli/sql/a', 'client/a', 'deploy/a', 'deploy/b');

test('a path chooses the tests of the nearest folder that has some', () => {
  assert.deepEqual(touchedTests(CANDIDATES, ['src/cli/sql/types/x.ts']), testFiles('cli/sql/a'));
  assert.deepEqual(touchedTests(CANDIDATES, ['src/cli/x.ts']), testFiles('cli/a', 'cli/b', 'cli/sql/a'));
  assert.deepEqual(touchedTests(CANDIDATES, ['README.md', 'src/base/x.ts']), []);
});

test('changed tests come first, and then the folders take turns by their number of changes', () => {
  const paths = ['src/client/x.ts', 'deploy/x.cfg', 'deploy/y.cfg', 'test/cli/sql/a.test.ts'];
  assert.deepEqual(touchedTests(CANDIDATES, paths), testFiles('cli/sql/a', 'deploy/a', 'client/a', 'deploy/b'));
});

test('a change to every folder adds a limited number of tests', () => {
  const names = Array.from({ length: 100 }, (_, i) => `folder-${i}/a`);
  const paths = names.flatMap((name) => [`src/${name}.ts`, `test/${name}.test.ts`]);
  assert.equal(touchedTests(testFiles(...names), paths).length, MAX_TOUCHED_FILES);
});

const skip = spawnSync('git', ['--version']).status !== 0 && 'git is not installed';

test('the touched paths ignore commit messages, and the missing history of a shallow clone', { skip }, (t) => {
  const folder = temporaryDirectory(t);
  const env = { PATH: process.env['PATH'], HOME: folder };
  const git = (...words: string[]): Buffer =>
    execFileSync('git', ['-c', 'user.name=A', '-c', 'user.email=a@example.com', ...words], { cwd: folder, env });
  git('init', '--quiet');
  assert.deepEqual(touchedPaths(folder), []);
  for (const name of ['a', 'b', 'c']) {
    fs.writeFileSync(path.join(folder, name), name);
    git('add', name);
    git('commit', '--message', name);
  }
  assert.deepEqual(touchedPaths(folder), ['c', 'b']);
  git('commit', '--amend', '--message', 'other words');
  assert.deepEqual(touchedPaths(folder), ['c', 'b']);
  for (const depth of ['1', '2']) git('clone', '--quiet', '--depth', depth, pathToFileURL(folder).href, depth);
  assert.deepEqual(touchedPaths(path.join(folder, '1')), []);
  assert.deepEqual(touchedPaths(path.join(folder, '2')), ['c']);
});
