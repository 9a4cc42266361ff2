// Reads a page of a query for a patch or a delete by a filter. The values remain JSON text, because JSON.parse would
// block the main thread for much longer. The result keeps no value, because the step's writes can take seconds, and
// only its query holds a permit.

import type { Revision } from '../../base/times.js';
import { JsonText } from '../../encoding/json/json-text.js';
import type { MergePatch } from '../../encoding/json/merge-patch.js';

/** A version of a key that matches the filter. */
export interface Match {
  readonly key: Buffer;
  readonly revision: Revision;
  /** Describes the data that the merge patch would discard. */
  readonly typeConflict: string | undefined;
}

export interface MatchPage {
  readonly matches: readonly Match[];
  readonly readTimestamp: Revision;
  readonly hasMore: boolean;
}

export function parseMatchPage(json: Uint8Array, mergePatch: MergePatch | null): MatchPage {
  const text = new JsonText(json);
  return {
    matches: Array.from(text.children(memberOf(text, 0, 'items')!), (item) => matchOf(text, item, mergePatch)),
    readTimestamp: Number(text.source(memberOf(text, 0, 'revision')!)),
    hasMore: memberOf(text, 0, 'cursor') !== null,
  };
}

function matchOf(text: JsonText, item: number, mergePatch: MergePatch | null): Match {
  const base64 = memberOf(text, item, 'keyBase64');
  const key = Buffer.from(text.string(base64 ?? memberOf(text, item, 'key')!), base64 === null ? 'utf8' : 'base64');
  const revision = Number(text.source(memberOf(text, item, 'revision')!));
  return { key, revision, typeConflict: mergePatch?.typeConflict(text, memberOf(text, item, 'value')!)?.message };
}

function memberOf(text: JsonText, object: number, wanted: string): number | null {
  for (let name = object + 1; name < text.next(object); name = text.next(name + 1)) {
    if (text.isAscii(name, wanted)) return name + 1;
  }
  return null;
}
