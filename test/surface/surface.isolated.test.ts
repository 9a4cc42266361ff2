import assert from 'node:assert/strict';
import test from 'node:test';
import { builtSurface, listedSurface, sorted, SURFACE_FILE, without } from './surface.js';

const listed = listedSurface();
const built = await builtSurface();

test('the product has every line of the public surface', () => {
  const lost = without(listed, built);
  const remedy = 'Bring them back. If users gain from their removal, delete the lines, and add a row to the changelog';
  assert.ok(lost.length === 0, `the product has lost these lines of ${SURFACE_FILE}. ${remedy}:\n${lost.join('\n')}`);
});

test('the file has every line of the product', () => {
  const added = without(built, listed);
  const remedy = 'If they are meant to be public, run `npm run surface`';
  assert.ok(added.length === 0, `${SURFACE_FILE} lacks these lines. ${remedy}:\n${added.join('\n')}`);
});

test('the file is sorted, and has each line once', () => {
  assert.ok(listed.join('\n') === sorted(listed).join('\n'), `run \`npm run surface\` to sort ${SURFACE_FILE}`);
});
