import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { projectRoot } from './source-tree.ts';

function read(file: string): unknown {
  return JSON.parse(fs.readFileSync(path.join(projectRoot(), file), 'utf8'));
}

test('package.json denies the install script of each dependency that has one', () => {
  const { packages } = read('package-lock.json') as { packages: Record<string, { hasInstallScript?: boolean }> };
  const { allowScripts } = read('package.json') as { allowScripts: unknown };
  const names = Object.entries(packages)
    .filter(([, { hasInstallScript }]) => hasInstallScript === true)
    .map(([folder]) => folder.split('node_modules/').at(-1)!);
  assert.deepEqual(allowScripts, Object.fromEntries(names.map((name) => [name, false])));
});
