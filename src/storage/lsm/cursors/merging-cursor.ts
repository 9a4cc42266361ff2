import type { Revision } from '../../../base/times.js';
import type { Cursor } from '../cursor.js';
import { Merge, type SeekKind } from './merge.js';

/**
 * Merges the versions of several cursors, given newest source first. When several have the same
 * entry (row key and revision), as after a replay, it appears once, from the newest.
 */
export class MergingCursor extends Merge {
  protected override seekChild(child: Cursor, _rank: number, kind: SeekKind, key: Uint8Array, at: Revision): boolean {
    return kind === 'seek' || kind === 'seekBefore' ? child[kind](key, at) : child[kind]();
  }

  protected override isWithin(): boolean {
    return true;
  }
}
