// Divides test files among processes, and orders the processes so that the longest starts first.
//
// A process for each file would spend half of its time on loading and compiling the same modules. So neighbouring
// files share a process, in which they run one after the other. Which files share a process depends only on their
// paths, never on recorded times, so a failure that needs two files in one process happens on every machine.
import fs from 'node:fs';
import path from 'node:path';
import { root } from './prepare.mjs';
import { sharesProcess, suiteOf } from './test-suites.mjs';
import { recordedTimes } from './test-times.mjs';

/** A larger folder gets several processes, so that no core is idle at the end. */
const MAX_FILES_IN_PROCESS = { quick: 30, sim: 8 };

/** Returns the files of each process. */
export function sharedProcesses(files) {
  const byFolder = new Map();
  for (const file of files.filter(sharesProcess)) {
    const folder = file.split('/')[1];
    byFolder.set(folder, [...(byFolder.get(folder) ?? []), file]);
  }
  const isolated = files.filter((file) => !sharesProcess(file)).map((file) => [file]);
  return [...[...byFolder.values()].flatMap(splitEvenly), ...isolated];
}

function splitEvenly(files) {
  const count = Math.ceil(files.length / MAX_FILES_IN_PROCESS[suiteOf(files[0])]);
  const startOf = (part) => Math.floor((part * files.length) / count);
  return Array.from({ length: count }, (_, part) => files.slice(startOf(part), startOf(part + 1)));
}

/**
 * Writes a module for each process into `folder`, which imports the files of the process. Returns the paths of these
 * modules. node:test starts them in the order of their names, so each name begins with a rank.
 */
export function writeEntries(processes, folder) {
  const times = recordedTimes();
  // For a file that has never run on this machine, each byte counts as one millisecond.
  const expectedMs = (file) => times[file] ?? fs.statSync(path.join(root, file)).size;
  const longestFirst = processes
    .map((files) => ({ files, totalMs: files.reduce((sum, file) => sum + expectedMs(file), 0) }))
    .toSorted((a, b) => b.totalMs - a.totalMs);
  return longestFirst.map(({ files }, rank) => {
    const name = files[0].split('/').slice(1).join('-').replace(/\.ts$/, '.js');
    const entry = path.join(folder, `${String(rank).padStart(4, '0')}-${files.length > 1 ? 'from-' : ''}${name}`);
    const imports = files.map((file) => `import '${path.relative(folder, path.join(root, file))}';\n`);
    fs.writeFileSync(entry, imports.join(''));
    return entry;
  });
}
