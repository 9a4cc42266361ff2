import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { projectRoot } from './source-tree.ts';

test('the first install refuses a lock file that lacks a dependency of package.json', (t) => {
  const root = temporaryDirectory(t);
  const write = (file: string, json: object): void => {
    fs.mkdirSync(path.dirname(path.join(root, file)), { recursive: true });
    fs.writeFileSync(path.join(root, file), JSON.stringify(json));
  };
  write('package.json', { name: 'checkout', dependencies: { unlocked: 'file:unlocked' } });
  write('package-lock.json', { name: 'checkout', lockfileVersion: 3, packages: { '': { name: 'checkout' } } });
  write('unlocked/package.json', { name: 'unlocked', version: '1.0.0' });
  fs.cpSync(path.join(projectRoot(), 'scripts/prepare.mjs'), path.join(root, 'scripts/prepare.mjs'));
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_/i.test(name))),
    npm_config_cache: path.join(root, 'cache'),
    npm_config_offline: 'true',
    npm_config_audit: 'false',
    npm_config_update_notifier: 'false',
  };
  const { status, stderr } = spawnSync(process.execPath, ['scripts/prepare.mjs'], { cwd: root, env, encoding: 'utf8' });
  assert.equal(status, 1);
  assert.match(stderr, /Missing: unlocked@1\.0\.0 from lock file/);
  assert.equal(fs.existsSync(path.join(root, 'node_modules/unlocked')), false);
});
