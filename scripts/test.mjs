// `npm test [-- WORD... [--node-test-flag=value]...]`: prepares what is missing, then runs the
// compiled tests with node:test. Words choose test files by a part of their path; anything that
// starts with a dash goes on to node:test. Limits by environment:
//   CAIRN_TEST_CONCURRENCY      test files at once (default: the cores and one more)
//   CAIRN_TEST_TIMEOUT_SECONDS  for one test file, to end one that hangs (default: 600)
import { spawn } from 'node:child_process';
import os from 'node:os';
import { list, prepare, root } from './prepare.mjs';

// node:test starts files in the order given. Long ones start first, so no core is idle at the end.
const LONGEST_FIRST = ['chaos', 'integration', 'console', 'deploy', 'sim', 'cli'];

prepare();
const given = process.argv.slice(2);
const flags = given.filter((word) => word.startsWith('-'));
const words = given.filter((word) => !word.startsWith('-'));
// Node 20's runner takes no globs, so the files are named.
const files = list('dist/test', (name) => name.endsWith('.test.js')).filter(
  (file) => words.length === 0 || words.some((word) => file.includes(word)),
);
files.sort((a, b) => rankOf(a) - rankOf(b));
if (files.length === 0) {
  process.stderr.write(`cairn: no test file matches ${words.length === 0 ? 'test/**/*.test.ts' : words.join(', ')}\n`);
  process.exit(1);
}
// Files that start real nodes wait for disks, elections and signals. One more file uses the cores
// meanwhile.
const concurrency = positive('CAIRN_TEST_CONCURRENCY', os.availableParallelism() + 1);
const timeoutMs = positive('CAIRN_TEST_TIMEOUT_SECONDS', 600) * 1000;
// The tests and all that they start inherit its variables.
await import('../dist/test/platform/backup/no-aws.js');
const runner = spawn(
  process.execPath,
  [
    '--enable-source-maps',
    '--import=./scripts/light-node-test.mjs',
    '--test-reporter=spec',
    '--test',
    `--test-concurrency=${concurrency}`,
    `--test-timeout=${timeoutMs}`,
    ...flags,
    ...files,
  ],
  { cwd: root, stdio: ['ignore', 'inherit', 'inherit'] },
);
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => runner.kill(signal));
runner.on('close', (code, signal) => {
  if (signal !== null) process.stderr.write(`cairn: node:test was ended by ${signal}\n`);
  process.exit(code ?? 1);
});

function rankOf(file) {
  const rank = LONGEST_FIRST.indexOf(file.split('/')[2]);
  return rank === -1 ? LONGEST_FIRST.length : rank;
}

function positive(name, otherwise) {
  const text = process.env[name];
  if (text === undefined || text === '') return otherwise;
  const value = Number(text);
  if (Number.isInteger(value) && value > 0) return value;
  process.stderr.write(`cairn: ${name} must be a whole number above 0, found "${text}"\n`);
  process.exit(1);
}
