import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { importsOf } from '../../../tidy/imports.ts';
import { projectRoot, readSourceTree } from '../../../tidy/source-tree.ts';
import { runCli } from '../../run-cli.ts';

test('cairn sim passes its options on to the simulator, and gives its exit code', async () => {
  const help = await runCli(['sim', '--help']);
  assert.equal(help.code, 0);
  assert.match(help.out, /^cairn sim \[--seeds N\][^]*Examples:\n {2}cairn sim --seeds 20/);
  const wrong = await runCli(['sim', '--seeds', 'many']);
  assert.deepEqual([wrong.code, wrong.out], [2, '']);
  assert.match(wrong.err, /^--seeds: expected a number, found "many"/);
  const found = await runCli(['sim', '--seeds', '1', '--mutation', 'raft-ack-before-durable', '--json']);
  // Progress is told only of runs that take long.
  assert.match(found.err, /^(\d+\/\d+ seeds, .*\n)*$/);
  assert.equal(found.code, 1);
  const { failure } = JSON.parse(found.out) as { failure: { replay: string } };
  assert.equal(failure.replay, 'cairn sim --replay 1 --mutation raft-ack-before-durable');
});

test('a bug that only a release could plant is accepted with a warning', async () => {
  const { code, err } = await runCli(['sim', '--list-mutations', '--mutation', 'job-owner-ignored']);
  assert.equal(code, 0);
  assert.match(err, /^warning: the bug "job-owner-ignored" can no longer be planted/);
});

test('the package has every module that the simulator and the command load', () => {
  const root = projectRoot();
  const { files } = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8')) as { files: string[] };
  const folders = files.flatMap((pattern) => /^dist\/([\w/-]+)(?:\/\*\*\/\*\.js)?$/.exec(pattern)?.[1] ?? []);
  assert.ok(folders.includes('sim'));
  const imports = importsOf(readSourceTree(root)).filter(({ target }) => target !== null);
  const loaded = new Set<string>();
  const visit = (file: string): void => {
    if (loaded.has(file)) return;
    loaded.add(file);
    for (const { from, target } of imports) if (from === file) visit(target!);
  };
  visit('sim/main.ts');
  visit('src/cli/cairn.ts');
  assert.ok(loaded.size > 100, `${loaded.size} modules`);
  for (const file of loaded) {
    const isNamed = files.includes(`dist/${file.replace(/\.ts$/, '.js')}`);
    const isInFolder = folders.some((folder) => file.startsWith(`${folder}/`));
    assert.ok((isNamed || isInFolder) && !file.endsWith('.test.ts'), file);
  }
});
