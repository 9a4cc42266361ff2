// `npm test [-- WORD... [--node-test-flag=value]...]` and `npm run test:system`: prepares what is
// missing, then runs the compiled tests of one suite (test-suites.mjs) with node:test. Words choose
// test files of any suite by a part of their path, and each of them gets a process of its own.
// Anything else that starts with a dash goes on to node:test. Limits by environment:
//   CAIRN_TEST_CONCURRENCY      test processes at once (default: the cores and one more)
//   CAIRN_TEST_TIMEOUT_SECONDS  for one test process, to end one that hangs (default: 600)
import { spawn } from 'node:child_process';
import os from 'node:os';
import { list, prepare, root } from './prepare.mjs';
import { largePackagesOf, shareProcesses, suiteOf } from './test-suites.mjs';

prepare();
const given = process.argv.slice(2);
const suite = given.includes('--system') ? 'system' : 'plain';
const flags = given.filter((word) => word.startsWith('-') && word !== '--system');
const words = given.filter((word) => !word.startsWith('-'));
// Node 20's runner takes no globs, so the files are named.
const all = list('dist/test', (name) => name.endsWith('.test.js'));
const isChosen = (file) => (words.length === 0 ? suiteOf(file) === suite : words.some((word) => file.includes(word)));
const chosen = all.filter(isChosen);
const largePackages = largePackagesOf(chosen);
if (largePackages.length > 0) prepare(largePackages);
// System tests are long, so sharing would save little and come near the time limit of a process.
const files = words.length === 0 && suite === 'plain' ? shareProcesses(chosen) : chosen;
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

function positive(name, otherwise) {
  const text = process.env[name];
  if (text === undefined || text === '') return otherwise;
  const value = Number(text);
  if (Number.isInteger(value) && value > 0) return value;
  process.stderr.write(`cairn: ${name} must be a whole number above 0, found "${text}"\n`);
  process.exit(1);
}
