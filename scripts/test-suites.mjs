// Which suite a test file belongs to, and which files share a process.
//
// A process for each file spends half of its time on loading and compiling the same modules again.
// So the files of a folder are imported by one generated file, and run one after the other.
import fs from 'node:fs';
import path from 'node:path';
import { DUCKDB, ONNX_RUNTIME, root } from './prepare.mjs';

const WITH_DUCKDB = [/^cli\/commands\/sql\/sql-command\./];
const WITH_ONNX_RUNTIME = [
  /^plugins\/models\/(?!(?:callers|features|imports|options|tensor|version-reader)\.)/,
  /^cli\/commands\/models\//,
  /^console\/plugins-view\./,
];

/** Paths below test/ of `npm run test:system`. Those of `npm test` need only Node.js. */
const SYSTEM_TESTS = [
  // They need other programs, a large package or a browser.
  /^deploy\//,
  ...WITH_DUCKDB,
  ...WITH_ONNX_RUNTIME,
  /^console\/(?!built-files)[^/]+$/,
  /^client\/package\./,
  /^cli\/(?:.*\/)?(?:completion|lock-command|terminal|terminal-guard)\.test/,
  // They start, stop and kill real processes, which takes minutes.
  /^(?:integration|chaos)\//,
  // They run whole seeds of the simulator, which takes minutes.
  /^sim\/cluster\/(?:run|access-changes|backups|rejoined-directory|standing\/standing-checks)\./,
];

/**
 * These run on simulated time and wait for nothing real, so they pass however little CPU time they get. A folder
 * whose tests use a real timer, socket or process does not belong here.
 */
const SIMULATED =
  /^(?:sim|replication\/(?:raft|groups|cluster)|database\/(?:transactions|reads|indexes|writes|service|commands|schemas))\//;
const WITH_REAL_CLOCK = /^sim\/cluster\/backup-keys\./;

/** These wait for real processes, or change what all tests of a process have in common. */
const ALONE_BY_PATH = /^(?:surface|docs|client|platform)\//;
const ALONE_BY_CODE = [
  // A hook that only takes planted bugs out again is right after every test.
  /^(?:before|after|beforeEach|afterEach)\((?!\(\) => plantMutations\(\[\]\))/m,
  /^(?:(?:const|let) .*)?\bawait /m,
  /\b(?:memoryUsage|getHeapStatistics|expose[-_]gc)\b/,
  /\bprocess\.(?:on|once|chdir)\(|\bprocess\.env\[[^\]]+\] = |\bdelete process\.env/,
];

/** A larger folder gets several processes, so that no core is idle at the end. */
const MAX_FILES_IN_PROCESS = 14;

/** 'check' is a part of `npm run check`. */
export function suiteOf(file) {
  if (belowTest(file).startsWith('tidy/')) return 'check';
  return SYSTEM_TESTS.some((pattern) => pattern.test(belowTest(file))) ? 'system' : 'plain';
}

export function isSimulated(file) {
  return SIMULATED.test(belowTest(file)) && !WITH_REAL_CLOCK.test(belowTest(file));
}

/** The packages that these test files need and that a first install leaves out. */
export function largePackagesOf(files) {
  const isNeeded = (patterns) => files.some((file) => patterns.some((pattern) => pattern.test(belowTest(file))));
  return [...(isNeeded(WITH_DUCKDB) ? [DUCKDB] : []), ...(isNeeded(WITH_ONNX_RUNTIME) ? [ONNX_RUNTIME] : [])];
}

/**
 * Returns the files for node:test. It sorts them by path, so the shared processes start first. Runs at the same
 * time need different names.
 */
export function shareProcesses(files, runName) {
  const alone = [];
  const byFolder = new Map();
  for (const file of files) {
    const folder = belowTest(file).split(/[/.]/)[0];
    if (runsAlone(file)) alone.push(file);
    else byFolder.set(folder, [...(byFolder.get(folder) ?? []), file]);
  }
  const output = `dist/test-processes/${runName}`;
  fs.rmSync(path.join(root, output), { recursive: true, force: true });
  fs.mkdirSync(path.join(root, output), { recursive: true });
  const shared = [...byFolder].flatMap(([folder, members]) => {
    const count = Math.ceil(members.length / MAX_FILES_IN_PROCESS);
    return Array.from({ length: count }, (_, i) => {
      const entry = `${output}/${folder}-${i + 1}.js`;
      const part = members.slice((i * members.length) / count, ((i + 1) * members.length) / count);
      const imports = part.map((file) => `import '${path.posix.relative(output, file)}';\n`);
      fs.writeFileSync(path.join(root, entry), imports.join(''));
      return entry;
    });
  });
  return [...shared, ...alone];
}

function runsAlone(file) {
  if (ALONE_BY_PATH.test(belowTest(file))) return true;
  const code = fs.readFileSync(path.join(root, file), 'utf8');
  return ALONE_BY_CODE.some((pattern) => pattern.test(code));
}

function belowTest(file) {
  return file.slice('dist/test/'.length);
}
