import { compareBytes } from '../../../../base/bytes.ts';
import { invalidRequest } from '../../../../base/errors.ts';
import { successorOfPrefix, type KeyRange } from '../../../../base/key-ranges.ts';
import type { JsonMembers } from './json-members.ts';
import { boundaryBytes } from './range-query.ts';

/** The members by which a JSON body names a range. */
export const RANGE_MEMBERS: readonly string[] = ['prefix', 'startKey', 'endKey'];

/** Both bounds are required, even if empty, so that a forgotten member cannot widen the range. */
export function rangeOf(members: JsonMembers): KeyRange {
  const [hasPrefix, hasStart, hasEnd] = RANGE_MEMBERS.map((name) => members.has(name));
  if (hasPrefix ? hasStart || hasEnd : !hasStart || !hasEnd) {
    const found = RANGE_MEMBERS.filter((name) => members.has(name));
    throw invalidRequest(
      'expected "prefix" ("" for all keys), or "startKey" and "endKey" ("" for the end); ' +
        `found ${found.length === 0 ? 'none of them' : found.join(' and ')}`,
    );
  }
  if (hasPrefix) {
    const prefix = boundOf(members, 'prefix');
    return { startKey: prefix, endKey: successorOfPrefix(prefix) };
  }
  const [startKey, endKey] = [boundOf(members, 'startKey'), boundOf(members, 'endKey')];
  if (endKey.length === 0) return { startKey, endKey: null };
  if (compareBytes(startKey, endKey) > 0) throw members.wrong('endKey', 'a key after "startKey"');
  return { startKey, endKey };
}

function boundOf(members: JsonMembers, name: string): Uint8Array {
  const text = members.text(name);
  // UTF-8 would replace a lone surrogate by U+FFFD, and the range would then match other keys.
  if (!text.isWellFormed()) throw members.wrong(name, 'Unicode text');
  return boundaryBytes(text, name);
}
