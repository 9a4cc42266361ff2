// Compactions rewrite each value five times or more, and compressing its block each time would take most of their time.
// So a block can instead have its large values compressed one by one, and a merge copies those bytes. A search for one
// record expands only that record, and a scan for keys expands none. All other readers get such a block with its values
// expanded, and never see this form (FORMAT.md "Compressed values").

import { allocateUnfilled } from '../../../base/allocate-unfilled.ts';
import { readUint32, writeUint32 } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import {
  LZ4_BACK_MARGIN_BYTES,
  LZ4_PREFIX_BYTES,
  lz4Compress,
  lz4Decompress,
  lz4DecompressWithMargins,
} from '../../../encoding/codec/lz4.ts';
import { Lz4Decoder } from '../../../encoding/codec/lz4-decoder.ts';
import { varintBytes, writeVarint } from '../../../encoding/codec/varint.ts';
import { FLAG_EXPIRY } from '../record.ts';
import { Block } from './block.ts';
import { isWorthCompressing } from './compression-backoff.ts';
import { EntryHeader } from './entry-header.ts';
import { ENTRY_REVISION_BYTES, MAX_BLOCK_BYTES, RESTART_BYTES } from './format.ts';

/** Smaller records always compress much better together with their neighbours. */
export const MIN_COMPRESSED_RECORD_BYTES = 1536;
/** A flag of records that exists only in stored blocks. Every reader of records rejects it. */
const FLAG_COMPRESSED = 0x10;

/** Writes the new form of `entry` at `offset` of `target`, and returns its end. Returns 0 to keep the entry as it is. */
type Rewrite = (block: Block, target: Uint8Array, offset: number, decoder: Lz4Decoder | undefined) => number;

/** The native library allocates memory for each value, which costs more than expanding a value of a smaller block. */
const MAX_DECODED_BYTES = 12 * 1024;

let ownDecoder: Lz4Decoder | undefined;
const entry = new EntryHeader();
const restarts: number[] = [];

export function isCompressedRecord(bytes: Uint8Array, start: number): boolean {
  return (bytes[start]! & FLAG_COMPRESSED) !== 0;
}

/** The length that a compressed record has after its expansion. */
export function expandedLength(bytes: Uint8Array, start: number): number {
  const head = headBytes(bytes, start);
  return head + readUint32(bytes, start + head);
}

/** The flags and the expiry stay uncompressed, because they decide whether a merge keeps the record. */
function headBytes(bytes: Uint8Array, start: number): number {
  return (bytes[start]! & FLAG_EXPIRY) === 0 ? 1 : 9;
}

/** Compresses each large record of a block, if that is worth it. Returns a view of `target`, which is as large. */
export function compressValues(contents: Uint8Array, target: Uint8Array): Uint8Array {
  return rewriteBlock(new Block(contents, 'a new block'), target, compressEntry, undefined);
}

/** Returns a block's contents with ordinary records. With a `decoder`, the result may be a view of its output. */
export function expandValues(contents: Uint8Array, where: string, decoder?: Lz4Decoder): Uint8Array {
  const block = new Block(contents, where);
  const length = expandedBlockBytes(block);
  if (length > MAX_BLOCK_BYTES) throw new CorruptionError(where, `at most ${MAX_BLOCK_BYTES} bytes`, `${length}`);
  const used = decoder ?? (ownDecoder ??= new Lz4Decoder(MAX_DECODED_BYTES));
  if (length > used.output.length) {
    return expandOnlyValue(block, length) ?? rewriteBlock(block, allocateUnfilled(length), expandEntry, undefined);
  }
  const expanded = rewriteBlock(block, used.output, expandEntry, used);
  return used === decoder ? expanded : expanded.slice();
}

/** Returns a compressed record as an ordinary record in the decoder's output. Null if it is too large, or malformed. */
export function expandRecord(bytes: Uint8Array, start: number, end: number, decoder: Lz4Decoder): Uint8Array | null {
  const head = headBytes(bytes, start);
  if (!decoder.decompressAt(bytes.subarray(start + head, end), head)) return null;
  const { output } = decoder;
  for (let i = 0; i < head; i++) output[i] = bytes[start + i]!;
  output[0]! ^= FLAG_COMPRESSED;
  return output.subarray(0, expandedLength(bytes, start));
}

