// Controls the clock that bench/load/slow-clock.c shows to a set of nodes.
import fs from 'node:fs';
import { compiled } from '../../runner/c-program.ts';

export class SlowClock {
  /** The start of a command line whose program uses this clock. */
  readonly launcher: readonly string[];
  readonly #file: string;
  #realStartNs = process.hrtime.bigint();
  #slowStartNs = this.#realStartNs;
  readonly #wallOffsetNs = BigInt(Date.now()) * 1_000_000n - this.#realStartNs;
  #slowdown = 1n;

  constructor(file: string) {
    this.#file = file;
    this.launcher = ['env', `LD_PRELOAD=${compiled('slow-clock', 'library')}`, `SLOW_CLOCK_FILE=${file}`];
    fs.writeFileSync(file, '');
  }

  /** Continues from the time of the last pause. The nodes must still be stopped. */
  resume(slowdown: number, syncUs: number): void {
    this.#realStartNs = process.hrtime.bigint();
    this.#slowdown = BigInt(slowdown);
    const setting = [this.#realStartNs, this.#slowStartNs, this.#wallOffsetNs, this.#slowdown, BigInt(syncUs * 1000)];
    // The nodes have mapped the file, so it must not be truncated.
    fs.writeFileSync(this.#file, new BigInt64Array(setting), { flag: 'r+' });
  }

  /** The nodes must already be stopped. Otherwise their time would go backwards at the next `resume`. */
  pause(): void {
    this.#slowStartNs += (process.hrtime.bigint() - this.#realStartNs) / this.#slowdown;
  }
}
