import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { MUTATIONS } from '../../src/base/mutations.ts';
import { projectRoot } from './source-tree.ts';

test("the server's bundle has no planted bug, and no means to plant one", () => {
  const bundle = path.join(projectRoot(), 'dist/bundle');
  const files = (fs.readdirSync(bundle, { recursive: true }) as string[]).filter((file) => file.endsWith('.js'));
  const traces = new RegExp(`bugPlanted|plantMutations|"(?:${Object.keys(MUTATIONS).join('|')})"`);
  assert.ok(files.includes(path.join('workers', 'lsm-worker.js')));
  for (const file of files)
    assert.equal(traces.exec(fs.readFileSync(path.join(bundle, file), 'utf8'))?.[0], undefined, file);
});
