// `npm test [-- WORD... [--node-test-flag=value]...]`: prepares what is missing, then runs tests with node:test.
// Without arguments it runs the quick suite (test-suites.mjs). A word chooses the files of any suite that have the word
// in their path. Each of those files gets its own process.
// `--system` runs the suites system and sim. `--simulated` runs only sim, and `--not-simulated` leaves sim out.
// `--shard=N` runs one shard of the chosen files (test-shards.mjs), and `--shard=all` runs them all.
// `--touched` adds to a shard some slow tests of the folders that the last commits touch (test-touched.mjs).
// `--quick` limits the words to the quick suite, whose files then share processes.
// Any other argument that starts with a dash is passed to node:test. test/README.md lists the variables.
import { spawn } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { list, prepare, root } from './prepare.mjs';
import { sharedProcesses, writeEntries } from './test-processes.mjs';
import { isInShard, parseShard, SHARD_COUNT } from './test-shards.mjs';
import { isSlow, largePackagesOf, suiteOf } from './test-suites.mjs';
import { touchedPaths, touchedTests } from './test-touched.mjs';

const OWN_FLAGS = new Set(['--quick', '--system', '--simulated', '--not-simulated', '--shard', '--touched']);

const given = process.argv.slice(2);
const words = given.filter((argument) => !argument.startsWith('-'));
const sharesProcesses = words.length === 0 || given.includes('--quick');
const flags = given.filter((argument) => argument.startsWith('-') && !OWN_FLAGS.has(argument.split('=')[0]));
const shard = givenShard();
// Tests with real nodes wait for disks, elections and signals. One more process uses the cores meanwhile.
const concurrency = positive('CAIRN_TEST_CONCURRENCY', os.availableParallelism() + 1);
const timeoutMs = positive('CAIRN_TEST_TIMEOUT_SECONDS', 600) * 1000;
const requiresPrograms = process.env.CAIRN_TEST_REQUIRE_PROGRAMS === '1';
const reporters = ['spec', './scripts/test-times.mjs', ...(requiresPrograms ? ['./scripts/test-missing.mjs'] : [])];

prepare();
const allFiles = list('test', (name) => name.endsWith('.test.ts'));
const chosen = allFiles.filter(isChosen);
const touched = given.includes('--touched') ? touchedInOtherShards().filter(isChosen) : [];
const files = chosen.filter((file) => isInShard(file, shard) || touched.includes(file));
if (shard !== 'all') console.log(`shard ${shard} of ${SHARD_COUNT}: ${files.length} of ${chosen.length} test files`);
for (const file of touched) console.log(`  added for the last commits: ${file}`);
if (files.length === 0) fail(`no test file matches ${words.length === 0 ? 'test/**/*.test.ts' : words.join(', ')}`);
const largePackages = largePackagesOf(files);
if (largePackages.length > 0) prepare(largePackages);

const entryFolder = fs.mkdtempSync(path.join(root, '.build/test-processes-'));
const entries = writeEntries(sharesProcesses ? sharedProcesses(files) : files.map((file) => [file]), entryFolder);
// The tests, and all processes that they start, inherit the variables that this module sets.
await import('../test/platform/backup/no-aws.ts');
// Node.js parses these certificates at the start of each process, and no quick test leaves the machine.
if (files.every((file) => suiteOf(file) === 'quick')) delete process.env.NODE_EXTRA_CA_CERTS;
const runner = spawn(
  process.execPath,
  [
    '--import=./scripts/compile-cache.mjs',
    ...reporters.flatMap((reporter) => [`--test-reporter=${reporter}`, '--test-reporter-destination=stdout']),
    '--test',
    `--test-concurrency=${concurrency}`,
    `--test-timeout=${timeoutMs}`,
    ...flags,
    ...entries,
  ],
  { cwd: root, stdio: ['ignore', 'inherit', 'inherit'] },
);
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => runner.kill(signal));
runner.on('close', (code, signal) => {
  fs.rmSync(entryFolder, { recursive: true, force: true });
  if (signal !== null) fail(`node:test was ended by ${signal}`);
  process.exit(code);
});

function isChosen(file) {
  const suite = suiteOf(file);
  if (given.includes(suite === 'sim' ? '--not-simulated' : '--simulated')) return false;
  if (given.includes('--quick') && suite !== 'quick') return false;
  if (words.length > 0) return words.some((word) => file.includes(word));
  if (given.includes('--system') || given.includes('--simulated')) return isSlow(file);
  return suite === 'quick';
}

/** The choice ignores the words and suites of this run, so its limit applies to all steps of .ci/run together. */
function touchedInOtherShards() {
  const candidates = allFiles.filter((file) => isSlow(file) && !isInShard(file, shard));
  return touchedTests(candidates, touchedPaths(root));
}

function givenShard() {
  const flag = given.findLast((argument) => argument.split('=')[0] === '--shard') ?? '--shard=all';
  const text = flag.slice('--shard='.length);
  return parseShard(text) ?? fail(`--shard must be "all" or a number from 1 to ${SHARD_COUNT}, found "${text}"`);
}

function positive(name, otherwise) {
  const text = process.env[name];
  if (text === undefined || text === '') return otherwise;
  const value = Number(text);
  return Number.isInteger(value) && value > 0 ? value : fail(`${name} must be a whole number above 0, found "${text}"`);
}

function fail(message) {
  process.stderr.write(`cairn: ${message}\n`);
  process.exit(1);
}
