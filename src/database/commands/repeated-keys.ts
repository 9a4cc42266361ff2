// Finds duplicate keys in a list. A string for each key would cost more than writing the key. So each hash
// sets a bit, and only keys that share a bit are compared as strings. At worst, a client that chooses
// colliding hashes causes one string for each key.

import { keyName, type Key } from './key.ts';

/** With this many bits for each key, at most one key in 64 shares its bit with another. */
const BITS_PER_KEY = 64;
/** Enough for the largest batch. */
const MAX_BITS = 1 << 20;
const NONE: readonly number[] = [];

const taken = new Int32Array(MAX_BITS / 32);
const shared = new Int32Array(MAX_BITS / 32);

type Keyed = { readonly key: Key };

/** False if all keys are certainly different. */
function mayRepeatKeys(items: readonly Keyed[]): boolean {
  if (items.length < 2) return false;
  const mask = maskFor(items.length);
  for (let word = mask >>> 5; word >= 0; word--) taken[word] = shared[word] = 0;
  let isShared = false;
  for (const { key } of items) {
    const word = (key.hash & mask) >>> 5;
    const bit = 1 << (key.hash & 31);
    if ((taken[word]! & bit) !== 0) {
      shared[word]! |= bit;
      isShared = true;
    }
    taken[word]! |= bit;
  }
  return isShared;
}

/** Returns the positions of the items whose key an earlier item has too, in ascending order. */
export function repeatedKeys(items: readonly Keyed[]): readonly number[] {
  if (!mayRepeatKeys(items)) return NONE;
  const mask = maskFor(items.length);
  const names = new Set<string>();
  const repeated: number[] = [];
  for (let position = 0; position < items.length; position++) {
    const { hash, bytes } = items[position]!.key;
    if ((shared[(hash & mask) >>> 5]! & (1 << (hash & 31))) === 0) continue;
    const before = names.size;
    if (names.add(keyName(bytes)).size === before) repeated.push(position);
  }
  return repeated;
}

function maskFor(keys: number): number {
  return Math.min(MAX_BITS, 1 << (32 - Math.clz32(keys * BITS_PER_KEY))) - 1;
}
