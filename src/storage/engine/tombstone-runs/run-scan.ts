import { copyBytes } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../../lsm/cursor.ts';
import type { AbsentRows, Shortcut } from '../../lsm/cursors/visible-cursor.ts';
import { LATEST, MAX_USER_KEY_BYTES, replicaOf } from '../../lsm/row-key.ts';
import type { ScanRange } from '../range-cursors.ts';
import type { VersionSet } from '../tree/version-set.ts';
import { farEnd, type PendingRun, type TombstoneRuns } from './tombstone-runs.ts';

export interface TombstoneRunLimits {
  /** A scan looks up known runs each time that it has passed this many absent keys. */
  readonly lookRows: number;
  /** A scan starts a run scan after this many absent keys. */
  readonly runScanRows: number;
}

/** A lookup costs less than stepping over 8 keys. Starting a run scan costs about as much as stepping over 64. */
export const DEFAULT_TOMBSTONE_RUN_LIMITS: TombstoneRunLimits = { lookRows: 8, runScanRows: 64 };

export interface RunScanContext {
  readonly runs: TombstoneRuns;
  readonly limits: TombstoneRunLimits;
  readonly versions: Pick<VersionSet, 'current'>;
  /** Opens a cursor over the memtables and tables of this moment. */
  readonly open: (range: ScanRange, absentRows: AbsentRows) => Cursor;
}

/**
 * Finds the end of the tombstone run that a scan has entered.
 *
 * The scan's own cursor cannot do this, because it ignores versions above its timestamp and may miss recent inserts. A
 * run scan therefore opens its own cursor, which reads the newest version of each key. The cursor and the pending run
 * are created in one synchronous step, so every value is either visible to the cursor or recorded in the pending run.
 */
export class RunScan implements AbsentRows {
  /** Null until the run scan ends. Then no key between the origin and `end` is visible at the scan's timestamp. */
  end: Uint8Array | null = null;
  /** The absent keys up to `end`. */
  rows = 0;
  readonly #context: RunScanContext;
  readonly #range: ScanRange;
  readonly #pending: PendingRun;
  readonly #cursor: Cursor;
  /** The last key up to which all are absent. */
  readonly #reached = new Uint8Array(MAX_USER_KEY_BYTES);
  #reachedLength = 0;
  #since: Revision;
  #hasCheckpoint = false;

  private constructor(context: RunScanContext, range: ScanRange, pending: PendingRun) {
    this.#context = context;
    this.#range = range;
    this.#pending = pending;
    // Compactions may have dropped keys that were deleted below the floor.
    this.#since = context.versions.current.version.historyFloor;
    this.#reach(pending.origin, pending.origin.length);
    this.#cursor = context.open({ ...range, at: LATEST, expiryAt: range.at }, this);
  }

  /** Null if compaction may have dropped versions that the scan still sees, or if too many runs are pending. */
  static begin(context: RunScanContext, range: ScanRange, origin: Uint8Array, isForward: boolean): RunScan | null {
    const { historyFloor, liveReplicas } = context.versions.current.version;
    if (range.at < historyFloor || !range.spaces.every((space) => liveReplicas.has(replicaOf(space)))) return null;
    const pending = context.runs.begin(range.spaces, origin, isForward);
    return pending === null ? null : new RunScan(context, range, pending);
  }

  /** Does one turn's work. Rejects as `Cursor.load` does. */
  advance(): Promise<void> {
    const cursor = this.#cursor;
    const { origin, isForward } = this.#pending;
    if (!(isForward ? cursor.seek(origin, LATEST) : cursor.seekBefore(origin, LATEST))) return cursor.load();
    this.#finish(true);
    return Promise.resolve();
  }

  /**
   * Returns the key reached so far, and makes `close` keep the partial result. The scan may stop here and resume with a
   * new cursor, which would otherwise read the same run again.
   */
  checkpoint(): Uint8Array {
    this.#hasCheckpoint = true;
    return copyBytes(this.#reached, 0, this.#reachedLength);
  }

  /** Cancels the run scan if it has not ended. */
  close(): void {
    if (this.end === null) this.#finish(this.#hasCheckpoint);
  }

  passed(key: Uint8Array, length: number, since: Revision, count: number, isForward: boolean): Shortcut {
    // The scan may still see an older version of this key.
    if (since > this.#range.at) return 'stop';
    const { runs, limits } = this.#context;
    const known = (count - 1) % limits.lookRows === 0 ? runs.find(this.#range, key, length, isForward) : null;
    this.#since = Math.max(this.#since, since, known?.since ?? 0);
    this.rows += 1 + (known?.rows ?? 0);
    if (known === null) {
      this.#reach(key, length);
      return 'step';
    }
    const end = farEnd(known, isForward);
    this.#reach(end, end.length);
    return end;
  }

  #finish(isKept: boolean): void {
    const end = copyBytes(this.#reached, 0, this.#reachedLength);
    const isLong = 2 * this.rows >= this.#context.limits.runScanRows;
    this.#context.runs.end(this.#pending, isKept && isLong ? { end, since: this.#since, rows: this.rows } : null);
    this.#cursor.close();
    this.end = end;
  }

  #reach(key: Uint8Array, length: number): void {
    for (let i = 0; i < length; i++) this.#reached[i] = key[i]!;
    this.#reachedLength = length;
  }
}
