import { compareBytes, copyBytes } from '../../base/bytes.ts';
import { groupOf } from '../../base/key-groups.ts';
import { immediateSuccessor, successorOfPrefix } from '../../base/key-ranges.ts';
import type { PartRange } from '../../encoding/codec/part-protocol.ts';
import { MAX_USER_KEY_BYTES } from '../../storage/lsm/row-key.ts';

/** The next bound behind the longest key has a further byte. */
export const MAX_BOUND_BYTES = MAX_USER_KEY_BYTES + 1;

/**
 * A bound or prefix of at most MAX_BOUND_BYTES that selects the same keys: no comparison with a key
 * gets further. It is a copy if it is shorter, so that a scan does not keep a large request.
 */
export function shortBound(bound: Uint8Array): Uint8Array {
  return bound.length <= MAX_BOUND_BYTES ? bound : copyBytes(bound, 0, MAX_BOUND_BYTES);
}

/** The least possible key above `key`. */
export function keyAfter(key: Uint8Array): Uint8Array {
  if (key.length < MAX_USER_KEY_BYTES) return immediateSuccessor(key);
  return successorOfPrefix(key) ?? key;
}

/** The rest of a range after `key`. With `groups`, the rest of the key's group is skipped too. */
export function rangeAfter(range: PartRange, key: Uint8Array): PartRange {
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
