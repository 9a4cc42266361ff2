import { compareRanges, NO_BYTES } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import { PLAIN, type KeyId } from '../../../base/key-id.ts';
import type { Revision } from '../../../base/times.ts';
import { readSpace, readRevisionTrailer, REVISION_TRAILER_BYTES } from '../row-key.ts';
import { Block, type ReadKind } from './block.ts';
import { decodeBlock, type TableIdentity } from './block-codec.ts';
import { BlockSearch } from './block-search.ts';
import { mayContain, rowHash } from './bloom-filter.ts';
import { blockName, type BlockHandle } from './format.ts';
import type { TableMeta } from './table-meta.ts';

/** What a point read found in one table. */
export type FindResult = typeof ABSENT | typeof FOUND | typeof BLOCKED;
/** The table has no version of the row at or below the revision. */
export const ABSENT = 0;
/** The newest such version is in the reader's `found*` fields; it may be a tombstone. */
export const FOUND = 1;
/**
 * Block `blockedOn` is not in memory: load it from the source, and pass it to `findFrom`.
 */
export const BLOCKED = 2;

/**
 * Supplies decoded blocks: on the main thread from a block cache over asynchronous reads, in a
 * worker from synchronous reads, which always answer `getCached`.
 */
export interface BlockSource {
  getCached(table: TableReader, block: number, kind: ReadKind): Block | undefined;
  /** Reads and verifies the block (`readBlock`). May call `receiver` before it returns. */
  load(table: TableReader, block: number, kind: ReadKind, receiver: BlockReceiver): void;
  /** Announces that a scan will need `count` blocks after `block`, or before `block` if `count` is negative. */
  prefetch?(table: TableReader, block: number, count: number): void;
}

/** Gets the result of a load. Unlike a promise, a call lets the receiver pin the block in time. Must not throw. */
export interface BlockReceiver {
  /** True if a cursor needs the block for a seek, and not for a step to an adjacent block. */
  readonly isSeeking?: boolean;
  blockLoaded(index: number, block: Block): void;
  /** The error is usually a CorruptionError or a DiskError. */
  loadFailed(error: unknown): void;
}

/** An open table. It has only its index and filter in memory; blocks come from the source. */
export class TableReader {
  readonly meta: TableMeta;
  readonly source: BlockSource;
  readonly smallestRowKey: Uint8Array;
  readonly smallestRevision: Revision;
  readonly largestRowKey: Uint8Array;
  readonly largestRevision: Revision;

  /** Where the record that `findFrom` found lies in the result of `takeFoundBytes`. */
  foundStart = 0;
  foundLength = 0;
  foundRevision: Revision = 0;
  /** The block that `findFrom` needs. */
  blockedOn = -1;

  readonly #search = new BlockSearch();
  #foundBytes: Uint8Array = NO_BYTES;

  constructor(meta: TableMeta, source: BlockSource) {
    this.meta = meta;
    this.source = source;
    const { smallest, largest } = meta.properties;
    this.smallestRowKey = smallest.subarray(0, smallest.length - REVISION_TRAILER_BYTES);
    this.smallestRevision = readRevisionTrailer(smallest, this.smallestRowKey.length);
    this.largestRowKey = largest.subarray(0, largest.length - REVISION_TRAILER_BYTES);
    this.largestRevision = readRevisionTrailer(largest, this.largestRowKey.length);
  }

  get fileNumber(): number {
    return this.meta.fileNumber;
  }

  /** The key that the table is encrypted under, or PLAIN. */
  get keyId(): KeyId {
    return this.meta.cipher?.keyId ?? PLAIN;
  }

  get blockCount(): number {
    return this.meta.index.count;
  }

  /** The approximate memory use of index and filter. */
  get memoryBytes(): number {
    return this.meta.index.memoryBytes + this.meta.filter.length;
  }

  /**
   * False when the table certainly has no version of the row. `userKeyHash` is the xxHash32 of the
   * key without its space.
   */
  mayContainRow(key: Uint8Array, keyStart: number, userKeyHash: number): boolean {
    return mayContain(this.meta.filter, rowHash(userKeyHash, readSpace(key, keyStart)));
  }

  /**
   * The newest version of the row at or below `revision`. The search begins in `block`, which the index has named, or on
   * which an earlier search was BLOCKED. `held` is that block, if the caller loaded it: an eviction in between must not
   * make a read wait forever.
   */
  findFrom(
    block: number,
    key: Uint8Array,
    keyStart: number,
    keyLength: number,
    revision: Revision,
    held?: Block,
  ): FindResult {
    let here = held;
    for (let at = block; ; at++) {
      here ??= this.source.getCached(this, at, 'point');
      if (here === undefined) {
        this.blockedOn = at;
        return BLOCKED;
      }
      if (this.#search.seek(here, key, keyStart, keyLength, revision)) return this.#take(here);
      if (!this.rowGoesOn(at, key, keyStart, keyLength)) return ABSENT;
      here = undefined;
    }
  }

  /** Call this once after FOUND. If the reader kept the bytes, each table would hold a block outside of the cache. */
  takeFoundBytes(): Uint8Array {
    const bytes = this.#foundBytes;
    this.#foundBytes = NO_BYTES;
    return bytes;
  }

  /**
   * Whether a version that comes after all entries of `block` may be in the next one, because that
   * starts in the middle of the row.
   */
  rowGoesOn(block: number, key: Uint8Array, keyStart: number, keyLength: number): boolean {
    const { index } = this.meta;
    return block + 1 < index.count && index.startsWithRow(block + 1, key, keyStart, keyLength);
  }

  /** Whether a row may lie between the table's first and last. */
  coversRow(key: Uint8Array, keyStart: number, keyLength: number): boolean {
    const { smallestRowKey: low, largestRowKey: high } = this;
    return (
      compareRanges(low, 0, low.length, key, keyStart, keyLength) <= 0 &&
      compareRanges(high, 0, high.length, key, keyStart, keyLength) >= 0
    );
  }

  #take(block: Block): FindResult {
    if (!this.#search.sameRow) return ABSENT;
    const entry = this.#search.entry;
    this.#foundBytes = block.bytes;
    this.foundStart = entry.keyAt + entry.unshared;
    this.foundLength = entry.valueLength;
    this.foundRevision = entry.revision;
    return FOUND;
  }
}

/** Verifies and decodes the stored `bytes` of a block. A BlockSource calls it after its read. */
export function readBlock(table: TableIdentity, handle: BlockHandle, bytes: Uint8Array): Block {
  const where = blockName(table.fileNumber, handle.offset);
  if (bytes.length !== handle.sizeBytes)
    throw new CorruptionError(where, `${handle.sizeBytes} bytes`, `${bytes.length}`);
  const contents = decodeBlock(table, handle.offset, bytes);
  return new Block(contents, where);
}
