import { createHash, type Hash, type Hmac } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';

/** Hashing takes about a millisecond for so many bytes. Clients get their turn in between. */
const SLICE_BYTES = 512 << 10;

/** The id by which a receiver knows a message that comes again: the SHA-256 of its body, in hex. */
export function messageId(body: Uint8Array): Promise<string> {
  return digest(createHash('sha256'), body, 'hex');
}

export async function digest(hash: Hash | Hmac, body: Uint8Array, encoding: 'hex' | 'base64'): Promise<string> {
  let start = 0;
  for (; body.length - start > SLICE_BYTES; start += SLICE_BYTES) {
    hash.update(body.subarray(start, start + SLICE_BYTES));
    await nextTurn();
  }
  hash.update(start === 0 ? body : body.subarray(start));
  return hash.digest(encoding);
}
