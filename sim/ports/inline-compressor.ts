import { gunzipSync, gzipSync } from 'node:zlib';
import { CorruptionError } from '../../src/base/errors.ts';
import type { Compressor } from '../../src/ports/backup-target.ts';

/** Without threads, whose time no seed decides. */
export const INLINE_COMPRESSOR: Compressor = {
  gzip: async (bytes) => gzipSync(bytes),
  async gunzip(bytes) {
    try {
      return gunzipSync(bytes);
    } catch (error) {
      throw new CorruptionError('gzip', 'bytes that can be unpacked', (error as Error).message);
    }
  },
};
