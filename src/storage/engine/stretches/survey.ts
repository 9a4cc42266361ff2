import { copyBytes } from '../../../base/bytes.js';
import type { Revision } from '../../../base/times.js';
import type { Cursor } from '../../lsm/cursor.js';
import type { AbsentRows, Shortcut } from '../../lsm/cursors/visible-cursor.js';
import { LATEST, MAX_USER_KEY_BYTES, replicaOf } from '../../lsm/row-key.js';
import type { ScanRange } from '../range-cursors.js';
import type { VersionSet } from '../tree/version-set.js';
import { farEnd, type Draft, type EmptyStretches } from './empty-stretches.js';

export interface StretchLimits {
  /** A scan looks for a known stretch each time it has passed so many absent keys in a row. */
  readonly lookRows: number;
  /** It begins a survey when it has passed so many. */
  readonly surveyRows: number;
}

/** A look costs less than passing 8 keys, and beginning a survey about as much as passing 64. */
export const DEFAULT_STRETCH_LIMITS: StretchLimits = { lookRows: 8, surveyRows: 64 };

export interface SurveyContext {
  readonly stretches: EmptyStretches;
  readonly limits: StretchLimits;
  readonly versions: Pick<VersionSet, 'current'>;
  /** Opens a cursor over the memtables and tables of this moment. */
  readonly open: (range: ScanRange, absentRows: AbsentRows) => Cursor;
}

/**
 * Finds out how far the empty stretch goes into which a scan has run.
 *
 * The scan's own cursor can't tell. It ignores versions above its timestamp, and it may have missed
 * what was inserted since it was opened. So a survey has a cursor of its own, which looks at the
 * newest version of each key. It is opened in the step in which the draft is begun: each value is
 * either there for the cursor to find, or is noted in the draft.
 */
export class Survey implements AbsentRows {
  /**
   * Null while it runs. Then no key between the origin and this one is visible at the scan's
   * timestamp.
   */
  end: Uint8Array | null = null;
  /** The absent keys up to `end`. */
  rows = 0;
  readonly #context: SurveyContext;
  readonly #range: ScanRange;
  readonly #draft: Draft;
  readonly #cursor: Cursor;
  /** The last key up to which all are absent. */
  readonly #reached = new Uint8Array(MAX_USER_KEY_BYTES);
  #reachedLength = 0;
  #since: Revision;
  #hasCheckpoint = false;

  private constructor(context: SurveyContext, range: ScanRange, draft: Draft) {
    this.#context = context;
    this.#range = range;
    this.#draft = draft;
    // Compactions may have dropped keys that were deleted below the floor.
    this.#since = context.versions.current.version.historyFloor;
    this.#reach(draft.origin, draft.origin.length);
    this.#cursor = context.open({ ...range, at: LATEST, expiryAt: range.at }, this);
  }

  /**
   * Null if the tree may have lost something that the scan's cursor still has, or too many surveys
   * run.
   */
  static begin(context: SurveyContext, range: ScanRange, origin: Uint8Array, isForward: boolean): Survey | null {
    const { historyFloor, liveReplicas } = context.versions.current.version;
    if (range.at < historyFloor || !range.spaces.every((space) => liveReplicas.has(replicaOf(space)))) return null;
    const draft = context.stretches.begin(range.spaces, origin, isForward);
    return draft === null ? null : new Survey(context, range, draft);
  }

  /** Does one turn's work. Rejects as `Cursor.load` does. */
  advance(): Promise<void> {
    const cursor = this.#cursor;
    const { origin, isForward } = this.#draft;
    if (!(isForward ? cursor.seek(origin, LATEST) : cursor.seekBefore(origin, LATEST))) return cursor.load();
    this.#finish(true);
    return Promise.resolve();
  }

  /**
   * What `end` would be if the survey ended here. The scan may stop there and go on with another
   * cursor, so from now on `close` keeps what was found. Otherwise each such scan would read the run again.
   */
  checkpoint(): Uint8Array {
    this.#hasCheckpoint = true;
    return copyBytes(this.#reached, 0, this.#reachedLength);
  }

  /** Gives up, unless it has ended. */
  close(): void {
    if (this.end === null) this.#finish(this.#hasCheckpoint);
  }

  passed(key: Uint8Array, length: number, since: Revision, count: number, isForward: boolean): Shortcut {
    // The scan may still see an older version of this key.
    if (since > this.#range.at) return 'stop';
    const { stretches, limits } = this.#context;
    const known = (count - 1) % limits.lookRows === 0 ? stretches.find(this.#range, key, length, isForward) : null;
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
    const isLong = 2 * this.rows >= this.#context.limits.surveyRows;
    this.#context.stretches.end(this.#draft, isKept && isLong ? { end, since: this.#since, rows: this.rows } : null);
    this.#cursor.close();
    this.end = end;
  }

  #reach(key: Uint8Array, length: number): void {
    for (let i = 0; i < length; i++) this.#reached[i] = key[i]!;
    this.#reachedLength = length;
  }
}
