import { renameSync, rmSync, writeFileSync } from 'node:fs';

/** Replaces a file atomically. By default only its owner may read it. */
export function replaceFile(file: string, text: string, mode = 0o600): void {
  const next = `${file}.${process.pid}.new`;
  // A file that is there already would keep its mode.
  rmSync(next, { force: true });
  writeFileSync(next, text, { mode, flag: 'wx', flush: true });
  renameSync(next, file);
}
