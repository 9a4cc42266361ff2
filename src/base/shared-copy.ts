// The global `Buffer` is a getter, which each copy would call.
import { Buffer } from 'node:buffer';
import { copyInto } from './bytes.ts';

/** From this length on, the native call is faster. */
export const NATIVE_COPY_BYTES = 384;

/**
 * Copies `source` to or from shared memory, which must not overlap it. `set` does that byte by
 * byte unless both are aligned alike: 1 ns a byte. `fill` with a pattern of the whole length is one
 * memcpy, at 0.1 ns a byte. In Deno, where the client may run, `fill` is a slow loop. So memory that
 * is not shared is copied with `set`.
 */
export function copyShared(target: Uint8Array, at: number, source: Uint8Array): void {
  if (source.length < NATIVE_COPY_BYTES) copyInto(target, at, source);
  else if (source.buffer instanceof ArrayBuffer && target.buffer instanceof ArrayBuffer) target.set(source, at);
  else Buffer.prototype.fill.call(target, source, at, at + source.length);
}
