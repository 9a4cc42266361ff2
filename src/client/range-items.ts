// Turns the options of a range into its request, and its pages (range.ts) into items or groups.

import { GroupedKeys } from '../base/key-groups.js';
import { atCaller } from './errors.js';
import { NO_BYTES, bytesOf, rangeItem } from './fields.js';
import type { ListOptions, RangeOptions } from './options.js';
import { type RangePart, type RangeRequest, rangePages, withinPrefix } from './range.js';
import type { ListEntry, RawRangeItem } from './results.js';
import { TOLERANCES } from './tolerated-options.js';
import { closedError, type Calls } from './calls.js';

export async function* rangeItems(
  calls: Calls,
  options: RangeOptions,
  keysOnly: boolean,
  onTimestamp: ((revision: number) => void) | null = null,
  // By default further reads of a transaction follow at this read timestamp.
  everywhere = onTimestamp !== null,
): AsyncGenerator<RawRangeItem, void, undefined> {
  options = calls.tolerated(options, TOLERANCES.range);
  if (options.limit === 0) return;
  for await (const { revision, items, stalenessMs } of pagesOf(calls, options, { keysOnly, everywhere })) {
    onTimestamp?.(revision);
    for (const item of items) yield stalenessMs === 0 ? rangeItem(item) : { stalenessMs, ...rangeItem(item) };
  }
}

export async function* listEntries(calls: Calls, options: ListOptions): AsyncGenerator<ListEntry, void, undefined> {
  const { delimiter = '/', limit = Number.POSITIVE_INFINITY, ...range } = options;
  const from = bytesOf(options.prefix ?? '', 'options.prefix').length;
  const groups = { from, delimiter: bytesOf(delimiter, 'options.delimiter') };
  const grouped = new GroupedKeys(groups);
  let left = limit;
  for await (const { items, stalenessMs } of pagesOf(calls, range, { keysOnly: true, groups })) {
    const age = stalenessMs > 0 && { stalenessMs };
    for (const item of items) {
      const { keyBytes, revision } = rangeItem(item);
      const group = grouped.next(keyBytes);
      if (group === 'again') continue;
      const bytes = group ?? keyBytes;
      const key = Buffer.from(bytes).toString('utf8');
      yield { key, keyBytes: bytes, isGroup: group !== null, ...(group === null && { revision }), ...age };
      if (--left === 0) return;
    }
  }
}

export async function* pagesOf(
  calls: Calls,
  options: RangeOptions,
  fields: Partial<Pick<RangeRequest, 'keysOnly' | 'countOnly' | 'lines' | 'groups' | 'everywhere'>>,
): AsyncGenerator<RangePart, void, undefined> {
  if (calls.isClosed) throw closedError();
  const given: [Uint8Array, Uint8Array | null] = [
    options.startKey === undefined ? NO_BYTES : bytesOf(options.startKey, 'options.startKey', calls.isStrict),
    options.endKey === undefined ? null : bytesOf(options.endKey, 'options.endKey', calls.isStrict),
  ];
  const [startKey, endKey] =
    options.prefix === undefined
      ? given
      : withinPrefix(bytesOf(options.prefix, 'options.prefix', calls.isStrict), ...given);
  const request = {
    startKey,
    endKey,
    reverse: options.reverse ?? false,
    keysOnly: false,
    everywhere: false,
    at: options.at ?? 0,
    ...calls.consistency.fieldsOf(options),
    limit: options.limit ?? 0,
    pageItems: options.pageItems ?? 0,
    ...fields,
  };
  try {
    yield* rangePages(request, calls.limitsOf(options), calls.pool, calls.ports);
  } catch (error) {
    throw atCaller(error);
  }
}
