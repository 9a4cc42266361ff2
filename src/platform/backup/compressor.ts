import { promisify } from 'node:util';
import zlib from 'node:zlib';
import { readUint32 } from '../../base/bytes.ts';
import { CorruptionError } from '../../base/errors.ts';
import type { Compressor } from '../../ports/backup-target.ts';
import { GZIP_THREADS, gzipInParallel } from './parallel-gzip.ts';

const gzip = promisify<Uint8Array, zlib.ZlibOptions, Uint8Array>(zlib.gzip);
const gunzip = promisify<Uint8Array, zlib.ZlibOptions, Uint8Array>(zlib.gunzip);

/**
 * A file of a backup has at most some 32 MiB. A few crafted bytes could unpack to many gigabytes.
 */
const LARGEST_BYTES = 1 << 30;
/**
 * The event loop turns for each chunk of the result. Node's default of 16 KiB is several times
 * slower.
 */
const CHUNK_BYTES = 256 << 10;
const MAX_CHUNK_BYTES = 64 << 20;
/** One thread keeps up with writes that fill smaller files, and leaves the other cores to clients. */
const PARALLEL_BYTES = 16 << 20;

/** Blocks, so it is for workers only. The result has memory of its own, in one piece. */
export function gzipNow(bytes: Uint8Array): Uint8Array {
  return zlib.gzipSync(bytes, { level: 1, chunkSize: (bytes.length >> 1) + CHUNK_BYTES });
}

/** Works on the threads of libuv's pool. */
export class GzipCompressor implements Compressor {
  async gzip(bytes: Uint8Array): Promise<Uint8Array> {
    // The result fits into one chunk. Otherwise a busy node, whose turns are long, would write faster than its backup.
    const packed = await (bytes.length >= PARALLEL_BYTES && GZIP_THREADS > 1
      ? gzipInParallel(bytes)
      : gzip(bytes, { level: 1, chunkSize: bytes.length + CHUNK_BYTES }));
    // A small result must not keep the large chunk in memory while it waits for the target.
    return packed.length < bytes.length / 2 ? Buffer.from(packed) : packed;
  }

  async gunzip(bytes: Uint8Array): Promise<Uint8Array> {
    try {
      return await gunzip(bytes, { maxOutputLength: LARGEST_BYTES, chunkSize: outputChunkBytes(bytes) });
    } catch (error) {
      const { message } = error as Error;
      throw new CorruptionError('compressed file', `whole gzip data of at most ${LARGEST_BYTES} bytes`, message);
    }
  }
}

/**
 * Gzip data ends with its original size (RFC 1952). With a larger chunk than that, the pool decompresses the whole file
 * without waiting for the event loop. A wrong size costs only time.
 */
function outputChunkBytes(packed: Uint8Array): number {
  const declaredBytes = packed.length < 4 ? 0 : readUint32(packed, packed.length - 4);
  return Math.min(declaredBytes + zlib.constants.Z_MIN_CHUNK, MAX_CHUNK_BYTES);
}
