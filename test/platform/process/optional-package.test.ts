import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isInstalled } from '../../../src/platform/process/optional-package.ts';

test('a package counts as installed only if Cairn can import it', () => {
  assert.equal(isInstalled('pino'), true);
  assert.equal(isInstalled('@cairn-kv/absent'), false);
});
