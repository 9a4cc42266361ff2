import { writeFileSync } from 'node:fs';
import type { Terminal } from '../terminal/output.ts';

/**
 * Makes Linux kill this command and its children first when memory runs out. A command that `docker exec` runs shares
 * the memory limit of the node, which is often the largest process, and so the default victim.
 */
export function preferForOomKiller({ ownsProcess }: Terminal): void {
  if (ownsProcess !== true || process.platform !== 'linux') return;
  try {
    writeFileSync('/proc/self/oom_score_adj', '1000');
  } catch {
    // Some sandboxes do not allow it, and the command works without it.
  }
}
