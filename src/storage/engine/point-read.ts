import { assert } from '../../base/assert.js';
import { compareRanges } from '../../base/bytes.js';
import type { Revision } from '../../base/times.js';
import { retainRecord } from '../lsm/record-copy.js';
import { MAX_REUSED_BLOCK_BYTES, type Block } from '../lsm/table/block.js';
import {
  ABSENT,
  BLOCKED,
  FOUND,
  type BlockReceiver,
  type FindResult,
  type TableReader,
} from '../lsm/table/table-reader.js';
import { findTable } from '../lsm/version/version.js';
import { ANSWER_ABSENT, ANSWER_BEFORE, type SearchWaiter } from './block-reader/block-reader.js';
import type { RecordCopies } from './record-copies.js';
import type { TableStore } from './tree/table-store.js';
import type { TreeView, VersionSet } from './tree/version-set.js';

/**
 * The version that a point read found. The fields are valid until the next call on the engine, and the bytes at most
 * until the next `await` (rule blocks-in-use-stay-intact).
 */
export class Hit {
  bytes: Uint8Array = new Uint8Array(0);
  start = 0;
  length = 0;
  revision: Revision = 0;
  /** The table and the number of its block that a BLOCKED look-up needs. */
  blockedTable: TableReader | null = null;
  blockedOn = -1;

  /** Until the next read, `bytes` would keep a flushed memtable in memory. */
  clear(): void {
    this.bytes = new Uint8Array(0);
  }

  takeFrom(table: TableReader): void {
    this.bytes = table.takeFoundBytes();
    this.start = table.foundStart;
    this.length = table.foundLength;
    this.revision = table.foundRevision;
  }
}

/** Goes through the tables of a view that may hold a row, newest first. */
export class TableWalk {
  view: TreeView;
  #level = 0;
  #index = 0;

  constructor(view: TreeView) {
    this.view = view;
  }

  start(view: TreeView): void {
    this.view = view;
    this.#level = 0;
    this.#index = 0;
  }

  /** A second walk that continues from the same position. */
  copy(): TableWalk {
    const walk = new TableWalk(this.view);
    walk.#level = this.#level;
    walk.#index = this.#index;
    return walk;
  }

  /** Null at the end. */
  next(row: Uint8Array, rowLength: number, at: Revision): TableReader | null {
    const { levels } = this.view;
    const newest = levels[0]!;
    while (this.#level === 0) {
      if (this.#index === newest.length) {
        this.#level = 1;
        break;
      }
      const { file, reader } = newest[this.#index++]!;
      if (file.smallestRevision <= at && reader.coversRow(row, 0, rowLength)) return reader;
    }
    while (this.#level < levels.length) {
      const reader = tableFor(this.view, this.#level++, row, rowLength, at);
      if (reader !== null) return reader;
    }
    return null;
  }
}

/**
 * Finds the newest version of a row at or below `at`, from filters and cached blocks alone. It
 * searches the newest table first, and the first version that it finds is the newest one
 * (version.ts). Allocates nothing. After BLOCKED, `hit` names the missing block and `walk` stands
 * after its table, so that a PointRead can continue.
 */
export function lookupTables(
  walk: TableWalk,
  row: Uint8Array,
  rowLength: number,
  hash: number,
  at: Revision,
  hit: Hit,
): FindResult {
  for (let table = walk.next(row, rowLength, at); table !== null; table = walk.next(row, rowLength, at)) {
    const found = table.find(row, 0, rowLength, hash, at);
    if (found === ABSENT) continue;
    if (found === FOUND) {
      hit.takeFrom(table);
    } else {
      hit.blockedTable = table;
      hit.blockedOn = table.blockedOn;
    }
    return found;
  }
  return ABSENT;
}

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
  readonly #walk: TableWalk;
  readonly #row: Uint8Array;
  readonly #hash: number;
  readonly #at: Revision;
  readonly #receiver: RecordReceiver;
  #table: TableReader;
  #block: number;

  /**
   * Block `block` of `table` is missing. `walk` stands after that table in the current view, which
   * stays pinned until the end.
   */
  constructor(
    shared: PointReads,
    walk: TableWalk,
    table: TableReader,
    block: number,
    row: Uint8Array,
    hash: number,
    at: Revision,
    receiver: RecordReceiver,
  ) {
    assert(shared.versions.pin() === walk.view, 'a read goes on in an old view');
    this.#shared = shared;
    this.#walk = walk;
    this.#table = table;
    this.#block = block;
    this.#row = row;
    this.#hash = hash;
    this.#at = at;
    this.#receiver = receiver;
  }

  start(): void {
    if (!this.#shared.store.search(this.#table, this.#block, this.#row, this.#at, this)) this.#load();
  }

  searchAnswered(answer: number, room: Uint8Array, revision: Revision): void {
    if (answer >= 0) this.#end().recordFound(room, 0, answer, revision);
    else if (answer === ANSWER_ABSENT || answer === ANSWER_BEFORE) this.#proceed(() => this.#findAfterBlock(answer));
    // After a failure `#load` reads the block again and reports what goes wrong.
    else this.#load();
  }

  #load(): void {
    try {
      this.#table.source.load(this.#table, this.#block, 'point', this);
    } catch (error) {
      this.loadFailed(error);
    }
  }

  blockLoaded(index: number, block: Block): void {
    this.#proceed(() => this.#table.findFrom(index, this.#row, 0, this.#row.length, this.#at, block));
  }

  /** Searches the rest of the current table, after a block that lacks the version. */
  #findAfterBlock(answer: typeof ANSWER_ABSENT | typeof ANSWER_BEFORE): FindResult {
    const { length } = this.#row;
    const goesOn = answer === ANSWER_BEFORE && this.#table.rowGoesOn(this.#block, this.#row, 0, length);
    return goesOn ? this.#table.findFrom(this.#block + 1, this.#row, 0, length, this.#at) : ABSENT;
  }

  /** `find` searches the current table. */
  #proceed(find: () => FindResult): void {
    let result: FindResult;
    try {
      result = find();
      if (result === ABSENT) result = this.#findInOlderTables();
      if (result === BLOCKED) {
        this.#block = this.#table.blockedOn;
        return this.start();
      }
    } catch (error) {
      return this.loadFailed(error);
    }
    if (result === ABSENT) return this.#end().recordAbsent();
    const table = this.#table;
    const bytes = table.takeFoundBytes();
    this.#end().recordFound(bytes, table.foundStart, table.foundLength, table.foundRevision);
  }

  #findInOlderTables(): FindResult {
    for (;;) {
      const table = this.#walk.next(this.#row, this.#row.length, this.#at);
      if (table === null) return ABSENT;
      this.#table = table;
      const result = table.find(this.#row, 0, this.#row.length, this.#hash, this.#at);
      if (result !== ABSENT) return result;
    }
  }

  loadFailed(error: unknown): void {
    this.#end().readFailed(error);
  }

  #end(): RecordReceiver {
    this.#shared.versions.unpin(this.#walk.view);
    return this.#receiver;
  }
}

/** The only table of a sorted level that may hold the row. */
function tableFor(view: TreeView, level: number, row: Uint8Array, rowLength: number, at: Revision): TableReader | null {
  const files = view.version.levels[level]!;
  if (files.length === 0) return null;
  const index = findTable(files, row, 0, rowLength);
  if (index === files.length) return null;
  const { smallestRow, smallestRevision } = files[index]!;
  if (smallestRevision > at || compareRanges(smallestRow, 0, smallestRow.length, row, 0, rowLength) > 0) return null;
  return view.levels[level]![index]!.reader;
}
