import { compareBytes, copyBytes } from '../base/bytes.js';
import { groupOf } from '../base/key-groups.js';
import type { PartRange } from '../codec/part-protocol.js';
import { MAX_USER_KEY_BYTES } from '../lsm/row-key.js';

/** The next bound behind the longest key has a further byte. */
export const MAX_BOUND_BYTES = MAX_USER_KEY_BYTES + 1;

/**
 * A bound or prefix of at most MAX_BOUND_BYTES that selects the same keys: no comparison with a key
 * gets further. It is a copy if it is shorter, so that a scan does not keep a large request.
 */
export function shortBound(bound: Uint8Array): Uint8Array {
  return bound.length <= MAX_BOUND_BYTES ? bound : copyBytes(bound, 0, MAX_BOUND_BYTES);
}

/** The least key above all keys with the prefix, or null if there is none. */
export function successorOfPrefix(prefix: Uint8Array): Uint8Array | null {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  if (length === 0) return null;
  const successor = copyBytes(prefix, 0, length);
  successor[length - 1]!++;
  return successor;
}

/** The least possible key above `key`. */
export function keyAfter(key: Uint8Array): Uint8Array {
  if (key.length < MAX_USER_KEY_BYTES) {
    const after = new Uint8Array(key.length + 1);
    after.set(key);
    return after;
  }
  return successorOfPrefix(key) ?? key;
}

/**
 * What is left of a range when all up to `key` was read, and with `groups` also the rest of its
 * group.
 */
export function rangeBehind(range: PartRange, key: Uint8Array): PartRange {
  const { startKey, endKey, reverse, groups } = range;
  const group = groups === undefined ? null : groupOf(key, groups);
  if (group === null) return reverse ? { ...range, endKey: key } : { ...range, startKey: keyAfter(key) };
  // The range may begin or end within the group. Then nothing is left.
  const nothing = { ...range, startKey: group, endKey: group };
  if (reverse) return compareBytes(group, startKey) < 0 ? nothing : { ...range, endKey: group };
  const behind = successorOfPrefix(group);
  const isOver = behind === null || (endKey !== null && compareBytes(behind, endKey) > 0);
  return isOver ? nothing : { ...range, startKey: behind };
}
