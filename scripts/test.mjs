// `npm test [-- WORD... [--node-test-flag=value]...]` and `npm run test:system`: prepares what is
// missing, then runs the compiled tests of one suite (test-suites.mjs) with node:test. Words choose
// test files of any suite by a part of their path, and each of them gets a process of its own.
// `--simulated` runs only the tests on simulated time, of both suites and at the lowest priority, and
// `--not-simulated` leaves them out. So .ci/run has them run beside its other steps.
// Anything else that starts with a dash goes on to node:test. Limits by environment:
//   CAIRN_TEST_CONCURRENCY      test processes at once (default: the cores and one more)
//   CAIRN_TEST_TIMEOUT_SECONDS  for one test process, to end one that hangs (default: 600; 3600 with --simulated)
import { spawn } from 'node:child_process';
import os from 'node:os';
import { list, prepare, root } from './prepare.mjs';
import { isSimulated, largePackagesOf, shareProcesses, suiteOf } from './test-suites.mjs';

prepare();
const given = process.argv.slice(2);
const suite = given.includes('--system') ? 'system' : 'plain';
const onlySimulated = given.includes('--simulated');
const ownFlags = new Set(['--system', '--simulated', '--not-simulated']);
const flags = given.filter((word) => word.startsWith('-') && !ownFlags.has(word));
const words = given.filter((word) => !word.startsWith('-'));
// Node 20's runner takes no globs, so the files are named.
const all = list('dist/test', (name) => name.endsWith('.test.js'));
const chosen = all.filter(isChosen);
const largePackages = largePackagesOf(chosen);
if (largePackages.length > 0) prepare(largePackages);
// System tests are long, so sharing would save little and come near the time limit of a process.
const sharing = chosen.filter((file) => words.length === 0 && suiteOf(file) === 'plain');
const files = [
  ...(sharing.length === 0 ? [] : shareProcesses(sharing, onlySimulated ? 'simulated' : 'plain')),
  ...chosen.filter((file) => !sharing.includes(file)),
];
if (files.length === 0) {
  process.stderr.write(`cairn: no test file matches ${words.length === 0 ? 'test/**/*.test.ts' : words.join(', ')}\n`);
  process.exit(1);
}
// Files that start real nodes wait for disks, elections and signals. One more file uses the cores
// meanwhile.
const concurrency = positive('CAIRN_TEST_CONCURRENCY', os.availableParallelism() + (onlySimulated ? 0 : 1));
const timeoutMs = positive('CAIRN_TEST_TIMEOUT_SECONDS', onlySimulated ? 3600 : 600) * 1000;
// This comes after `prepare`, for whose lock other commands wait.
if (onlySimulated) os.setPriority(os.constants.priority.PRIORITY_LOW);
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

function isChosen(file) {
  if (isSimulated(file) ? given.includes('--not-simulated') : onlySimulated) return false;
  if (words.length > 0) return words.some((word) => file.includes(word));
  return onlySimulated || suiteOf(file) === suite;
}

function positive(name, otherwise) {
  const text = process.env[name];
  if (text === undefined || text === '') return otherwise;
  const value = Number(text);
  if (Number.isInteger(value) && value > 0) return value;
  process.stderr.write(`cairn: ${name} must be a whole number above 0, found "${text}"\n`);
  process.exit(1);
}