/** A large value has a block of its own, which is built in the memory of the expanded value. Null for other blocks. */
function expandOnlyValue(block: Block, blockBytes: number): Uint8Array | null {
  const { bytes, entriesEnd } = block;
  entry.read(block, 0);
  const start = entry.keyAt + entry.unshared;
  if (entry.end !== bytes.length - LZ4_BACK_MARGIN_BYTES || !isCompressedRecord(bytes, start)) return null;
  const payloadAt = start + headBytes(bytes, start);
  const payloadEnd = blockBytes - LZ4_BACK_MARGIN_BYTES;
  const expanded = lz4DecompressWithMargins(bytes, payloadAt, entriesEnd, payloadEnd - readUint32(bytes, payloadAt));
  if (expanded === null) return null;
  writeUpToPayload(bytes, expanded, 0, expandedLength(bytes, start));
  expanded.set(bytes.subarray(entriesEnd), payloadEnd);
  return expanded;
}

function rewriteBlock(block: Block, target: Uint8Array, rewrite: Rewrite, decoder: Lz4Decoder | undefined): Uint8Array {
  const { bytes, entriesEnd, restartCount, where } = block;
  let to = 0;
  let found = 0;
  for (let at = 0; at < entriesEnd; at = entry.end) {
    if (found < restartCount && block.restart(found) === at) restarts[found++] = to;
    entry.read(block, at);
    const end = rewrite(block, target, to, decoder);
    if (end === 0) target.set(bytes.subarray(at, entry.end), to);
    to = end || to + entry.end - at;
  }
  if (found < restartCount) throw new CorruptionError(where, `${restartCount} restarts at entries`, `${found}`);
  for (let i = 0; i < found; i++, to += RESTART_BYTES) writeUint32(target, to, restarts[i]!);
  writeUint32(target, to, found);
  return target.subarray(0, to + RESTART_BYTES);
}

function compressEntry({ bytes }: Block, target: Uint8Array, offset: number): number {
  const start = entry.keyAt + entry.unshared;
  if (entry.valueLength < MIN_COMPRESSED_RECORD_BYTES || isCompressedRecord(bytes, start)) return 0;
  const head = headBytes(bytes, start);
  const compressed = lz4Compress(bytes.subarray(start + head, entry.end));
  if (!isWorthCompressing(entry.valueLength, head + compressed.length)) return 0;
  const to = writeUpToPayload(bytes, target, offset, head + compressed.length);
  target.set(compressed, to);
  return to + compressed.length;
}

/** A `decoder` is given only if `target` is its output. The native library reports what the decoder rejects. */
function expandEntry(
  { bytes, where }: Block,
  target: Uint8Array,
  offset: number,
  decoder: Lz4Decoder | undefined,
): number {
  const start = entry.keyAt + entry.unshared;
  if (!isCompressedRecord(bytes, start)) return 0;
  const head = headBytes(bytes, start);
  const length = expandedLength(bytes, start);
  const to = writeUpToPayload(bytes, target, offset, length);
  const compressed = bytes.subarray(start + head, entry.end);
  if (decoder?.decompressAt(compressed, to) !== true) target.set(lz4Decompress(compressed, MAX_BLOCK_BYTES, where), to);
  return to + length - head;
}

/** Copies `entry` up to the end of its record's head, with a new record length, and with FLAG_COMPRESSED inverted. */
function writeUpToPayload(bytes: Uint8Array, target: Uint8Array, offset: number, recordLength: number): number {
  const start = entry.keyAt + entry.unshared;
  const head = headBytes(bytes, start);
  let to = writeVarint(target, offset, entry.shared);
  to = writeVarint(target, to, entry.unshared);
  to = writeVarint(target, to, recordLength);
  for (let from = entry.keyAt - ENTRY_REVISION_BYTES; from < start + head; from++) target[to++] = bytes[from]!;
  target[to - head]! ^= FLAG_COMPRESSED;
  return to;
}

export function expandedBlockBytes(block: Block): number {
  const { bytes, entriesEnd, where } = block;
  let total = bytes.length;
  for (let at = 0; at < entriesEnd; at = entry.end) {
    entry.read(block, at);
    const { valueLength } = entry;
    const start = entry.keyAt + entry.unshared;
    if (!isCompressedRecord(bytes, start)) continue;
    if (valueLength <= headBytes(bytes, start) + LZ4_PREFIX_BYTES) {
      throw new CorruptionError(where, `a compressed value at ${at}`, `${valueLength} bytes`);
    }
    const length = expandedLength(bytes, start);
    total += length + varintBytes(length) - valueLength - varintBytes(valueLength);
  }
  return total;
}
