import type { Terminal } from '../terminal/output.js';

const LONGEST_WAIT_MS = 1000;

/**
 * The program waits at its end until its output is read. A server must end even if nobody reads, so
 * it calls this when its work is done.
 */
export function limitExitWait({ ownsProcess }: Terminal): void {
  if (ownsProcess !== true) return;
  setTimeout(() => process.exit(), LONGEST_WAIT_MS).unref();
}
