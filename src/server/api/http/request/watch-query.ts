import { invalidRequest } from '../../../../base/errors.ts';
import { successorOfPrefix, type KeyRange } from '../../../../base/key-ranges.ts';
import { MAX_PROGRESS_SECONDS } from '../../../../base/times.ts';
import { keyAfter } from '../../../../database/reads/user-keys.ts';
import type { WatchOptions } from '../../../../database/watch/watches.ts';
import { fieldsParameter } from '../../projected-reads.ts';
import { checkedKeyLength, keyBytes } from './key.ts';
import { allValues, booleanParameter, timestampParameter, type Query, type StoreTimes } from './query.ts';
import { boundary, boundaryBytes } from './range-query.ts';

const MAX_PREFIXES = 100;

export interface WatchRequest extends WatchOptions {
  readonly keysOnly: boolean;
}

/**
 * Reads the parameters of a watch, or throws `invalid_request`. `text` is the raw query. A browser sends `lastEventId`
 * when it reconnects. That id overrides `since` and `initial`, which are still in the URL.
 */
export function readWatchQuery(
  query: Query,
  text: string | undefined,
  lastEventId: string,
  store: StoreTimes,
): WatchRequest {
  const ranges = readRanges(query, allValues(text, 'prefix'));
  const isResumed = lastEventId !== '';
  const initial = booleanParameter(query, 'initial');
  const withPrevious = booleanParameter(query, 'prev');
  const keysOnly = booleanParameter(query, 'keysOnly');
  const since = timestampParameter(isResumed ? new Map([['since', lastEventId]]) : query, store, 'since');
  if (initial && query.has('since'))
    throw invalidRequest(
      'since and initial cannot be combined; a watch begins either after a revision or with the current values',
    );
  if (withPrevious && keysOnly)
    throw invalidRequest('prev and keysOnly cannot be combined, because keysOnly omits all values');
  const filter = query.get('filter');
  return {
    ranges,
    since,
    ...(/^\d+$/.test(lastEventId) && { resumed: 'by-event-id' }),
    withState: initial && !isResumed,
    withPrevious,
    keysOnly,
    fields: fieldsParameter(query, keysOnly),
    progressSeconds: readProgressSeconds(query.get('progressSeconds') ?? '1'),
    ...(filter !== undefined && { filter }),
  };
}

function readProgressSeconds(text: string): number {
  const seconds = /^\d+$/.test(text) ? Number(text) : 0;
  if (seconds >= 1 && seconds <= MAX_PROGRESS_SECONDS) return seconds;
  throw invalidRequest(`progressSeconds: expected a whole number from 1 to ${MAX_PROGRESS_SECONDS}, found "${text}"`);
}

function readRanges(query: Query, prefixes: readonly string[]): readonly KeyRange[] {
  const named = [query.has('key'), query.has('prefix'), query.has('startKey') || query.has('endKey')];
  if (named.filter(Boolean).length !== 1) {
    const found = named.includes(true) ? 'several' : 'none';
    throw invalidRequest(
      `expected one of key, prefix, or startKey and endKey; found ${found} (an empty prefix watches all keys)`,
    );
  }
  const key = query.get('key');
  if (key !== undefined) {
    checkedKeyLength(key, 'key');
    const startKey = keyBytes(key);
    return [{ startKey, endKey: keyAfter(startKey) }];
  }
  if (prefixes.length > MAX_PREFIXES)
    throw invalidRequest(`expected at most ${MAX_PREFIXES} prefixes, found ${prefixes.length}`);
  if (prefixes.length > 0) {
    return prefixes.map((prefix) => {
      const startKey = boundaryBytes(prefix, 'prefix');
      return { startKey, endKey: successorOfPrefix(startKey) };
    });
  }
  const endKey = boundary(query, 'endKey');
  return [{ startKey: boundary(query, 'startKey'), endKey: endKey.length === 0 ? null : endKey }];
}
