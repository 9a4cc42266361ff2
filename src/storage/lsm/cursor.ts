import type { Revision } from '../../base/times.ts';
import type { LoadBatch } from './load-batch.ts';

/**
 * A position in an ordered run of versions: a memtable, a table, a level, or a merge of several.
 * Order is (row key ascending, revision descending).
 *
 * A move returns false when it needs a block that is not in memory. The position is then unchanged:
 * await `load()` and repeat the same call. Cursors over memory always return true, and so do
 * cursors in workers, which read files synchronously. A visible cursor also returns false when it
 * has used up its steps for one turn. It then continues where it was, and `load()` resolves at
 * once, so that the caller can let other work come first.
 *
 * After a call that returned true, `valid` tells whether there is an entry. The fields below
 * describe it until the next move or `close`. After that, a view of the old record is valid only
 * until the caller's next `await` (rule blocks-in-use-stay-intact).
 */
export interface Cursor {
  readonly valid: boolean;
  /**
   * Moves to the first entry at or after (rowKey, revision). LATEST means the row's newest version.
   */
  seek(rowKey: Uint8Array, revision: Revision): boolean;
  /** Last entry before (rowKey, revision) in the order. */
  seekBefore(rowKey: Uint8Array, revision: Revision): boolean;
  seekToFirst(): boolean;
  seekToLast(): boolean;
  /** Moves to the following entry; the cursor must be valid. */
  next(): boolean;
  /** Moves to the entry before; the cursor must be valid. */
  previous(): boolean;
  /**
   * Loads the block that the last call lacked. Rejects with CorruptionError or DiskError; the
   * cursor can't be used after that.
   */
  load(): Promise<void>;
  /** Does the work of `load` as part of a batch. Cursors over tables implement this for their merge. */
  loadIn?(batch: LoadBatch): void;
  /**
   * Implemented by `VisibleCursor`. After a move has yielded, returns a copy of the row key that the move has reached.
   * All rows that it skipped are invisible. Null if the move returned false because a block is missing.
   */
  yieldedKey?(): Uint8Array | null;
  /** Gives up the position and its pinned blocks. The next move must be a seek. */
  unpin?(): void;
  /** Releases pinned files and blocks. */
  close(): void;

  /** The row key is `key[keyStart .. keyStart + keyLength)`. */
  readonly key: Uint8Array;
  readonly keyStart: number;
  readonly keyLength: number;
  readonly revision: Revision;
  /** The record (see record.ts) is `value[valueStart .. valueStart + valueLength)`. */
  readonly value: Uint8Array;
  readonly valueStart: number;
  readonly valueLength: number;
}
