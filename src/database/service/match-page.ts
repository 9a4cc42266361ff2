// Reads a page of a query for a patch or a delete by a filter. The values remain JSON text, because JSON.parse would
// block the main thread for much longer. A step keeps no value, because its writes can take seconds, and only its query
// holds a permit.

import type { Revision } from '../../base/times.ts';
import { JsonText } from '../../encoding/json/json-text.ts';

/** A version of a key that matches the filter. */
export interface Match {
  readonly key: Buffer;
  readonly revision: Revision;
  /** The key's position in its page, from 0. */
  readonly number: number;
  /** Why the patch cannot be applied to this version. */
  readonly patchFailure?: string | undefined;
  /** True if the value has matched only by the rules of an earlier cluster version. */
  readonly isSpared?: true;
  /** A view of the page, if the check has returned it. */
  readonly value?: Uint8Array;
}

export interface MatchPage {
  readonly matches: readonly Match[];
  readonly readTimestamp: Revision;
  readonly hasMore: boolean;
}

type ValueCheck = (text: JsonText, value: number) => Pick<Match, 'patchFailure' | 'isSpared' | 'value'>;

/** The page, its items and each item. */
const LEVELS_ABOVE_VALUES = 3;

/** `check` may look this many `levels` into a value. The page ends early if `isOverBudget` returns true after a match. */
export function parseMatchPage(
  json: Uint8Array,
  levels: number,
  check: ValueCheck,
  isOverBudget = (): boolean => false,
): MatchPage {
  const text = new JsonText(json, LEVELS_ABOVE_VALUES + levels);
  const items = text.children(memberOf(text, 0, 'items')!);
  const matches: Match[] = [];
  for (const item of items) {
    matches.push(matchOf(text, item, matches.length, check));
    if (isOverBudget()) break;
  }
  return {
    matches,
    readTimestamp: Number(text.source(memberOf(text, 0, 'revision')!)),
    hasMore: matches.length < items.length || memberOf(text, 0, 'cursor') !== null,
  };
}

function matchOf(text: JsonText, item: number, number: number, check: ValueCheck): Match {
  const base64 = memberOf(text, item, 'keyBase64');
  const key = Buffer.from(text.string(base64 ?? memberOf(text, item, 'key')!), base64 === null ? 'utf8' : 'base64');
  const revision = Number(text.source(memberOf(text, item, 'revision')!));
  return { key, revision, number, ...check(text, memberOf(text, item, 'value')!) };
}

function memberOf(text: JsonText, object: number, wanted: string): number | null {
  for (let name = object + 1; name < text.next(object); name = text.next(name + 1)) {
    if (text.isAscii(name, wanted)) return name + 1;
  }
  return null;
}
