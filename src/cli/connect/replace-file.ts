import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { syncIfPossible } from '../../platform/disk/user-files.ts';

/** Replaces a file atomically and durably. By default only its owner may read it. */
export function replaceFile(file: string, text: string, mode = 0o600): void {
  const next = `${file}.${process.pid}.new`;
  // A file that is there already would keep its mode.
  rmSync(next, { force: true });
  // Node.js ignores `flush` if the data is a string.
  writeFileSync(next, Buffer.from(text), { mode, flag: 'wx', flush: true });
  renameSync(next, file);
  syncIfPossible(dirname(file));
}
