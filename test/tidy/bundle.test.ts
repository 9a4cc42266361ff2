import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { MUTATIONS } from '../../src/base/mutations.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { projectRoot } from './source-tree.ts';

test("the server's bundle has no planted bug, and no means to plant one", () => {
  const bundle = path.join(projectRoot(), 'dist/bundle');
  const files = (fs.readdirSync(bundle, { recursive: true }) as string[]).filter((file) => file.endsWith('.js'));
  const traces = new RegExp(`bugPlanted|plantMutations|"(?:${Object.keys(MUTATIONS).join('|')})"`);
  assert.ok(files.includes(path.join('workers', 'lsm-worker.js')));
  for (const file of files)
    assert.equal(traces.exec(fs.readFileSync(path.join(bundle, file), 'utf8'))?.[0], undefined, file);
});

test('a wrong import is reported with the name of its source, and the last bundle stays', (t) => {
  const root = temporaryDirectory(t);
  for (const folder of ['dist/src/cli', 'dist/workers', 'dist/bundle'])
    fs.mkdirSync(path.join(root, folder), { recursive: true });
  fs.cpSync(path.join(projectRoot(), 'scripts'), path.join(root, 'scripts'), { recursive: true });
  fs.symlinkSync(path.join(projectRoot(), 'node_modules'), path.join(root, 'node_modules'));
  fs.writeFileSync(path.join(root, 'dist/src/cli/program.js'), "import './gone.js';\n");
  const { status, stderr } = spawnSync(process.execPath, ['scripts/bundle.mjs'], { cwd: root, encoding: 'utf8' });
  assert.equal(stderr, 'src/cli/program.ts:1:8: Could not resolve "./gone.ts"\n');
  assert.equal(status, 1);
  assert.ok(fs.existsSync(path.join(root, 'dist/bundle')));
});
