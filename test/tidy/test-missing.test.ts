import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { lacksPublicData } from '../encoding/json/public-data.js';
import { temporaryDirectory } from '../integration/data-directory.js';
import { projectRoot } from './source-tree.js';

for (const [cause, skip, exitCode] of [
  ['a missing program', 'etcd is not installed', 1],
  ['a missing public test suite', lacksPublicData('no-such-suite'), 1],
  ['another reason', 'needs Linux', 0],
] as const) {
  test(`a run that requires programs exits with ${exitCode} after a skip for ${cause}`, (t) => {
    const file = path.join(temporaryDirectory(t), 'a.test.cjs');
    fs.writeFileSync(file, `require('node:test')('outer', (t) => t.test('inner', ${JSON.stringify({ skip })}));`);
    const words = ['--test', '--test-reporter=./scripts/test-missing.mjs', file];
    const { status, stdout } = spawnSync(process.execPath, words, { cwd: projectRoot(), env: {}, encoding: 'utf8' });
    assert.deepEqual([status, stdout.includes(`inner: ${skip}`)], [exitCode, exitCode === 1]);
  });
}
