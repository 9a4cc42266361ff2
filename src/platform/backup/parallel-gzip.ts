// Deflates the pieces of a file on several threads. Each piece but the last ends with a flush at a byte boundary, so
// together they are one deflate stream. The result is thus one gzip member (RFC 1952): some readers stop after the first.

import { promisify } from 'node:util';
import zlib from 'node:zlib';
import { requireNative } from '../../base/native-module.ts';
import { Semaphore } from '../../base/semaphore.ts';
import { machineLimits } from '../process/machine-limits.ts';

/** The checksum is computed on the main thread, where `zlib.crc32` would take over three times as long. */
const { crc32 } = requireNative('@node-rs/crc32') as typeof import('@node-rs/crc32');
const deflateRaw = promisify<Uint8Array, zlib.ZlibOptions, Uint8Array>(zlib.deflateRaw);

const PIECE_BYTES = 2 << 20;
/** Deflate makes a piece of random bytes larger, by less than this. */
const MAX_GROWTH_BYTES = 16 << 10;
/** The pool of libuv has four threads, and file calls need one. */
const MAX_THREADS = 3;
/** Until the next garbage collection, the pieces need as much memory again as the result. */
const MIN_MEMORY_BYTES = 1 << 30;
/** Deflate at its fastest level, without a name or a time, on an unknown system. */
const HEADER = Uint8Array.of(0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 4, 0xff);
const TRAILER_BYTES = 8;

export const GZIP_THREADS: number = gzipThreads(machineLimits());
const threads = new Semaphore(GZIP_THREADS);

/** When a CPU quota is used up, all threads pause. So one core of a quota is left to the main thread. */
export function gzipThreads({ cores, hasQuota, memoryBytes }: ReturnType<typeof machineLimits>): number {
  if (memoryBytes < MIN_MEMORY_BYTES) return 1;
  return Math.max(1, Math.min(Math.ceil(cores) - Number(hasQuota), MAX_THREADS));
}

/** `bytes` must not be empty. */
export async function gzipInParallel(bytes: Uint8Array): Promise<Uint8Array> {
  const count = Math.ceil(bytes.length / PIECE_BYTES);
  const pieceAt = (i: number): Uint8Array => bytes.subarray(i * PIECE_BYTES, (i + 1) * PIECE_BYTES);
  const output = Buffer.allocUnsafeSlow(HEADER.length + bytes.length + count * MAX_GROWTH_BYTES + TRAILER_BYTES);
  output.set(HEADER);
  let [length, crc] = [HEADER.length, 0];
  let appended: Promise<void> = Promise.resolve();
  for (let i = 0; i < count; i++) {
    const finishFlush = i === count - 1 ? zlib.constants.Z_FINISH : zlib.constants.Z_SYNC_FLUSH;
    const options = { level: 1, chunkSize: PIECE_BYTES + MAX_GROWTH_BYTES, finishFlush };
    // Pieces are appended as they arrive, which spreads the main thread's work over many turns.
    appended = Promise.all([threads.run(() => deflateRaw(pieceAt(i), options)), appended]).then(([packed]) => {
      output.set(packed, length);
      length += packed.length;
      crc = crc32(pieceAt(i), crc);
    });
  }
  await appended;
  length = output.writeUInt32LE(crc, length);
  return output.subarray(0, output.writeUInt32LE(bytes.length, length));
}
