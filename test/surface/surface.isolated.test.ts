import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { diffArrays } from 'diff';
import { projectRoot } from '../tidy/source-tree.ts';
import { builtSurface, SURFACE_FILE } from './surface.ts';

test('the public surface is the listed one', async () => {
  const listed = readFileSync(join(projectRoot(), SURFACE_FILE), 'utf8').trimEnd().split(/\r?\n/);
  const changes = diffArrays(listed, await builtSurface())
    .filter(({ added, removed }) => added || removed)
    .flatMap(({ added, value }) => value.map((line) => `${added ? '+' : '-'} ${line}`));
  const remedy = 'If that is intended, run `npm run surface`, and add each removal to the changelog';
  assert.ok(changes.length === 0, `the product differs from ${SURFACE_FILE}. ${remedy}:\n${changes.join('\n')}`);
});
