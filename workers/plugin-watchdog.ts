// A thread in the process of a plugin. It does what the main thread can't do while a plugin keeps it
// busy: it ends the process when the node is gone, or when the process takes too much memory. The
// limit of the heap does not count Buffers and WebAssembly, which could fill the machine.

import { writeSync } from 'node:fs';
import { workerData } from 'node:worker_threads';
import { killGroup } from '../src/platform/child-processes/process-group.ts';

export interface WatchdogJob {
  readonly nodePid: number;
  readonly maxResidentMb: number;
}

const CHECK_INTERVAL_MS = 100;
const STANDARD_ERROR = 2;

/** An orphan gets another parent. On Windows it keeps the id of the one that has ended. */
function isGone(nodePid: number): boolean {
  if (process.platform !== 'win32') return process.ppid !== nodePid;
  try {
    process.kill(nodePid, 0);
    return false;
  } catch {
    return true;
  }
}

/** Returns when the process has to end. */
function watch({ nodePid, maxResidentMb }: WatchdogJob): void {
  const never = new Int32Array(new SharedArrayBuffer(4));
  while (!isGone(nodePid)) {
    const residentMb = residentBytes() / (1 << 20);
    if (residentMb > maxResidentMb) {
      const sizes = `expected at most ${maxResidentMb} MB with Buffers and WebAssembly, found ${Math.ceil(residentMb)}`;
      // V8 begins its line about a full heap in the same way. `process.stderr` needs the main thread.
      writeSync(STANDARD_ERROR, `FATAL ERROR: out of memory: ${sizes}; memory-mb raises the limit\n`);
      return;
    }
    Atomics.wait(never, 0, 0, CHECK_INTERVAL_MS);
  }
}

function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    // Linux tells it in a file, which a process without a free descriptor can't open.
    return 0;
  }
}

try {
  watch(workerData as WatchdogJob);
} finally {
  // `process.exit` would end only this thread.
  killGroup(process.pid);
  process.kill(process.pid, 'SIGKILL');
}
