import { assert, AssertionFailure } from '../../../base/assert.ts';
import { compareRanges, copyBytes } from '../../../base/bytes.ts';
import { xxHash32 } from '../../../base/hash.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import { FLAG_TOMBSTONE, isTombstone, recordExpiresAt } from '../record.ts';
import {
  INDEXES,
  LATEST,
  MAX_ROW_KEY_BYTES,
  readSpace,
  REPLICA_ID_BYTES,
  SPACE_BYTES,
  REVISION_TRAILER_BYTES,
  USER_DATA,
  writeRevisionTrailer,
} from '../row-key.ts';
import { BlockBuilder } from './block-builder.ts';
import { BlockEncoder, type TableEncryption } from './block-codec.ts';
import { addToBloomFilter, bloomFilterBytes, rowHash } from './bloom-filter.ts';
import { expandedLength, isCompressedRecord } from './compressed-values.ts';
import { DataBlockEncoder } from './data-block-encoder.ts';
import { COMPRESSION_LZ4, COMPRESSION_NONE, FOOTER_BYTES, type BlockHandle } from './format.ts';
import { encodeFooter } from './footer.ts';
import { GarbageSample } from './garbage-sample.ts';
import { IndexPrefixes } from './index-prefixes.ts';
import { KeyPrefixes } from './key-prefixes.ts';
import { encodeProperties, ROWS_AND_INDEX_PREFIXES, type TableProperties } from './properties.ts';
import { RowHashes } from './row-hashes.ts';
import { TableIndexBuilder } from './table-index.ts';

export interface TableOptions {
  /** A block is closed when it holds this many bytes before compression. */
  readonly blockSizeBytes: number;
  /** Entries between two keys that are stored whole. */
  readonly restartInterval: number;
  /** 0: no filter. */
  readonly bloomBitsPerRow: number;
  readonly compress: boolean;
  /** Large values may be compressed one by one. */
  readonly compressValues: boolean;
}

/** Measured with bench/micro/table.ts; FORMAT.md has the reasons. */
export const DEFAULT_TABLE_OPTIONS: TableOptions = {
  blockSizeBytes: 8 * 1024,
  restartInterval: 16,
  bloomBitsPerRow: 10,
  compress: true,
  compressValues: false,
};

export interface FinishedTable extends TableProperties {
  readonly sizeBytes: number;
}

/**
 * Writes one table (FORMAT.md) from entries in cursor order. `sink` gets the file in pieces, each
 * valid until it returns.
 */
export class TableBuilder {
  readonly #fileNumber: number;
  readonly #options: TableOptions;
  readonly #sink: (bytes: Uint8Array) => void;
  readonly #encoder: BlockEncoder;
  readonly #block: BlockBuilder;
  readonly #dataEncoder: DataBlockEncoder;
  readonly #index = new TableIndexBuilder();
  #offset = 0;
  #finished = false;

  /** The entry before: row key and revision. */
  #lastKey = new Uint8Array(MAX_ROW_KEY_BYTES);
  #lastKeyLength = 0;
  #lastRevision: Revision = 0;
  #smallest: Uint8Array | undefined;
  /** Separator of the block being filled (table-index.ts). */
  #separator = new Uint8Array(0);
  #separatorRevision: Revision = LATEST;

  readonly #hashes = new RowHashes();
  readonly #indexPrefixes = new IndexPrefixes(this.#hashes);
  readonly #keyPrefixes = new KeyPrefixes(this.#hashes);
  #rowCount = 0;
  #entryCount = 0;
  #tombstoneCount = 0;
  #expiringCount = 0;
  #rawBytes = 0;
  #minRevision: Revision = LATEST;
  #maxRevision: Revision = 0;
  #earliestGarbageRevision: Revision = LATEST;
  readonly #garbage = new GarbageSample();

  constructor(
    fileNumber: number,
    options: Partial<TableOptions>,
    encryption: TableEncryption | null,
    sink: (bytes: Uint8Array) => void,
  ) {
    this.#fileNumber = fileNumber;
    this.#options = { ...DEFAULT_TABLE_OPTIONS, ...options };
    this.#sink = sink;
    this.#encoder = new BlockEncoder(fileNumber, encryption);
    this.#block = new BlockBuilder(this.#options.restartInterval, this.#options.blockSizeBytes);
    this.#dataEncoder = new DataBlockEncoder(this.#encoder, this.#options);
  }

  get entryCount(): number {
    return this.#entryCount;
  }

