// Reads a page of a query for a patch or a delete by a filter. The values remain JSON text, because JSON.parse would
// block the main thread for much longer.

import type { Revision } from '../../base/times.js';
import { JsonText } from '../../encoding/json/json-text.js';

/** A version of a key that matches the filter. */
export interface Match {
  readonly key: Buffer;
  readonly revision: Revision;
  readonly text: JsonText;
  /** The position of the key's value in `text`. */
  readonly value: number;
}

export interface MatchPage {
  readonly matches: readonly Match[];
  readonly readTimestamp: Revision;
  readonly hasMore: boolean;
}

export function parseMatchPage(json: Uint8Array): MatchPage {
  const text = new JsonText(json);
  return {
    matches: Array.from(text.children(memberOf(text, 0, 'items')!), (item) => matchOf(text, item)),
    readTimestamp: Number(text.source(memberOf(text, 0, 'revision')!)),
    hasMore: memberOf(text, 0, 'cursor') !== null,
  };
}

function matchOf(text: JsonText, item: number): Match {
  const base64 = memberOf(text, item, 'keyBase64');
  const key = Buffer.from(text.string(base64 ?? memberOf(text, item, 'key')!), base64 === null ? 'utf8' : 'base64');
  const revision = Number(text.source(memberOf(text, item, 'revision')!));
  return { key, revision, text, value: memberOf(text, item, 'value')! };
}

function memberOf(text: JsonText, object: number, wanted: string): number | null {
  for (let name = object + 1; name < text.next(object); name = text.next(name + 1)) {
    if (text.isAscii(name, wanted)) return name + 1;
  }
  return null;
}
