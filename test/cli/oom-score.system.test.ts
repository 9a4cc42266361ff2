import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { projectRoot } from '../tidy/source-tree.ts';

const PRINT_SCORE = `import { readFileSync, writeSync } from 'node:fs';
  process.on('exit', () => writeSync(1, 'score ' + readFileSync('/proc/self/oom_score_adj')));`;

test('Linux kills `backup verify` and `sql` before their node', { skip: process.platform !== 'linux' }, (t) => {
  const cairn = ['--import', `data:text/javascript,${PRINT_SCORE}`, join(projectRoot(), 'dist/src/cli/cairn.js')];
  for (const words of [
    ['backup', 'verify', temporaryDirectory(t)],
    ['sql', 'SELECT 1'],
  ]) {
    const { stdout } = spawnSync(process.execPath, [...cairn, ...words], { encoding: 'utf8' });
    assert.match(stdout, /^score 1000$/m, words.join(' '));
  }
});
