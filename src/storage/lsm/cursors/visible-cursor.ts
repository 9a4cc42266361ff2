import { assert } from '../../../base/assert.ts';
import { compareRanges, copyBytes, NO_BYTES } from '../../../base/bytes.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../cursor.ts';
import { KeyBuffer } from '../key-buffer.ts';
import { isAbsentAt, recordExpiresAt } from '../record.ts';
import { retainRecord } from '../record-copy.ts';
import { LATEST } from '../row-key.ts';
import type { SeekKind } from './merging-cursor.ts';

export interface VisibleOptions {
  /** Only versions at or below this revision count. */
  readonly atRevision: Revision;
  /**
   * The revision at which expiry is evaluated. Default: `atRevision`. A newer version is evaluated at its own revision.
   * A read of the latest state passes LATEST as `atRevision`, and the timestamp of its ReadIndex round here.
   */
  readonly expiryAt?: Revision;
  /**
   * A call returns false after this many invisible entries, for example tombstones, so that a
   * million of them don't block the event loop. Default: no limit.
   */
  readonly stepsPerTurn?: number;
  readonly absentRows?: AbsentRows | null;
  /** Shows the tombstones and expired versions above this revision too. */
  readonly showsAbsentAbove?: Revision;
}

/**
 * How a move continues after an absent row. `step`: go to the next row. `yield`: return false first, then step. `stop`:
 * end as if no rows were left. A row key: seek to that row, because all rows in between are absent.
 */
export type Shortcut = 'step' | 'yield' | 'stop' | Uint8Array;

/** Is notified of each deleted or expired row that the cursor skips. */
export interface AbsentRows {
  /** The row key is `key[0 .. length)`. The row is absent from revision `since`, and is number `count` in this move. */
  passed(key: Uint8Array, length: number, since: Revision, count: number, isForward: boolean): Shortcut;
  /** Called when a move has yielded at `key`. Returns `key`, or a further key if all rows up to there are absent. */
  furthest?(key: Uint8Array, isForward: boolean): Uint8Array;
}

/** After passing this many entries of a row one by one, a seek is cheaper. */
const STEPS_BEFORE_SEEK = 8;

type Operation = 'none' | 'next' | 'previous' | 'seek' | 'seekBefore' | 'seekToFirst' | 'seekToLast';
/** What the child does before its entry is looked at. */
type Move = 'stay' | 'step' | SeekKind;
/**
 * Where the child stands after a completed call: at the current entry, or at the last entry of an
 * earlier row.
 */
type Standing = 'at' | 'before' | 'unknown';

/**
 * Shows what a reader at a revision sees of a child cursor: for each row the newest version at or
 * below the revision, unless that is a tombstone or expired. An older version is never shown
 * instead (rule old-versions-stay-covered).
 *
 * A call repeats two steps: it moves the child as `#move` says, then looks at the entry. When the
 * child lacks a block or the steps of a turn are used up, the call returns false, and the repeated
 * call continues there. Until then the fields below keep the old position. The child pins only
 * the blocks that it stands in, so records that it has passed are copied before a call returns.
 */
export class VisibleCursor implements Cursor {
  valid = false;
  key: Uint8Array = NO_BYTES;
  keyStart = 0;
  keyLength = 0;
  revision: Revision = 0;
  value: Uint8Array = NO_BYTES;
  valueStart = 0;
  valueLength = 0;

  readonly #child: Cursor;
  readonly #at: Revision;
  readonly #expiryAt: Revision;
  readonly #stepsPerTurn: number;
  readonly #absentRows: AbsentRows | null;
  readonly #showsAbsentAbove: Revision;
  /** The absent rows that the running call has passed. */
  #absentCount = 0;
  #stepsLeft: number;
  /** True if the last move returned false to yield, and not because a block is missing. */
  #hasYielded = false;

  /**
   * The row of the current entry, and the row that the running call looks at. They swap when it
   * completes.
   */
  #current = new KeyBuffer();
  #looking = new KeyBuffer();
  #standing: Standing = 'unknown';

  #operation: Operation = 'none';
  #move: Move = 'stay';
  #seekKey: Uint8Array = NO_BYTES;
  #seekRevision: Revision = 0;
  /** The target of `seek` or `seekBefore`. */
  #targetKey: Uint8Array = NO_BYTES;
  #targetRevision: Revision = LATEST;
  /** Forward: the row whose remaining entries are skipped. */
  #passing: KeyBuffer | undefined;
  #steps = 0;
  /** Going backwards: whether the row in `#looking` has begun, and its newest visible version so far. */
  #inRow = false;
  #found = false;
  #foundRevision: Revision = 0;
  #foundValue: Uint8Array = NO_BYTES;
  #foundStart = 0;
  #foundLength = 0;

