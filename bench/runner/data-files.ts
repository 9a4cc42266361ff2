// Looks at the files of running servers. A server may delete a file or a folder at any time.
import fs from 'node:fs';
import path from 'node:path';
import { Child, runTool } from './child.ts';
import type { Bench } from './row.ts';

const BYTES_PER_BLOCK = 512;

export function diskBytes(folder: string): number {
  const blocks = filesIn(folder).map((file) => fs.statSync(file, { throwIfNoEntry: false })?.blocks ?? 0);
  return blocks.reduce((sum, count) => sum + count, 0) * BYTES_PER_BLOCK;
}

/** Needs the `dd` of GNU, but no privileges. Pages that a process has mapped stay in the cache. */
export async function dropFromPageCache(folder: string): Promise<void> {
  const script = 'for file; do dd if="$file" iflag=nocache count=0 status=none || [ ! -e "$file" ] || exit; done';
  await runTool('sh', ['-c', script, 'sh', ...filesIn(folder)]);
}

/**
 * Runs `work` with all files of the benchmark in the page cache. Some virtual machines evict idle pages within seconds,
 * although memory is free, so vmtouch locks the pages if it is installed and permitted to.
 */
export async function withFilesCached<T>({ folder, say }: Bench, work: () => Promise<T>): Promise<T> {
  const lock = new Child('vmtouch', 'stdbuf', ['-oL', 'vmtouch', '-l', '-m', '100G', folder]);
  try {
    await readIntoPageCache(folder);
    await lock
      .line((line) => (line.startsWith('LOCKED') ? line : null))
      .catch(() => say(`the system may evict files, because vmtouch has not locked them: ${lock.lastLines()}`));
    return await work();
  } finally {
    await lock.stop();
  }
}

async function readIntoPageCache(folder: string): Promise<void> {
  const script = 'for file; do dd if="$file" of=/dev/null bs=1M status=none || [ ! -e "$file" ] || exit; done';
  await runTool('sh', ['-c', script, 'sh', ...filesIn(folder)]);
}

function filesIn(folder: string): string[] {
  try {
    return fs.readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
      const file = path.join(folder, entry.name);
      if (entry.isDirectory()) return filesIn(file);
      return entry.isFile() ? [file] : [];
    });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}
