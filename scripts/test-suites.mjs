// The folder and the name of a test file decide which suite runs the file, and whether the file shares a process.
// test/README.md explains how to choose them.
import { CLIENT_GENERATORS, DUCKDB, ONNX_RUNTIME } from './prepare.mjs';

/** All tests in these folders of test/ belong to one suite, unless a file's name says otherwise. */
const SUITE_OF_FOLDER = {
  tidy: 'check',
  integration: 'system',
  chaos: 'system',
  deploy: 'system',
  'sim/cluster': 'sim',
};

/** The folders of test/ whose system tests need a package that a first install leaves out. */
const LARGE_PACKAGE_OF_FOLDER = {
  'cli/commands/sql': DUCKDB,
  'cli/commands/models': ONNX_RUNTIME,
  'plugins/models': ONNX_RUNTIME,
  console: ONNX_RUNTIME,
  'deploy/openapi': CLIENT_GENERATORS,
};

/** Returns 'quick', 'system', 'sim' or 'check'. `file` is a path from the root, such as `test/base/fifo.test.ts`. */
export function suiteOf(file) {
  if (file.includes('.system.')) return 'system';
  if (file.includes('.sim.')) return 'sim';
  return valueForFolder(SUITE_OF_FOLDER, file) ?? 'quick';
}

export function isSlow(file) {
  return ['system', 'sim'].includes(suiteOf(file));
}

export function sharesProcess(file) {
  return suiteOf(file) !== 'system' && !file.includes('.isolated.');
}

export function largePackagesOf(files) {
  const systemTests = files.filter((file) => suiteOf(file) === 'system');
  return [...new Set(systemTests.flatMap((file) => valueForFolder(LARGE_PACKAGE_OF_FOLDER, file) ?? []))];
}

function valueForFolder(table, file) {
  return Object.entries(table).find(([folder]) => file.startsWith(`test/${folder}/`))?.[1];
}
