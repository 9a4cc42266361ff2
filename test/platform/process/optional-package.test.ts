import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { installRemedy, isInstalled } from '../../../src/platform/process/optional-package.js';
import { temporaryDirectory } from '../../integration/data-directory.js';

test('the remedy fits a clone, a project, a global install and npx', (t) => {
  const home = temporaryDirectory(t);
  const remedy = (root: string): string => installRemedy(path.join(home, root), 'duck', '1');
  mkdirSync(path.join(home, 'shop'));
  writeFileSync(path.join(home, 'shop/package.json'), '{}');
  assert.match(remedy("Ann's cairn"), /cd '.*Ann'\\''s cairn' && npm run build -- --with duck$/);
  assert.match(remedy('shop/node_modules/cairn-kv'), /cd .*\/shop'? && npm install duck@1$/);
  assert.match(remedy('local/lib/node_modules/cairn-kv'), /npm install --global --prefix .*\/local'? duck@1$/);
  assert.match(remedy('.npm/_npx/1f/node_modules/cairn-kv'), /npx --package=duck@1 .* --allow-git=all cairn /);
});

test('a package counts as installed only if Cairn can import it', () => {
  assert.equal(isInstalled('pino'), true);
  assert.equal(isInstalled('@cairn-kv/absent'), false);
});
