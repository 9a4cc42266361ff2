import { successorOfPrefix, type KeyRange } from './key-ranges.ts';

/** Every safe integer has at most this many digits, so the keys of a prefix sort as their numbers do. */
export const APPENDED_DIGITS = 16;

/** The key under which an append has stored the value with this number. */
export function appendedKey(prefix: Uint8Array, number: number): Uint8Array {
  return Buffer.concat([prefix, Buffer.from(String(number).padStart(APPENDED_DIGITS, '0'), 'latin1')]);
}

/** The keys that an append with this prefix may choose. */
export function appendedRange(prefix: Uint8Array): KeyRange {
  return { startKey: appendedKey(prefix, 0), endKey: successorOfPrefix(appendedKey(prefix, Number.MAX_SAFE_INTEGER)) };
}
