import { crc32c } from '../../src/encoding/codec/crc32c.ts';
import { ControlArea, WORD_STOP } from '../../src/storage/log/shared-area.ts';
import { WriteLoop } from '../../src/storage/log/write-loop.ts';
import type { Clock } from '../../src/ports/clock.ts';
import type { SyncDisk } from '../../src/ports/disk.ts';
import type { LogWriter, LogWriterJob } from '../../src/ports/log-writer.ts';
import type { Random } from '../../src/ports/random.ts';
import { PowerLoss } from './power-loss.ts';
import { SimRandom } from './sim-random.ts';

export interface SimLogWriterOptions {
  readonly disk: SyncDisk;
  readonly clock: Clock;
  /**
   * How long a write takes, and then the news of it to the main thread. Called for each; 0.15 ms
   * by default.
   */
  readonly latencyMs?: () => number;
  /** For nonces. By default a generator of its own, so that they disturb no other draws. */
  readonly random?: Random;
}

const STALL_RETRY_MS = 1000;

/** Seeded by the log's id and the time of the start. */
function randomOfStart({ logId }: LogWriterJob, clock: Clock): Random {
  const time = Float64Array.of(clock.wallMs(), clock.monotonicMs());
  return new SimRandom(crc32c(new Uint8Array(time.buffer), crc32c(logId)));
}

/**
 * The log's thread, simulated by timers over a simulated disk. It runs the real write loop, one
 * write for each timer, so that more records may be published during a write. After its machine was
 * switched off it does nothing.
 */
export class SimLogWriter implements LogWriter {
  onProgress: () => void = () => undefined;
  onFailure: (error: Error) => void = () => undefined;
  readonly #options: SimLogWriterOptions;
  #loop: WriteLoop | null = null;
  #words: Int32Array = new Int32Array();
  #isBusy = false;
  #isOver = false;
  #stopped: (() => void) | null = null;

  constructor(options: SimLogWriterOptions) {
    this.#options = options;
  }

  start(job: LogWriterJob): void {
    const { disk, clock, random = randomOfStart(job, clock) } = this.#options;
    this.#words = new ControlArea(job.control).words;
    this.#loop = new WriteLoop(
      job,
      disk,
      random,
      () => clock.monotonicMs(),
      () => {
        clock.setTimer(this.#latencyMs(), () => {
          if (!this.#isOver) this.onProgress();
        });
      },
    );
  }

  wake(): void {
    if (this.#isBusy || this.#isOver) return;
    this.#isBusy = true;
    this.#options.clock.setTimer(this.#latencyMs(), () => this.#step());
  }

  async stop(): Promise<void> {
    Atomics.store(this.#words, WORD_STOP, 1);
    if (this.#isOver) return;
    const stopped = new Promise<void>((resolve) => {
      this.#stopped = resolve;
    });
    this.wake();
    await stopped;
  }

  /** The thread dies: what it had not written stays unwritten. */
  kill(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.onFailure(new Error('the thread that writes the write-ahead log ended unexpectedly, exit code 1'));
  }

  #latencyMs(): number {
    return this.#options.latencyMs?.() ?? 0.15;
  }

  #step(): void {
    if (this.#isOver) return;
    try {
      const step = this.#loop!.step();
      if (step !== 'written' && Atomics.load(this.#words, WORD_STOP) !== 0) {
        this.#loop!.close();
        this.#isOver = true;
        this.#stopped?.();
        return;
      }
      this.#isBusy = step !== 'idle';
      if (step === 'idle') return;
      const delayMs = step === 'stalled' ? STALL_RETRY_MS : this.#latencyMs();
      this.#options.clock.setTimer(delayMs, () => this.#step());
    } catch (error) {
      this.#isOver = true;
      if (error instanceof PowerLoss) return;
      this.onFailure(error instanceof Error ? error : new Error(String(error)));
      this.#stopped?.();
    }
  }
}
