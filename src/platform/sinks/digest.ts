import type { Hash, Hmac } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';

/** SHA-256 takes up to 1.5 ms for this many bytes. */
const SLICE_BYTES = 256 << 10;

/** Hashes a body. Clients get their turn between the slices of a large one. */
export async function digest(hash: Hash | Hmac, body: Uint8Array, encoding: 'hex' | 'base64'): Promise<string> {
  let start = 0;
  for (; body.length - start > SLICE_BYTES; start += SLICE_BYTES) {
    hash.update(body.subarray(start, start + SLICE_BYTES));
    await nextTurn();
  }
  hash.update(start === 0 ? body : body.subarray(start));
  return hash.digest(encoding);
}
