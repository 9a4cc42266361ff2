import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { projectRoot } from '../tidy/source-tree.ts';

test('the image can be built from the files that .dockerignore lets through', async (t) => {
  const root = projectRoot();
  const context = temporaryDirectory(t);
  const rules = fs.readFileSync(path.join(root, '.dockerignore'), 'utf8').split('\n');
  for (const rule of rules) {
    const name = rule.slice(1);
    if (rule.startsWith('!')) fs.cpSync(path.join(root, name), path.join(context, name), { recursive: true });
    else if (rule.includes('/')) fs.rmSync(path.join(context, rule), { recursive: true, force: true });
  }
  fs.symlinkSync(path.join(root, 'node_modules'), path.join(context, 'node_modules'));
  await promisify(execFile)(process.execPath, ['scripts/prepare.mjs'], { cwd: context });
  assert.ok(fs.existsSync(path.join(context, 'dist/src/cli/cairn.js')));
});