  constructor(child: Cursor, options: VisibleOptions) {
    this.#child = child;
    this.#at = options.atRevision;
    this.#expiryAt = options.expiryAt ?? options.atRevision;
    this.#stepsPerTurn = options.stepsPerTurn ?? Infinity;
    this.#stepsLeft = this.#stepsPerTurn;
    this.#absentRows = options.absentRows ?? null;
    this.#showsAbsentAbove = options.showsAbsentAbove ?? LATEST;
  }

  seek(rowKey: Uint8Array, revision: Revision): boolean {
    if (!this.#resumes('seek', rowKey, revision)) {
      this.#begin('seek', rowKey, revision);
      this.#seekChild('seek', this.#targetKey, LATEST);
    }
    return this.#forward() || this.#suspend();
  }

  seekBefore(rowKey: Uint8Array, revision: Revision): boolean {
    if (!this.#resumes('seekBefore', rowKey, revision)) {
      this.#begin('seekBefore', rowKey, revision);
      // The row's visible version sorts before the target if it is newer than `revision`, so examine all versions.
      this.#seekChild('seekBefore', this.#targetKey, revision === LATEST ? LATEST : 0);
    }
    return this.#backward() || this.#suspend();
  }

  seekToFirst(): boolean {
    if (this.#operation !== 'seekToFirst') {
      this.#begin('seekToFirst', NO_BYTES, LATEST);
      this.#move = 'seekToFirst';
    }
    return this.#forward() || this.#suspend();
  }

  seekToLast(): boolean {
    if (this.#operation !== 'seekToLast') {
      this.#begin('seekToLast', NO_BYTES, LATEST);
      this.#move = 'seekToLast';
    }
    return this.#backward() || this.#suspend();
  }

  next(): boolean {
    if (this.#operation !== 'next') {
      assert(this.valid, 'next of a cursor without a position');
      if (this.#standing === 'at') return this.#stepForward();
      this.#beginNext();
      this.#seekChild('seek', this.#current.view(), 0);
    }
    return this.#forward() || this.#suspend();
  }

  previous(): boolean {
    if (this.#operation !== 'previous') {
      assert(this.valid, 'previous of a cursor without a position');
      const standing = this.#standing;
      this.#begin('previous', NO_BYTES, LATEST);
      if (standing === 'before') this.#move = 'stay';
      else this.#seekChild('seekBefore', this.#current.view(), LATEST);
    }
    return this.#backward() || this.#suspend();
  }

  load(): Promise<void> {
    if (!this.#hasYielded) return this.#child.load();
    this.#hasYielded = false;
    this.#stepsLeft = this.#stepsPerTurn;
    return Promise.resolve();
  }

  yieldedKey(): Uint8Array | null {
    if (!this.#hasYielded) return null;
    const isForward = this.#operation === 'next' || this.#operation === 'seek' || this.#operation === 'seekToFirst';
    const key = this.#reachedKey(isForward);
    return this.#absentCount === 0 ? key : (this.#absentRows?.furthest?.(key, isForward) ?? key);
  }

  close(): void {
    this.#child.close();
    this.valid = false;
    this.#operation = 'none';
  }

  /** The child's next entry is usually the visible version of another row. Such a step needs no state to resume from. */
  #stepForward(): boolean {
    const child = this.#child;
    const hasMoved = child.next();
    if (hasMoved && child.valid) {
      const { revision, value, valueStart } = child;
      if (revision <= this.#at && !this.#isAbsent(value, valueStart, revision) && !haveSameKey(this, child)) {
        this.key = child.key;
        this.keyStart = child.keyStart;
        this.keyLength = child.keyLength;
        this.revision = revision;
        this.value = value;
        this.valueStart = valueStart;
        this.valueLength = child.valueLength;
        // A key that is stored with its record stays valid as long as the record. Other keys change with the next move.
        if (this.key !== value) this.#copyKey();
        return true;
      }
    }
    this.#beginNext();
    this.#move = hasMoved ? 'stay' : 'step';
    return (hasMoved && this.#forward()) || this.#suspend();
  }

  /** Makes the current key independent of the child. */
  #copyKey(): void {
    this.#current.keep(this);
    this.key = this.#current.bytes;
    this.keyStart = 0;
  }

  #beginNext(): void {
    this.#begin('next', NO_BYTES, LATEST);
    this.#passing = this.#current;
  }

  /** Includes a pending seek, so that the key never falls back to before the end of a shortcut. */
  #reachedKey(isForward: boolean): Uint8Array {
    if (this.#move === 'seek' || this.#move === 'seekBefore') return copyBytes(this.#seekKey);
    const { key, keyStart, keyLength } = this.#child;
    return isForward ? copyBytes(key, keyStart, keyLength) : copyBytes(this.#looking.view());
  }

  #resumes(operation: Operation, rowKey: Uint8Array, revision: Revision): boolean {
    if (this.#operation !== operation || this.#targetRevision !== revision) return false;
    const target = this.#targetKey;
    return compareRanges(target, 0, target.length, rowKey, 0, rowKey.length) === 0;
  }

  #begin(operation: Operation, rowKey: Uint8Array, revision: Revision): void {
    if (this.valid && this.key !== this.#current.bytes) this.#copyKey();
    this.#operation = operation;
    this.#standing = 'unknown';
    this.#targetKey = rowKey.length === 0 ? NO_BYTES : copyBytes(rowKey);
    this.#targetRevision = revision;
    this.#passing = undefined;
    this.#steps = 0;
    this.#absentCount = 0;
    this.#inRow = false;
    this.#found = false;
  }

  #seekChild(move: 'seek' | 'seekBefore', key: Uint8Array, revision: Revision): void {
    this.#move = move;
    this.#seekKey = key;
    this.#seekRevision = revision;
  }

  /** Checked before each move except the first of a call, so that every call makes progress. */
  #mustYield(): boolean {
    if (this.#stepsLeft-- > 0) return false;
    this.#hasYielded = true;
    return true;
  }

  /** Ends a call that has to be repeated. */
  #suspend(): boolean {
    if (this.#inRow && this.#found) this.#retainFound();
    if (this.valid) {
      this.value = retainRecord(this.value, this.valueStart, this.valueLength);
      this.valueStart = 0;
    }
    return false;
  }

  #retainFound(): void {
    const isPinned = this.#child.valid && this.#child.value === this.#foundValue;
    if (isPinned || bugPlanted('engine-passed-record-not-copied')) return;
    this.#foundValue = retainRecord(this.#foundValue, this.#foundStart, this.#foundLength);
    this.#foundStart = 0;
  }

