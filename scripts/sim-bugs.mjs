// `npm run sim:bugs [-- WORD...]`: prepares what is missing, then checks that tests find the planted bugs. A word
// chooses the bugs that have the word in their name. test/sim/planted-bugs/finders.ts knows the tests of each bug.
// Exit code 0: all bugs were found. 1: a bug was not found, or its test fails without it. 2: a word matches no bug.
import { spawnSync } from 'node:child_process';
import { prepare, root } from './prepare.mjs';

const MUTATIONS_URL = new URL('../src/base/mutations.ts', import.meta.url).href;
/** Ends a test process that hangs. */
const TIMEOUT_MS = 20 * 60_000;

prepare();
const { MUTATIONS } = await import(MUTATIONS_URL);
const { findersOf, readTests } = await import('../test/sim/planted-bugs/finders.ts');
// The tests inherit the variables that this module sets.
await import('../test/platform/backup/no-aws.ts');

const tests = readTests();
/** Many bugs share a finder, which needs to pass only once. */
const plainRuns = new Map();
const bugs = chosenBugs(process.argv.slice(2));
const missed = [];
for (const bug of bugs) {
  const finders = findersOf(bug, tests);
  const problems =
    finders.length === 0 ? ['it has no test'] : finders.flatMap((finder) => problemOf(bug, finder) ?? []);
  if (problems.length === 0) console.log(`found ${bug}: ${finders.map(({ file }) => file).join(', ')}`);
  else {
    console.log(`NOT FOUND ${bug}: ${problems.join('\n')}`);
    missed.push(bug);
  }
}
console.log(`\n${bugs.length - missed.length} of ${bugs.length} planted bugs were found`);
if (missed.length > 0) {
  console.log(`again: npm run sim:bugs -- ${missed.join(' ')}`);
  process.exitCode = 1;
}

function chosenBugs(words) {
  const all = Object.keys(MUTATIONS);
  const unknown = words.find((word) => !all.some((bug) => bug.includes(word)));
  if (unknown !== undefined) {
    console.error(`cairn: no planted bug has "${unknown}" in its name; npm run sim -- --list-mutations names them`);
    process.exit(2);
  }
  return all.filter((bug) => words.length === 0 || words.some((word) => bug.includes(word)));
}

/** Returns null if the finder finds the bug. */
function problemOf(bug, finder) {
  const name = finder.title === null ? finder.file : `"${finder.title}" in ${finder.file}`;
  if (!plainRuns.has(name)) {
    const { passed, output } = run(finder, null);
    plainRuns.set(name, passed);
    if (!passed) console.log(output);
  }
  if (!plainRuns.get(name)) return `${name} does not pass; its output is above`;
  if (finder.title === null) return null;
  const { passed, failed, output } = run(finder, bug);
  if (failed) return null;
  return passed ? `${name} passes with the bug` : `${name} has no result with the bug:\n${output}`;
}

/** Runs a finder in a process of its own. A process that hangs or reports no test has neither passed nor failed. */
function run({ file, title }, bug) {
  const flags = ['--import=./scripts/compile-cache.mjs', '--test-reporter=tap'];
  if (title !== null) flags.push(`--test-name-pattern=${title.replaceAll(/[^\w ]/g, '\\$&')}`);
  if (bug !== null) {
    // The hooks of other tests in the file may remove all bugs, so the bug is planted again before each test.
    const source = `import { beforeEach } from 'node:test';
      import { plantMutations } from ${JSON.stringify(MUTATIONS_URL)};
      beforeEach(() => plantMutations(['${bug}']));`;
    flags.push(`--import=data:text/javascript,${encodeURIComponent(source)}`);
  }
  const options = { cwd: root, encoding: 'utf8', timeout: TIMEOUT_MS, killSignal: 'SIGKILL', maxBuffer: Infinity };
  const { status, stdout, stderr, error } = spawnSync(process.execPath, [...flags, `test/${file}`], options);
  return {
    passed: status === 0 && /^# pass [1-9]/m.test(stdout),
    failed: status === 1 && /^# fail [1-9]/m.test(stdout),
    output: [stdout, stderr, error?.message].join('\n'),
  };
}
