import { copyBytes, readUint32, writeUint32 } from '../../base/bytes.ts';
import { CorruptionError } from '../../base/errors.ts';
import { requireNative } from '../../base/native-module.ts';

const { compressSync, uncompressSync } = requireNative('lz4-napi') as typeof import('lz4-napi');

/**
 * lz4-napi writes the original size (u32 little endian), then the LZ4 block. To decompress, it
 * allocates that size. It gives fewer bytes, and no error, when the block is too short.
 */
export const LZ4_PREFIX_BYTES = 4;
/** A byte of an LZ4 block stands for at most 255 bytes of output. */
const MAX_RATIO = 255;
/** Room for the size, then one literal and a match that repeats it. The match's length continues in further bytes. */
const FRONT_SEQUENCE = [0, 0, 0, 0, 0x1f, 0, 1, 0];
const MIN_FRONT_BYTES = 20;
/** Gives the last sequence a match of 4 bytes, and begins a sequence whose literals are the next 4 bytes. */
const BACK_SEQUENCE = [1, 0, 0x40];
export const LZ4_BACK_MARGIN_BYTES = 8;
/** The token of a last sequence describes a match of this length. */
const JOINING_MATCH_BYTES = 4;

/** Scratch of `lz4DecompressAll`. */
let joined = new Uint8Array(0);

/**
 * The result is native memory. It is freed only when the event loop of its thread turns after the
 * garbage collection: a loop that never turned kept about 600 bytes for each compressed 4 KiB. The
 * result of `lz4Decompress` is ordinary memory.
 */
export function lz4Compress(bytes: Uint8Array): Uint8Array {
  return plainView(compressSync(asBuffer(bytes)));
}

/** Throws CorruptionError when the declared size is above `maxBytes` or not that of the output. */
export function lz4Decompress(bytes: Uint8Array, maxBytes: number, where: string): Uint8Array {
  if (bytes.length <= LZ4_PREFIX_BYTES) {
    throw new CorruptionError(where, `more than ${LZ4_PREFIX_BYTES} bytes of LZ4`, `${bytes.length}`);
  }
  const declaredBytes = readUint32(bytes, 0);
  const cap = Math.min(maxBytes, (bytes.length - LZ4_PREFIX_BYTES) * MAX_RATIO);
  if (declaredBytes > cap) {
    throw new CorruptionError(where, `a declared size of at most ${cap} bytes`, `${declaredBytes}`);
  }
  let output: Buffer;
  try {
    output = uncompressSync(bytes);
  } catch (cause) {
    throw new CorruptionError(where, `an LZ4 block of ${declaredBytes} bytes`, String(cause));
  }
  if (output.length !== declaredBytes) {
    throw new CorruptionError(where, `${declaredBytes} bytes out of LZ4`, `${output.length}`);
  }
  return plainView(output);
}

/**
 * Decompresses `bytes[start, end)` into new memory with `frontBytes` before the output, and LZ4_BACK_MARGIN_BYTES after
 * it. The caller fills these margins, and so saves a second allocation and a copy. The library cannot write into given
 * memory, so during this call the bytes around the input are replaced by LZ4 sequences that produce the margins. Returns
 * null if too few such bytes exist, or if the library rejects the result. `lz4Decompress` then has the last word.
 */
export function lz4DecompressWithMargins(
  bytes: Uint8Array,
  start: number,
  end: number,
  frontBytes: number,
): Uint8Array | null {
  const extraBytes = Math.max(0, frontBytes - MIN_FRONT_BYTES);
  const front = [...FRONT_SEQUENCE, ...Array<number>(Math.floor(extraBytes / 255)).fill(255), extraBytes % 255];
  const from = start + LZ4_PREFIX_BYTES - front.length;
  const to = end + BACK_SEQUENCE.length + 4;
  if (from < 0 || to > bytes.length) return null;
  const outputBytes = MIN_FRONT_BYTES + extraBytes + readUint32(bytes, start) + LZ4_BACK_MARGIN_BYTES;
  const [oldFront, oldBack] = [copyBytes(bytes, from, front.length), copyBytes(bytes, end, BACK_SEQUENCE.length)];
  bytes.set(front, from);
  writeUint32(bytes, from, outputBytes);
  bytes.set(BACK_SEQUENCE, end);
  try {
    const output = lz4Decompress(bytes.subarray(from, to), outputBytes, 'a value with margins');
    return output.subarray(MIN_FRONT_BYTES + extraBytes - frontBytes);
  } catch {
    return null;
  } finally {
    bytes.set(oldFront, from);
    bytes.set(oldBack, end);
  }
}

/**
 * Decompresses several results of `lz4Compress` in one call of the library, whose allocation costs as much as expanding
 * 4 KB. The inputs become one LZ4 block, in which the last sequence of each gets a match. Returns views of one new
 * buffer, or null if the library rejects the block. `lz4Decompress` then tells which input is malformed. The caller
 * limits the declared sizes.
 */
export function lz4DecompressAll(inputs: readonly Uint8Array[]): Uint8Array[] | null {
  const inputBytes = inputs.reduce((sum, { length }) => sum + length, 0);
  if (joined.length < inputBytes) joined = new Uint8Array(2 * inputBytes);
  let end = LZ4_PREFIX_BYTES;
  let outputBytes = 0;
  for (const input of inputs) {
    if (input.length <= LZ4_PREFIX_BYTES) return null;
    joined.set(input.subarray(LZ4_PREFIX_BYTES), end);
    end += input.length - LZ4_PREFIX_BYTES;
    // The distance of the match.
    joined[end++] = 1;
    joined[end++] = 0;
    outputBytes += readUint32(input, 0) + JOINING_MATCH_BYTES;
  }
  writeUint32(joined, 0, outputBytes - JOINING_MATCH_BYTES);
  try {
    const { buffer, byteOffset } = lz4Decompress(joined.subarray(0, end - 2), outputBytes, 'joined blocks');
    let at = byteOffset;
    return inputs.map((input) => {
      const output = new Uint8Array(buffer, at, readUint32(input, 0));
      at += output.length + JOINING_MATCH_BYTES;
      return output;
    });
  } catch {
    return null;
  }
}

/** The types of lz4-napi ask for a Buffer, but its code takes any Uint8Array. */
function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Hot loops over the result are faster when all arrays have one class. */
function plainView(buffer: Buffer): Uint8Array {
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.length);
}