  #yield(): boolean {
    this.#hasYielded = true;
    return false;
  }

  /** The row in `#looking` is absent because of this version. */
  #shortcut(record: Uint8Array, start: number, revision: Revision, isForward: boolean): Shortcut {
    if (this.#absentRows === null) return 'step';
    const { bytes, length } = this.#looking;
    const since = Math.max(revision, recordExpiresAt(record, start));
    return this.#absentRows.passed(bytes, length, since, ++this.#absentCount, isForward);
  }

  /** Carries out the pending move; false when it lacks a block. */
  #moveChild(step: 'next' | 'previous'): boolean {
    const child = this.#child;
    switch (this.#move) {
      case 'stay':
        return true;
      case 'step':
        if (!(step === 'next' ? child.next() : child.previous())) return false;
        break;
      case 'seek':
      case 'seekBefore':
        if (!child[this.#move](this.#seekKey, this.#seekRevision)) return false;
        break;
      case 'seekToFirst':
      case 'seekToLast':
        if (!child[this.#move]()) return false;
        break;
    }
    this.#move = 'stay';
    return true;
  }

  #forward(): boolean {
    const child = this.#child;
    this.#hasYielded = false;
    for (let isFirst = true; ; isFirst = false) {
      if (!isFirst && this.#mustYield()) return false;
      if (!this.#moveChild('next')) return false;
      if (!child.valid) return this.#leave();
      if (this.#passing !== undefined) {
        if (this.#passing.equals(child)) {
          if (++this.#steps === STEPS_BEFORE_SEEK) this.#seekChild('seek', this.#passing.view(), 0);
          else this.#move = 'step';
          continue;
        }
        this.#passing = undefined;
        this.#steps = 0;
      }
      if (child.revision > this.#at) {
        this.#move = 'step';
        if (++this.#steps === STEPS_BEFORE_SEEK) {
          this.#steps = 0;
          this.#looking.keep(child);
          this.#seekChild('seek', this.#looking.view(), this.#at);
        }
        continue;
      }
      const isAbsent = this.#isAbsent(child.value, child.valueStart, child.revision);
      if (isAbsent || this.#isBeforeTarget()) {
        this.#looking.keep(child);
        this.#passing = this.#looking;
        this.#steps = 0;
        this.#move = 'step';
        const shortcut = isAbsent ? this.#shortcut(child.value, child.valueStart, child.revision, true) : 'step';
        if (shortcut === 'yield') return this.#yield();
        if (shortcut === 'stop') return this.#leave();
        if (shortcut !== 'step') this.#seekChild('seek', shortcut, LATEST);
        continue;
      }
      this.#looking.keep(child);
      this.#arrive('at', child.revision, child.value, child.valueStart, child.valueLength);
      return true;
    }
  }

  #backward(): boolean {
    const child = this.#child;
    this.#hasYielded = false;
    for (let isFirst = true; ; isFirst = false) {
      if (!isFirst && this.#mustYield()) return false;
      if (!this.#moveChild('previous')) return false;
      if (this.#inRow) {
        if (child.valid && this.#looking.equals(child)) {
          this.#lookAtOlder();
          continue;
        }
        this.#inRow = false;
        if (this.#found && !this.#isAbsent(this.#foundValue, this.#foundStart, this.#foundRevision)) {
          this.#retainFound();
          this.#arrive('before', this.#foundRevision, this.#foundValue, this.#foundStart, this.#foundLength);
          return true;
        }
        const shortcut = this.#found
          ? this.#shortcut(this.#foundValue, this.#foundStart, this.#foundRevision, false)
          : 'step';
        if (shortcut === 'yield') return this.#yield();
        if (shortcut === 'stop') return this.#leave();
        if (shortcut !== 'step') {
          // To the oldest version of that row.
          this.#seekChild('seekBefore', shortcut, 0);
          continue;
        }
      }
      if (!child.valid) return this.#leave();
      this.#looking.keep(child);
      this.#inRow = true;
      this.#found = false;
      this.#steps = 0;
      this.#lookAtOlder();
    }
  }

  /** Going backwards, versions arrive oldest first. The last version at or below the revision is visible. */
  #lookAtOlder(): void {
    const child = this.#child;
    this.#move = 'step';
    if (child.revision <= this.#at && !(this.#operation === 'seekBefore' && this.#isAtOrBehindTarget())) {
      this.#found = true;
      this.#foundRevision = child.revision;
      this.#foundValue = child.value;
      this.#foundStart = child.valueStart;
      this.#foundLength = child.valueLength;
    }
    this.#steps++;
    if (this.#steps < STEPS_BEFORE_SEEK) return;
    // The row has many versions: seek to the visible version, then leave the row. If the current version is already too
    // new, so are all that follow.
    if (this.#steps === STEPS_BEFORE_SEEK && child.revision <= this.#at) {
      this.#seekChild('seek', this.#looking.view(), this.#at);
    } else {
      this.#seekChild('seekBefore', this.#looking.view(), LATEST);
    }
  }

  /**
   * A version that `seek` must not land on, because it is newer than the target in the target's own
   * row.
   */
  #isBeforeTarget(): boolean {
    if (this.#operation !== 'seek' || this.#child.revision <= this.#targetRevision) return false;
    return this.#compareToTarget() === 0;
  }

  #isAtOrBehindTarget(): boolean {
    return this.#child.revision <= this.#targetRevision && this.#compareToTarget() === 0;
  }

  #compareToTarget(): number {
    const child = this.#child;
    const target = this.#targetKey;
    return compareRanges(child.key, child.keyStart, child.keyLength, target, 0, target.length);
  }

  #isAbsent(record: Uint8Array, start: number, revision: Revision): boolean {
    if (revision > this.#showsAbsentAbove) return false;
    return isAbsentAt(record, start, revision > this.#expiryAt ? revision : this.#expiryAt);
  }

  #arrive(standing: Standing, revision: Revision, value: Uint8Array, start: number, length: number): void {
    const row = this.#looking;
    this.#looking = this.#current;
    this.#current = row;
    this.key = row.bytes;
    this.keyStart = 0;
    this.keyLength = row.length;
    this.revision = revision;
    this.value = value;
    this.valueStart = start;
    this.valueLength = length;
    this.valid = true;
    this.#standing = standing;
    this.#operation = 'none';
  }

  #leave(): boolean {
    this.valid = false;
    this.#standing = 'unknown';
    this.#operation = 'none';
    return true;
  }
}

/** Compares from the end, because neighbouring keys differ there. */
function haveSameKey(a: Cursor, b: Cursor): boolean {
  if (a.keyLength !== b.keyLength) return false;
  for (let i = a.keyLength - 1; i >= 0; i--) if (a.key[a.keyStart + i] !== b.key[b.keyStart + i]) return false;
  return true;
}
