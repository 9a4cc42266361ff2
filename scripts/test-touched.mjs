// One shard lacks most slow tests of the code that has just changed. This module chooses some of them from the paths
// that the last commits touch. Their number is limited, so a change to every folder does not become a run of all tests.
import { spawnSync } from 'node:child_process';
import path from 'node:path';

const RECENT_COMMITS = 20;
export const MAX_TOUCHED_FILES = 10;

/** Returns each path once for each recent commit that changes it, newest first. Without git, the list is empty. */
export function touchedPaths(repository) {
  // The oldest commit of a shallow clone has no parent, so it would seem to add every file.
  const log = ['-c', 'log.showRoot=false', 'log', `--max-count=${RECENT_COMMITS}`, '--first-parent', '-m'];
  const format = ['--format=', '--name-only', '--no-renames', '-z'];
  const options = { cwd: repository, encoding: 'utf8', maxBuffer: Infinity };
  const { status, stdout } = spawnSync('git', [...log, ...format], options);
  return status === 0 ? stdout.split('\0').filter((name) => name !== '') : [];
}

/**
 * Chooses among `candidates`, which are paths of tests. The tests that have changed come first. Then the touched
 * folders take turns, beginning with the folder that has the most changes.
 */
export function touchedTests(candidates, paths) {
  const mirrored = paths.map((name) => `test/${name.replace(/^(src|test)\//, '')}`);
  const changesByFolder = new Map();
  for (const name of mirrored) {
    const folder = nearestFolder(candidates, name);
    if (folder !== null) changesByFolder.set(folder, (changesByFolder.get(folder) ?? 0) + 1);
  }
  const testsOfFolders = [...changesByFolder]
    .toSorted(([, a], [, b]) => b - a)
    .map(([folder]) => testsBelow(candidates, folder));
  const turns = Array.from({ length: MAX_TOUCHED_FILES }, (_, i) => testsOfFolders.flatMap((tests) => tests[i] ?? []));
  const changed = mirrored.filter((name) => candidates.includes(name));
  return [...new Set([...changed, ...turns.flat()])].slice(0, MAX_TOUCHED_FILES);
}

/** Returns the innermost folder around `name` that has a candidate, or null if that is only test/ itself. */
function nearestFolder(candidates, name) {
  const folder = path.posix.dirname(name);
  if (folder === 'test') return null;
  return testsBelow(candidates, folder).length > 0 ? folder : nearestFolder(candidates, folder);
}

function testsBelow(candidates, folder) {
  return candidates.filter((file) => file.startsWith(`${folder}/`));
}