  /** Bytes of keys and records so far, before compression. */
  get rawBytes(): number {
    return this.#rawBytes;
  }

  /** About the size of the file if it ended here; the block being filled counts uncompressed. */
  get estimatedBytes(): number {
    const filterBytes = (this.#hashCount * this.#options.bloomBitsPerRow) / 8;
    const open = this.#block.entryCount === 0 ? 0 : this.#block.sizeBytes;
    return this.#offset + open + Math.ceil(filterBytes) + this.#index.sizeBytes + FOOTER_BYTES;
  }

  get #hashCount(): number {
    return this.#rowCount + this.#indexPrefixes.hashCount + this.#keyPrefixes.hashCount;
  }

  /** Entries come in cursor order: row key ascending, then revision descending, none twice. A record may be compressed. */
  add(
    key: Uint8Array,
    keyStart: number,
    keyLength: number,
    revision: Revision,
    record: Uint8Array,
    recordStart: number,
    recordLength: number,
  ): void {
    if (!(keyLength > SPACE_BYTES && keyLength <= MAX_ROW_KEY_BYTES))
      throw new AssertionFailure(`row key of ${keyLength} bytes`);
    assert(recordLength > 0, 'an empty record');
    if (!(Number.isSafeInteger(revision) && revision >= 0)) throw new AssertionFailure(`revision ${revision}`);
    const order = compareRanges(this.#lastKey, 0, this.#lastKeyLength, key, keyStart, keyLength);
    const sameRow = order === 0;
    assert(order < 0 || (sameRow && this.#lastRevision > revision), 'entries out of order');
    // All sizes count the record as its readers see it.
    const length = isCompressedRecord(record, recordStart) ? expandedLength(record, recordStart) : recordLength;
    // A value that fills a block gets a block of its own. Otherwise reads of the small entries
    // beside it would decode it too.
    if (this.#block.entryCount > 0 && length >= this.#options.blockSizeBytes) this.#closeBlock();
    if (this.#block.entryCount === 0) this.#openBlock(key, keyStart, keyLength, revision, sameRow);
    this.#block.add(key, keyStart, keyLength, revision, record, recordStart, recordLength);
    this.#dataEncoder.added(record, recordStart, recordLength, key[keyStart + REPLICA_ID_BYTES] === USER_DATA);
    if (!sameRow) this.#addRow(key, keyStart, keyLength, revision);
    if (key[keyStart + REPLICA_ID_BYTES] === INDEXES && !isTombstone(record, recordStart)) {
      this.#indexPrefixes.add(key, keyStart, keyLength, record, recordStart + recordLength);
    }
    const absentFrom = this.#count(revision, record, recordStart);
    const garbageFrom = sameRow && this.#lastRevision < absentFrom ? this.#lastRevision : absentFrom;
    if (garbageFrom < this.#earliestGarbageRevision) this.#earliestGarbageRevision = garbageFrom;
    this.#garbage.add(keyLength + length, garbageFrom);
    this.#lastRevision = revision;
    this.#rawBytes += keyLength + length;
    if (this.#block.sizeBytes + this.#dataEncoder.savedBytes >= this.#options.blockSizeBytes) this.#closeBlock();
  }

  /** Writes filter, index, properties and footer. There must be at least one entry. */
  finish(): FinishedTable {
    assert(!this.#finished && this.#smallest !== undefined, 'finish of a finished or empty table');
    this.#finished = true;
    if (this.#block.entryCount > 0) this.#closeBlock();
    const dataBytes = this.#offset;
    const filter = this.#writeFilter();
    const encoder = bugPlanted('table-index-plain') ? new BlockEncoder(this.#fileNumber, null) : this.#encoder;
    const index = this.#write(encoder.encode(this.#offset, this.#index.finish(), COMPRESSION_LZ4));
    const properties: TableProperties = {
      entryCount: this.#entryCount,
      rowCount: this.#rowCount,
      tombstoneCount: this.#tombstoneCount,
      expiringCount: this.#expiringCount,
      blockCount: this.#index.count,
      rawBytes: this.#rawBytes,
      dataBytes,
      minRevision: this.#minRevision,
      maxRevision: this.#maxRevision,
      earliestGarbageRevision: this.#earliestGarbageRevision,
      quarterGarbageRevision: this.#garbage.quarterRevision,
      filterKind: ROWS_AND_INDEX_PREFIXES,
      keyPrefixDepth: this.#keyPrefixes.depth,
      smallest: this.#smallest,
      largest: internalKey(this.#lastKey, 0, this.#lastKeyLength, this.#lastRevision),
    };
    const propertiesHandle = this.#write(encoder.encode(this.#offset, encodeProperties(properties), COMPRESSION_LZ4));
    const footer = { filter, index, properties: propertiesHandle, keyId: this.#encoder.keyId };
    this.#sink(encodeFooter(this.#fileNumber, this.#offset, footer));
    this.#offset += FOOTER_BYTES;
    return { ...properties, sizeBytes: this.#offset };
  }

  #openBlock(key: Uint8Array, keyStart: number, keyLength: number, revision: Revision, sameRow: boolean): void {
    if (sameRow) {
      this.#separator = copyBytes(key, keyStart, keyLength);
      this.#separatorRevision = revision;
      return;
    }
    this.#separator = copyBytes(key, keyStart, this.#bytesSharedWithLastKey(key, keyStart, keyLength) + 1);
    this.#separatorRevision = LATEST;
  }

  #bytesSharedWithLastKey(key: Uint8Array, keyStart: number, keyLength: number): number {
    const last = this.#lastKey;
    const most = Math.min(keyLength, this.#lastKeyLength);
    let shared = 0;
    while (shared < most && last[shared] === key[keyStart + shared]) shared++;
    return shared;
  }

  #closeBlock(): void {
    const handle = this.#write(this.#dataEncoder.encode(this.#offset, this.#block.finish(), this.#block.entryCount));
    this.#index.add(this.#separator, this.#separatorRevision, handle.sizeBytes);
    this.#block.reset();
  }

  #writeFilter(): BlockHandle {
    if (this.#options.bloomBitsPerRow === 0) return { offset: this.#offset, sizeBytes: 0 };
    const filterBytes = bloomFilterBytes(this.#hashCount, this.#options.bloomBitsPerRow);
    // Has room for the trailer. Otherwise the encoder would copy a plain filter.
    const stored = new Uint8Array(filterBytes + this.#encoder.overheadBytes);
    const filter = stored.subarray(0, filterBytes);
    for (const hashes of this.#hashes.pieces()) addToBloomFilter(filter, hashes);
    return this.#write(this.#encoder.encode(this.#offset, filter, COMPRESSION_NONE, stored));
  }

  #write(stored: Uint8Array): BlockHandle {
    const handle = { offset: this.#offset, sizeBytes: stored.length };
    this.#sink(stored);
    this.#offset += stored.length;
    return handle;
  }

  #addRow(key: Uint8Array, keyStart: number, keyLength: number, revision: Revision): void {
    const userKeyHash = xxHash32(key, keyStart + SPACE_BYTES, keyLength - SPACE_BYTES);
    this.#hashes.add(rowHash(userKeyHash, readSpace(key, keyStart)));
    this.#rowCount++;
    this.#smallest ??= internalKey(key, keyStart, keyLength, revision);
    const shared = this.#bytesSharedWithLastKey(key, keyStart, keyLength);
    if (key[keyStart + REPLICA_ID_BYTES] === USER_DATA) this.#keyPrefixes.add(key, keyStart, keyLength, shared);
    const last = this.#lastKey;
    for (let i = shared; i < keyLength; i++) last[i] = key[keyStart + i]!;
    this.#lastKeyLength = keyLength;
  }

  /** Returns the revision from which the entry is deleted or expired, or LATEST if never. */
  #count(revision: Revision, record: Uint8Array, recordStart: number): Revision {
    this.#entryCount++;
    if (revision < this.#minRevision) this.#minRevision = revision;
    if (revision > this.#maxRevision) this.#maxRevision = revision;
    const flags = record[recordStart]!;
    if (flags === 0) return LATEST;
    if ((flags & FLAG_TOMBSTONE) !== 0) {
      this.#tombstoneCount++;
      return revision;
    }
    const expiresAt = recordExpiresAt(record, recordStart);
    if (expiresAt === 0) return LATEST;
    this.#expiringCount++;
    return Math.max(expiresAt, revision);
  }
}

function internalKey(key: Uint8Array, keyStart: number, keyLength: number, revision: Revision): Uint8Array {
  const bytes = new Uint8Array(keyLength + REVISION_TRAILER_BYTES);
  bytes.set(key.subarray(keyStart, keyStart + keyLength));
  writeRevisionTrailer(bytes, keyLength, revision);
  return bytes;
}
