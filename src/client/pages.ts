// A web application shows one page for each request, and its visitor may ask for the next page an hour later. A page
// therefore continues after the last item at the present time, and needs no history. The cursor travels in a URL, so it
// is untrusted: it only chooses a position among the keys that the other options select.

import { errorOrThrow } from '../base/errors.ts';
import { clampBound, immediateSuccessor } from '../base/key-ranges.ts';
import { decodeAfter, encodeAfter } from '../encoding/codec/range-cursor.ts';
import type { Calls } from './calls.ts';
import { checkMembers, CALL_OPTIONS } from './check-options.ts';
import { clientError } from './errors.ts';
import type { WireItem } from './fields.ts';
import type { CountOptions, RangePageOptions } from './options.ts';
import type { PageReader } from './query-page.ts';
import type { QueryPageOptions } from './query-types.ts';
import { ask, givenMembers, queryMembers } from './query.ts';
import { boundsOf, pagesOf } from './range.ts';
import type { Page } from './results.ts';

const DEFAULT_PAGE_ITEMS = 100;

export async function rangePage<Item extends { readonly keyBytes: Uint8Array }>(
  calls: Calls,
  options: RangePageOptions,
  itemOf: (item: WireItem) => Item,
  keysOnly = false,
): Promise<Page<Item>> {
  checkMembers(options, CALL_OPTIONS.rangePage, 'options');
  const { limit = DEFAULT_PAGE_ITEMS } = options;
  // The further item tells whether another page follows.
  const range = { ...options, ...remainingKeys(options), limit: limit + 1 };
  const found: WireItem[] = [];
  let [revision, stalenessMs] = [0, 0];
  for await (const part of pagesOf(calls, range, { keysOnly })) {
    ({ revision, stalenessMs } = part);
    found.push(...part.items);
  }
  const items = found.slice(0, limit).map(itemOf);
  const cursor = found.length > limit ? encodeAfter({ revision, lastKey: items.at(-1)!.keyBytes }, '') : null;
  return { items, revision, cursor, ...(stalenessMs > 0 && { stalenessMs }) };
}

/** The bound that leaves out the earlier pages. Throws `invalid_cursor`. */
function remainingKeys(options: RangePageOptions): CountOptions {
  if (!options.after) return {};
  try {
    const lastKey = decodeAfter(options.after);
    const bounds = boundsOf(options);
    return options.reverse === true
      ? { endKey: clampBound(lastKey, bounds) }
      : { startKey: clampBound(immediateSuccessor(lastKey), bounds) };
  } catch (error) {
    throw clientError(errorOrThrow(error));
  }
}

export async function queryPage<Item>(
  calls: Calls,
  options: QueryPageOptions,
  readPage: PageReader<Item>,
): Promise<Page<Item>> {
  const selection = queryMembers(options, CALL_OPTIONS.queryPage);
  const members = [...selection, ...givenMembers({ limit: options.limit, after: options.after ?? null })];
  const { json, stalenessMs } = await ask(calls, 'FIND', members, options);
  return { ...readPage(json), ...(stalenessMs > 0 && { stalenessMs }) };
}
