import type { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { compareBytes, compareRanges, readUint32, writeUint32 } from '../../../base/bytes.ts';
import type { Cursor } from '../../../storage/lsm/cursor.ts';
import type { BackupChunk } from '../../../database/reads/backup-chunks/chunk-rpc.ts';

const LENGTH_BYTES = 4;

/** Appends the cursor's key and the length of its line to the key list of a chunk. */
export function addKey(keys: ByteWriter, { key, keyStart, keyLength }: Cursor, lineLength: number): void {
  writeUint32(keys.room(LENGTH_BYTES), keys.length, keyLength);
  keys.length += LENGTH_BYTES;
  keys.bytes(key, keyStart, keyLength);
  writeUint32(keys.room(LENGTH_BYTES), keys.length, lineLength);
  keys.length += LENGTH_BYTES;
}

/** Points to one line of a chunk. */
class ChunkCursor {
  readonly keys: Uint8Array;
  keyStart = 0;
  keyLength = 0;
  lineStart = 0;
  lineEnd = 0;
  readonly #lines: Uint8Array;

  constructor({ keys, lines }: BackupChunk) {
    this.keys = keys;
    this.#lines = lines;
    this.#show(0);
  }

  get valid(): boolean {
    return this.keyStart < this.keys.length;
  }

  next(): void {
    this.#show(this.keyStart + this.keyLength + LENGTH_BYTES);
  }

  /** Copies the line to `target`. Returns where it ends there. */
  copyTo(target: Uint8Array, at: number): number {
    target.set(this.#lines.subarray(this.lineStart, this.lineEnd), at);
    return at + this.lineEnd - this.lineStart;
  }

  #show(position: number): void {
    this.keyStart = position + LENGTH_BYTES;
    if (!this.valid) return;
    this.keyLength = readUint32(this.keys, position);
    this.lineStart = this.lineEnd;
    this.lineEnd += readUint32(this.keys, this.keyStart + this.keyLength);
  }
}

/**
 * Merges chunks that start at the same key and share no key. The result ends where the shortest chunk ends, because the
 * keys after that point are incomplete.
 */
export function joinChunks(
  chunks: readonly BackupChunk[],
): Pick<BackupChunk, 'lines' | 'next'> & { readonly count: number } {
  const ends = chunks.flatMap(({ next }) => next ?? []).sort(compareBytes);
  const next = ends[0] ?? null;
  const joined = new Uint8Array(chunks.reduce((sum, { lines }) => sum + lines.length, 0));
  const cursors = chunks.map((chunk) => new ChunkCursor(chunk));
  let [length, count] = [0, 0];
  for (;;) {
    let first: ChunkCursor | null = null;
    for (const cursor of cursors) if (cursor.valid && (first === null || compare(cursor, first) < 0)) first = cursor;
    if (first === null || (next !== null && !isBelow(first, next))) break;
    length = first.copyTo(joined, length);
    count++;
    first.next();
  }
  return { lines: joined.subarray(0, length), count, next };
}

function compare(a: ChunkCursor, b: ChunkCursor): number {
  return compareRanges(a.keys, a.keyStart, a.keyLength, b.keys, b.keyStart, b.keyLength);
}

function isBelow({ keys, keyStart, keyLength }: ChunkCursor, end: Uint8Array): boolean {
  return compareRanges(keys, keyStart, keyLength, end, 0, end.length) < 0;
}
