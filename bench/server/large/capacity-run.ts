// Supervises the phases of the row `capacity`. The row takes an hour or more, so a phase that fails,
// hangs or fills the disk must not cost the figures of the other phases.
import path from 'node:path';
import { diskSpaceSync } from '../../../src/platform/disk/disk-space.ts';
import { startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { childrenCpuMs, stopAll } from '../../runner/child.ts';
import { diskBytes } from '../../runner/data-files.ts';
import { Unavailable, type Bench, type Figure } from '../../runner/row.ts';
import { plainFigure } from '../../runner/statistics.ts';

export const BYTES_PER_GB = 1e9;
/** Enough for the node, its backup and the restored node: 49 GB for 30 million keys. */
const [DISK_BYTES_PER_KEY, MIN_DISK_BYTES] = [1600, BYTES_PER_GB];
/** A phase may take 65 minutes for 30 million keys. */
const [TIMEOUT_MS_PER_KEY, MIN_TIMEOUT_MS] = [0.12, 300_000];
const WATCHDOG_INTERVAL_MS = 2000;

export interface Timing {
  readonly seconds: number;
  /** Of all nodes and commands together. */
  readonly cpuSeconds: number;
}

export class CapacityRun {
  readonly bench: Bench;
  readonly keys: number;
  readonly nodeFolder: string;
  readonly #maxDiskBytes: number;
  readonly #failures: string[] = [];
  #peakDiskBytes = 0;
  #node: CairnNode | null = null;

  /** Throws Unavailable if the disk is too small. */
  constructor(bench: Bench, keys: number) {
    this.bench = bench;
    this.keys = keys;
    this.nodeFolder = path.join(bench.folder, 'node');
    this.#maxDiskBytes = MIN_DISK_BYTES + keys * DISK_BYTES_PER_KEY;
    const { freeBytes } = diskSpaceSync(bench.folder);
    if (freeBytes < this.#maxDiskBytes) {
      const found = `found ${gigabytes(freeBytes)}; lower --keys, or set CAIRN_BENCH_DIR`;
      throw new Unavailable(`expected ${gigabytes(this.#maxDiskBytes)} of free disk space, ${found}`);
    }
  }

  /** Starts the node if it is not running. */
  async node(): Promise<CairnNode> {
    this.#node ??= await startCairn(this.nodeFolder);
    return this.#node;
  }

  /** Ends all nodes and commands with SIGKILL. */
  async kill(): Promise<void> {
    await stopAll();
    this.#node = null;
  }

  /** Resolves with whether the phase has succeeded. After a failure, the next phase starts the node again. */
  async phase(name: string, work: (run: CapacityRun, node: CairnNode) => Promise<void>): Promise<boolean> {
    this.bench.say(`${new Date().toISOString()} ${name}`);
    const deadline = performance.now() + MIN_TIMEOUT_MS + this.keys * TIMEOUT_MS_PER_KEY;
    let exceeded: string | null = null;
    // Every phase talks to a node, so it fails as soon as the processes are gone.
    const watchdog = setInterval(() => {
      exceeded ??= this.#exceededLimit(deadline);
      if (exceeded !== null) void stopAll();
    }, WATCHDOG_INTERVAL_MS);
    try {
      await work(this, await this.node());
      return true;
    } catch (error) {
      const failure = `${name}: ${exceeded ?? String(error)}`;
      this.#failures.push(failure);
      this.bench.say(`FAILED ${failure}\nThe node printed:\n${this.#node?.child.lastLines() ?? ''}`);
      await this.kill();
      return false;
    } finally {
      clearInterval(watchdog);
    }
  }

  report(name: string, title: string, value: number, unit: Figure['unit'], remark = ''): void {
    this.bench.report({ ...plainFigure(`capacity-${name}`, title, unit, [value]), against: remark });
  }

  reportTime(name: string, title: string, { seconds, cpuSeconds }: Timing): void {
    this.report(name, title, seconds, 's', `${cpuSeconds.toFixed(1)} s of CPU`);
  }

  /** Throws if a phase has failed. */
  finish(): void {
    this.report('peak-disk', 'peak disk space of the whole run', this.#peakDiskBytes / BYTES_PER_GB, 'GB');
    if (this.#failures.length > 0) throw new Error(this.#failures.join('; '));
  }

  #exceededLimit(deadline: number): string | null {
    const bytes = diskBytes(this.bench.folder);
    this.#peakDiskBytes = Math.max(this.#peakDiskBytes, bytes);
    if (bytes > this.#maxDiskBytes) return `the files exceed ${gigabytes(this.#maxDiskBytes)}`;
    return performance.now() > deadline ? 'the phase has timed out' : null;
  }
}

/** The returned function tells the time since this call. */
export function stopwatch(): () => Timing {
  const [start, cpuMs] = [performance.now(), childrenCpuMs()];
  return () => ({ seconds: (performance.now() - start) / 1000, cpuSeconds: (childrenCpuMs() - cpuMs) / 1000 });
}

export function gigabytes(bytes: number): string {
  return `${(bytes / BYTES_PER_GB).toFixed(1)} GB`;
}
