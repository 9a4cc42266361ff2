import { assert } from '../../base/assert.ts';
import type { Revision } from '../../base/times.ts';
import { retainRecord } from '../lsm/record-copy.ts';
import { MAX_REUSED_BLOCK_BYTES, type Block } from '../lsm/table/block.ts';
import { ABSENT, BLOCKED, type BlockReceiver, type FindResult } from '../lsm/table/table-reader.ts';
import { ANSWER_ABSENT, ANSWER_BEFORE, type SearchWaiter } from './block-reader/block-reader.ts';
import type { Lookup } from './lookup.ts';
import type { RecordCopies } from './record-copies.ts';
import type { TableStore } from './tree/table-store.ts';
import type { VersionSet } from './tree/version-set.ts';

/** A copy of a version. */
export interface FoundRecord {
  readonly record: Uint8Array;
  readonly revision: Revision;
}

/** Gets the result of a point read. One method is called, once, and must not throw. */
export interface RecordReceiver {
  /** The record may be a tombstone or expired. Its bytes are valid only during this call. */
  recordFound(bytes: Uint8Array, start: number, length: number, revision: Revision): void;
  recordAbsent(): void;
  /** The error is usually a CorruptionError or a DiskError. */
  readFailed(error: unknown): void;
}

/** Settles a promise with a copy of the record. */
export class CopyingReceiver implements RecordReceiver {
  readonly readFailed: (error: unknown) => void;
  readonly #resolve: (found: FoundRecord | null) => void;
  readonly #copies: RecordCopies;
  readonly #hash: number;

  constructor(
    copies: RecordCopies,
    hash: number,
    resolve: (found: FoundRecord | null) => void,
    reject: (error: unknown) => void,
  ) {
    this.#copies = copies;
    this.#hash = hash;
    this.#resolve = resolve;
    this.readFailed = reject;
  }

  recordFound(bytes: Uint8Array, start: number, length: number, revision: Revision): void {
    // A large record stays in its block, which all its reads share.
    const record =
      length > MAX_REUSED_BLOCK_BYTES
        ? retainRecord(bytes, start, length)
        : this.#copies.copy(this.#hash, bytes, start, length);
    this.#resolve({ record, revision });
  }

  recordAbsent(): void {
    this.#resolve(null);
  }
}

/** What all point reads of an engine share. */
export interface PointReads {
  readonly store: TableStore;
  readonly versions: VersionSet;
}

/**
 * Continues a BLOCKED look-up. If the block reader's thread can search the block, it returns only the
 * record; otherwise the whole block is loaded. This is an object and not an async function, so
 * that a read needs no promise.
 */
export class PointRead implements SearchWaiter, BlockReceiver {
  readonly #shared: PointReads;
  readonly #lookup: Lookup;
  readonly #receiver: RecordReceiver;

  /** `blocked` stands in the current view, which stays pinned until the end. */
  constructor(shared: PointReads, blocked: Lookup, receiver: RecordReceiver) {
    assert(shared.versions.pin() === blocked.view, 'a read goes on in an old view');
    this.#shared = shared;
    this.#lookup = blocked.copy();
    this.#receiver = receiver;
  }

  start(): void {
    const { table, block, row, at } = this.#lookup;
    if (!this.#shared.store.search(table!, block, row, at, this)) this.#load();
  }

  searchAnswered(answer: number, room: Uint8Array, revision: Revision): void {
    if (answer >= 0) this.#end().recordFound(room, 0, answer, revision);
    else if (answer === ANSWER_ABSENT || answer === ANSWER_BEFORE) this.#proceed(() => this.#findAfterBlock(answer));
    // After a failure `#load` reads the block again and reports what goes wrong.
    else this.#load();
  }

  #load(): void {
    const { table, block } = this.#lookup;
    try {
      table!.source.load(table!, block, 'point', this);
    } catch (error) {
      this.loadFailed(error);
    }
  }

  blockLoaded(_index: number, block: Block): void {
    this.#proceed(() => this.#lookup.find(block));
  }

  /** Continues after a block that lacks the version. */
  #findAfterBlock(answer: typeof ANSWER_ABSENT | typeof ANSWER_BEFORE): FindResult {
    const lookup = this.#lookup;
    if (answer === ANSWER_BEFORE && lookup.table!.rowGoesOn(lookup.block, lookup.row, 0, lookup.rowLength))
      lookup.block++;
    else lookup.nextTable();
    return lookup.find();
  }

  #proceed(find: () => FindResult): void {
    let result: FindResult;
    try {
      result = find();
      if (result === BLOCKED) return this.start();
    } catch (error) {
      return this.loadFailed(error);
    }
    if (result === ABSENT) return this.#end().recordAbsent();
    const { bytes, start, length, revision } = this.#lookup;
    // A read that has waited is often in the old generation, where it would keep its block until a full collection.
    this.#lookup.clear();
    this.#end().recordFound(bytes, start, length, revision);
  }

  loadFailed(error: unknown): void {
    this.#end().readFailed(error);
  }

  #end(): RecordReceiver {
    this.#shared.versions.unpin(this.#lookup.view!);
    return this.#receiver;
  }
}
