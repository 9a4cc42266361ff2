import { stat } from 'node:fs/promises';
import type { Terminal } from '../../../terminal/output.ts';
import { startProgress, type Progress } from '../../../terminal/progress.ts';

/** The display reappears with the next key after `stop`, so a warning can be printed on a line of its own. */
export interface ImportProgress extends Progress {
  /** Is told how many bytes of the file have been read. */
  readonly onRead: (bytes: number) => void;
}

/** Counts the bytes of a file, or the keys of a pipe. Lines are not counted, since an array may be a single line. */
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
