// A container's memory limit covers a node and its plugins together, and Kubernetes kills all processes of a container
// that exceeds the limit. So the node adds up the memory of these processes, and kills its largest plugin shortly before
// the sum reaches the limit. No process has a fixed share: a plugin may use whatever memory the others leave.

import type { Clock, Timer } from '../../ports/clock.ts';
import { readSystemFile } from '../process/machine-limits.ts';

const MEBIBYTE = 1 << 20;
/** The kernel's memory counts against the limit too, and a plugin goes on growing between two checks. */
const MIN_MARGIN_MB = 32;
const MARGIN_SHARE = 1 / 64;
/** A process fills new pages at about this rate. The next check comes before a process can reach the limit. */
const FILL_MB_PER_MS = 2;
const MIN_CHECK_INTERVAL_MS = 10;
const MAX_CHECK_INTERVAL_MS = 1000;

/** Kills the process of a plugin. `cause` is shown to the user. */
type Kill = (cause: string) => void;

export class MemoryGuard {
  readonly #limitMb: number;
  readonly #clock: Clock;
  /** The running plugins, by process id. */
  readonly #plugins = new Map<number, Kill>();
  #timer: Timer | null = null;

  constructor(limitBytes: number, clock: Clock) {
    this.#limitMb = Math.floor(limitBytes / MEBIBYTE);
    this.#clock = clock;
  }

  add(pid: number, kill: Kill): void {
    this.#plugins.set(pid, kill);
    this.#timer ??= this.#clock.setTimer(MIN_CHECK_INTERVAL_MS, () => this.#check());
  }

  remove(pid: number): void {
    this.#plugins.delete(pid);
    if (this.#plugins.size > 0) return;
    this.#timer?.cancel();
    this.#timer = null;
  }

  #check(): void {
    const plugins = [...this.#plugins].map(([pid, kill]) => ({ kill, usedMb: anonymousMb(pid) }));
    const totalMb = plugins.reduce((sum, { usedMb }) => sum + usedMb, anonymousMb(process.pid));
    const freeMb = this.#limitMb - Math.max(MIN_MARGIN_MB, MARGIN_SHARE * this.#limitMb) - totalMb;
    const delayMs = Math.max(MIN_CHECK_INTERVAL_MS, Math.min(freeMb / FILL_MB_PER_MS, MAX_CHECK_INTERVAL_MS));
    this.#timer = this.#clock.setTimer(delayMs, () => this.#check());
    if (freeMb >= 0) return;
    // A killed plugin stays the largest until its memory is free, so the next check kills no second plugin.
    const largest = plugins.reduce((a, b) => (b.usedMb > a.usedMb ? b : a));
    largest.kill(
      `out of memory: the node and its plugins used ${totalMb} of ${this.#limitMb} MiB, and this plugin was the ` +
        `largest, with ${largest.usedMb} MiB; give the container or the machine more memory`,
    );
  }
}

/**
 * The memory that the kernel cannot reclaim. The resident size would also count the code of Node.js, which the processes
 * share. Returns 0 if the process has ended, and on other systems than Linux.
 */
function anonymousMb(pid: number): number {
  const kibibytes = /^RssAnon:\s*(\d+)/m.exec(readSystemFile(`/proc/${pid}/status`))?.[1] ?? 0;
  return Math.round(Number(kibibytes) / 1024);
}
