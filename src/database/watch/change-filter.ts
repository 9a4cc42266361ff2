import type { VersionView } from '../../encoding/codec/versions.js';
import type { Matcher } from '../../encoding/json/filter/matcher.js';
import { RecordView } from '../reads/record-view.js';
import type { Change, ChangeKind } from './change.js';

const written = new RecordView();

/** Raw values never match, also if their bytes are JSON. Throws `query_too_slow`. */
export function isMatch(matcher: Matcher, { bytes, start, length, contentType }: VersionView): boolean {
  return contentType === '' && matcher.matches(bytes, start, start + length);
}

/**
 * The event that a change is for somebody who follows the values that match; null for none. The
 * change must have its `previous`. So the answer depends on nothing that was delivered before, and
 * any node can go on from any revision (rule filtered-watches-match). Throws `query_too_slow`.
 */
export function filteredKind(matcher: Matcher, change: Change): ChangeKind | null {
  const { kind, bytes, recordStart, recordLength, revision, previous } = change;
  if (kind === 'put') {
    written.set(bytes, recordStart, recordLength, revision);
    if (isMatch(matcher, written)) return 'put';
  }
  const hasMatched = previous?.contentType === '' && matcher.matches(previous.value, 0, previous.value.length);
  if (!hasMatched) return null;
  return kind === 'put' ? 'leave' : kind;
}
