import { copyBytes } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { AbsentRows, Shortcut } from '../../lsm/cursors/visible-cursor.ts';
import type { ScanRange } from '../range-cursors.ts';
import { farEnd, isBeyondKey } from './tombstone-runs.ts';
import { RunScan, type RunScanContext } from './run-scan.ts';

/**
 * Lets one scan skip runs of deleted and expired keys. The scan seeks over known runs. In a long unknown run, it
 * waits for a `RunScan` and then seeks to the run scan's end, so the run is read only once.
 */
export class ScanShortcuts implements AbsentRows {
  readonly #context: RunScanContext;
  readonly #range: ScanRange;
  /** The key of the first lookup in this run, where a run scan would begin. */
  #origin: Uint8Array | null = null;
  /** The work since then, in absent keys. */
  #work = 0;
  /** Doubles after each useless run scan, as when a read at an old timestamp meets keys that were rewritten. */
  #runScanRows: number;
  #runScan: RunScan | null = null;

  constructor(context: RunScanContext, range: ScanRange) {
    this.#context = context;
    this.#range = range;
    this.#runScanRows = context.limits.runScanRows;
  }

  passed(key: Uint8Array, length: number, _since: Revision, count: number, isForward: boolean): Shortcut {
    if (count === 1) this.close();
    if (this.#runScan !== null) return this.#follow(this.#runScan, key, length, isForward);
    const { runs, limits } = this.#context;
    if (count % limits.lookRows !== 0) return 'step';
    this.#origin ??= copyBytes(key, 0, length);
    this.#work += limits.lookRows;
    const known = runs.find(this.#range, key, length, isForward);
    // A series of many short runs is scanned too, which joins them.
    if (known !== null && this.#work <= this.#runScanRows) {
      this.#work += limits.lookRows;
      return farEnd(known, isForward);
    }
    if (this.#work < this.#runScanRows) return 'step';
    this.#runScan = RunScan.begin(this.#context, this.#range, this.#origin, isForward);
    this.#origin = null;
    this.#work = 0;
    if (this.#runScan !== null) return 'yield';
    return known === null ? 'step' : farEnd(known, isForward);
  }

  furthest(key: Uint8Array, isForward: boolean): Uint8Array {
    const reached = this.#runScan?.checkpoint();
    return reached !== undefined && isBeyondKey(reached, key, key.length, isForward) ? reached : key;
  }

  /** Does one turn's work of the current run scan. Null without one. */
  advance(): Promise<void> | null {
    return this.#runScan?.end === null ? this.#runScan.advance() : null;
  }

  /** Ends the current run. */
  close(): void {
    this.#runScan?.close();
    this.#runScan = null;
    this.#origin = null;
    this.#work = 0;
  }

  #follow({ end }: RunScan, key: Uint8Array, length: number, isForward: boolean): Shortcut {
    if (end === null) return 'yield';
    this.#runScan = null;
    if (isBeyondKey(end, key, length, isForward)) return end;
    this.#runScanRows *= 2;
    return 'step';
  }
}
