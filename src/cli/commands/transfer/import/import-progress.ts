import { stat } from 'node:fs/promises';
import type { Terminal } from '../../../terminal/output.js';
import { startProgress, type Progress } from '../../../terminal/progress.js';

/** It shows with the next key, also after `stop`. So a warning gets a line of its own. */
export interface ImportProgress extends Progress {
  /** Is told how many bytes of the file have been read. */
  readonly onRead: (bytes: number) => void;
}

/**
 * Counts the bytes of a file, and the keys of a pipe. Lines would not do: all of an array may be in
 * one.
 */
export async function importProgress(terminal: Terminal, file: string): Promise<ImportProgress> {
  const stats = file === '-' ? null : await stat(file).catch(() => null);
  const size = stats?.isFile() === true ? stats.size : 0;
  let shown: Progress | null = null;
  let bytesRead = 0;
  let keys = 0;
  return {
    onRead(bytes) {
      bytesRead = bytes;
    },
    update() {
      shown ??= startProgress(terminal, size > 0 ? 'bytes' : 'keys', size);
      shown.update(size > 0 ? bytesRead : ++keys);
    },
    stop() {
      shown?.stop();
      shown = null;
    },
  };
}
