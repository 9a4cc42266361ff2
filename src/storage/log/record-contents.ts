import { readUint32, readUint53, writeUint32, writeUint53 } from '../../base/bytes.ts';
import {
  CHANGED_VOTE,
  ITEM_ENTRY,
  ITEM_HARD_STATE,
  ITEM_HEADER_BYTES,
  itemPayloadBytes,
  readPrevious,
} from './format.ts';

const AT_TYPE = 0;
const AT_KIND = 1;
const AT_GROUP = 4;
const AT_REPLICA_ID = 8;
const AT_TERM = 12;
const AT_INDEX = 20;
const ROW_BYTES = 28;

/** One row: the last entry of a replica in a record, or a new term and vote. */
export interface RecordContent {
  readonly type: typeof ITEM_ENTRY | typeof ITEM_HARD_STATE;
  /** The kind that the item's header has. */
  readonly kind: number;
  readonly group: number;
  readonly replicaId: number;
  readonly term: number;
  /** The index of an entry, or the vote of a hard state. */
  readonly index: number;
}

/**
 * A summary of a log record, which is stored in the next record. Damage to one record therefore never hides a vote or
 * the end of a replica's log. See "Previous records" in FORMAT.md.
 */
export class RecordContents {
  readonly #rows: Uint8Array;
  #bytes = 0;
  #lastReplica = -1;
  #lastKind = 0;
  #isComplete = true;

  constructor(maxBytes: number) {
    this.#rows = new Uint8Array(maxBytes);
  }

  /** False if the rows did not all fit. The summary is then empty. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  get byteLength(): number {
    return this.#bytes;
  }

  /** Call this in write order. Of consecutive entries with the same replica and kind, only the last is kept. */
  addEntry(group: number, replicaId: number, term: number, index: number, kind: number): void {
    if (replicaId === this.#lastReplica && kind === this.#lastKind) this.#bytes -= ROW_BYTES;
    this.#add(ITEM_ENTRY, group, replicaId, term, index, kind);
    this.#lastReplica = this.#isComplete ? replicaId : -1;
    this.#lastKind = kind;
  }

  addVote(group: number, replicaId: number, term: number, vote: number): void {
    this.#add(ITEM_HARD_STATE, group, replicaId, term, vote, CHANGED_VOTE);
    this.#lastReplica = -1;
  }

  #add(type: number, group: number, replicaId: number, term: number, index: number, kind: number): void {
    const rows = this.#rows;
    const at = this.#bytes;
    if (at + ROW_BYTES > rows.length) this.leaveOut();
    if (!this.#isComplete) return;
    rows[at + AT_TYPE] = type;
    rows[at + AT_KIND] = kind;
    writeUint32(rows, at + AT_GROUP, group);
    writeUint32(rows, at + AT_REPLICA_ID, replicaId);
    writeUint53(rows, at + AT_TERM, term);
    writeUint53(rows, at + AT_INDEX, index);
    this.#bytes += ROW_BYTES;
  }

  /** Drops all rows to save space. The next record marks the summary as omitted. */
  leaveOut(): void {
    this.#isComplete = false;
    this.#bytes = 0;
    this.#lastReplica = -1;
  }

  clear(): void {
    this.#isComplete = true;
    this.#bytes = 0;
    this.#lastReplica = -1;
  }

  /** Loads the summary from the ITEM_PREVIOUS at `at`. */
  readFrom(bytes: Uint8Array, at: number): void {
    this.clear();
    const length = itemPayloadBytes(bytes, at);
    if (!readPrevious(bytes, at).hasContents || length > this.#rows.length) {
      this.leaveOut();
      return;
    }
    const start = at + ITEM_HEADER_BYTES;
    this.#rows.set(bytes.subarray(start, start + length));
    this.#bytes = length;
  }

  writeTo(bytes: Uint8Array, at: number): void {
    const rows = this.#rows;
    const length = this.#bytes;
    // A single write has one row, which is cheaper to copy in a loop than through a view.
    if (length > 2 * ROW_BYTES) bytes.set(rows.subarray(0, length), at);
    else for (let i = 0; i < length; i++) bytes[at + i] = rows[i]!;
  }
}

export function readContents(bytes: Uint8Array, start: number, length: number): RecordContent[] {
  const rows: RecordContent[] = [];
  for (let at = start; at + ROW_BYTES <= start + length; at += ROW_BYTES) {
    rows.push({
      type: bytes[at + AT_TYPE] as RecordContent['type'],
      kind: bytes[at + AT_KIND]!,
      group: readUint32(bytes, at + AT_GROUP),
      replicaId: readUint32(bytes, at + AT_REPLICA_ID),
      term: readUint53(bytes, at + AT_TERM),
      index: readUint53(bytes, at + AT_INDEX),
    });
  }
  return rows;
}
