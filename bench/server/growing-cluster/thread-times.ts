// Reads the CPU time of a node by thread. `Child.cpuMs` counts in ticks of 10 ms, which is too coarse for a node that
// gets 125 ms in a round.
import fs from 'node:fs';
import { sum } from '../../runner/statistics.ts';

export interface ThreadTimes {
  readonly allMs: number;
  readonly mainMs: number;
  /** The threads on which V8 compiles and collects garbage. */
  readonly v8Ms: number;
}

/** Node.js starts a scheduler thread, and then V8's four threads. Older versions give them no names. */
const V8_THREADS = [2, 6] as const;

export function threadTimesOf(pid: number): ThreadTimes {
  const threads = fs.readdirSync(`/proc/${pid}/task`).map(Number);
  // The ids wrap around, so an id below the process's id belongs to a later thread.
  threads.sort((a, b) => Number(a < pid) - Number(b < pid) || a - b);
  const times = threads.map((thread) => threadMs(pid, thread));
  return { allMs: sum(times), mainMs: times[0]!, v8Ms: sum(times.slice(...V8_THREADS)) };
}

function threadMs(pid: number, thread: number): number {
  try {
    return Number.parseInt(fs.readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'), 10) / 1e6;
  } catch (error) {
    // Any thread but the main thread may have ended since it was listed.
    if (thread === pid) throw error;
    return 0;
  }
}
