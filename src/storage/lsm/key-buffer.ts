import { NO_BYTES } from '../../base/bytes.ts';
import type { Cursor } from './cursor.ts';
import { MAX_ROW_KEY_BYTES } from './row-key.ts';

/** Most keys are short. Up to this length, a loop also costs less than a view and a call of `set`. */
const FIRST_KEY_BYTES = 64;

/** A copy of the last key that a cursor or a scan has shown. It makes no object for each key. */
export class KeyBuffer {
  /** The key is `bytes[0 .. length)`. */
  bytes: Uint8Array = new Uint8Array(FIRST_KEY_BYTES);
  length = 0;

  keep({ key, keyStart, keyLength }: Pick<Cursor, 'key' | 'keyStart' | 'keyLength'>): void {
    if (keyLength > this.bytes.length) this.bytes = new Uint8Array(MAX_ROW_KEY_BYTES);
    const bytes = this.bytes;
    if (keyLength > FIRST_KEY_BYTES) bytes.set(key.subarray(keyStart, keyStart + keyLength));
    else for (let i = 0; i < keyLength; i++) bytes[i] = key[keyStart + i]!;
    this.length = keyLength;
  }

  equals(cursor: Cursor): boolean {
    const length = this.length;
    if (cursor.keyLength !== length) return false;
    const { key, keyStart } = cursor;
    const bytes = this.bytes;
    // From the end, because neighbouring keys differ there.
    for (let i = length - 1; i >= 0; i--) if (bytes[i] !== key[keyStart + i]) return false;
    return true;
  }

  view(): Uint8Array {
    // The first view of a short array makes V8 move it off the heap.
    return this.length === 0 ? NO_BYTES : this.bytes.subarray(0, this.length);
  }
}
