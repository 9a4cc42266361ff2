import { copyInto } from './bytes.js';

/** From this length on, the native call is faster. */
export const NATIVE_COPY_BYTES = 384;

/**
 * Copies `source` to or from shared memory, which must not overlap it. `set` does that byte by
 * byte unless both are aligned alike: 1 ns a byte. `fill` with a pattern of the whole length is one
 * memcpy, at 0.1 ns a byte.
 */
export function copyShared(target: Uint8Array, at: number, source: Uint8Array): void {
  if (source.length < NATIVE_COPY_BYTES) copyInto(target, at, source);
  else Buffer.prototype.fill.call(target, source, at, at + source.length);
}
