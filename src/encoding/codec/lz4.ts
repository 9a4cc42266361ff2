import { readUint32 } from '../../base/bytes.js';
import { CorruptionError } from '../../base/errors.js';
import { requireNative } from '../../base/native-module.js';

const { compressSync, uncompressSync } = requireNative('lz4-napi') as typeof import('lz4-napi');

/**
 * lz4-napi writes the original size (u32 little endian), then the LZ4 block. To decompress, it
 * allocates that size. It gives fewer bytes, and no error, when the block is too short.
 */
export const LZ4_PREFIX_BYTES = 4;
/** A byte of an LZ4 block stands for at most 255 bytes of output. */
const MAX_RATIO = 255;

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

/** The types of lz4-napi ask for a Buffer, but its code takes any Uint8Array. */
function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Hot loops over the result are faster when all arrays have one class. */
function plainView(buffer: Buffer): Uint8Array {
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.length);
}
