// A reporter for node:test that records how long each test file takes, and prints the slowest files.
// The next run reads the record to start the longest files first.
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { root } from './prepare.mjs';

const RECORD = path.join(process.env.XDG_CACHE_HOME || path.join(os.homedir(), '.cache'), 'cairn/test-times.json');
const SLOWEST_FILES_SHOWN = 5;

/** Milliseconds by the path of the test file. */
export function recordedTimes() {
  try {
    return { ...JSON.parse(fs.readFileSync(RECORD, 'utf8')) };
  } catch {
    // The record only decides the order, so tests also run if it is missing or damaged.
    return {};
  }
}

export default async function* reportTimes(events) {
  const times = {};
  for await (const { type, data } of events) {
    if (type !== 'test:pass' || data.nesting !== 0 || data.skip !== undefined || data.file === undefined) continue;
    const file = path.relative(root, data.file);
    if (file.startsWith('test/')) times[file] = Math.round((times[file] ?? 0) + data.details.duration_ms);
  }
  const slowestFirst = Object.entries(times).toSorted(([, a], [, b]) => b - a);
  if (slowestFirst.length > SLOWEST_FILES_SHOWN) {
    yield `\nThe slowest files (all times are in ${RECORD}):\n`;
    for (const [file, ms] of slowestFirst.slice(0, SLOWEST_FILES_SHOWN))
      yield `  ${(ms / 1000).toFixed(1)} s ${file}\n`;
  }
  try {
    fs.mkdirSync(path.dirname(RECORD), { recursive: true });
    fs.writeFileSync(RECORD, JSON.stringify({ ...recordedTimes(), ...times }, null, 2));
  } catch (error) {
    yield `The times could not be recorded: ${error.message}\n`;
  }
}
