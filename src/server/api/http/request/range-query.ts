import { invalidRequest } from '../../../../base/errors.ts';
import { compareBytes, NO_BYTES } from '../../../../base/bytes.ts';
import { clampBound, swappedBoundsHint, withinPrefix } from '../../../../base/key-ranges.ts';
import { decodeAfter, decodeCursor } from '../../../../encoding/codec/range-cursor.ts';
import type { Path } from '../../../../encoding/json/filter/path.ts';
import { MAX_USER_KEY_BYTES } from '../../../../storage/lsm/row-key.ts';
import type { ScanOptions } from '../../../../database/reads/scan.ts';
import { rangeAfter, shortBound } from '../../../../database/reads/user-keys.ts';
import { fieldsParameter } from '../../projected-reads.ts';
import { keyBytes } from './key.ts';
import { limitParameter, PageParameters } from './pages.ts';
import {
  booleanParameter,
  consistencyOf,
  LINEARIZABLE,
  timestampParameter,
  type Query,
  type StoreTimes,
} from './query.ts';

/** These parameters have no meaning for a count. */
const NOT_WITH_COUNT = ['limit', 'cursor', 'after', 'reverse', 'keysOnly', 'fields', 'delimiter', 'download'];

export interface RangeRequest {
  readonly scan: ScanOptions;
  readonly fields: readonly Path[] | undefined;
  readonly isStale: boolean;
  readonly limit: number;
  /** False when the client gave no `limit`: a stream then has none. */
  readonly hasLimit: boolean;
  /** A stream that a browser saves as a file. A link can't ask for one by `Accept`. */
  readonly isDownload: boolean;
  /** The parameters that a cursor is bound to. */
  readonly parameters: PageParameters;
}

/** Reads and checks the parameters of a range. Throws `invalid_request`, `invalid_cursor`. */
export function readRangeQuery(query: Query, store: StoreTimes): RangeRequest {
  const reverse = booleanParameter(query, 'reverse');
  const countOnly = booleanParameter(query, 'count');
  if (countOnly) refuseWithCount(query);
  const keysOnly = countOnly || booleanParameter(query, 'keysOnly');
  const limit = limitParameter(query);
  const prefix = boundOf(query, 'prefix');
  let startKey = boundOf(query, 'startKey');
  // An empty `endKey` means the same as a missing one: to the end.
  let endKey = nonEmpty(boundOf(query, 'endKey'));
  const swapped = swappedBoundsHint(startKey, endKey);
  if (swapped !== null) throw invalidRequest(swapped);
  if (prefix.length > 0) [startKey, endKey] = withinPrefix(prefix, startKey, endKey);
  const groups = query.has('delimiter') ? { from: prefix.length, delimiter: delimiterOf(query) } : undefined;
  const parameters = new PageParameters(query);
  const consistency = consistencyOf(query);
  let at = timestampParameter(query, store);
  const cursor = query.get('cursor');
  const after = query.get('after') ?? '';
  let lastKey: Uint8Array | null = null;
  if (cursor !== undefined) {
    if (query.has('after')) throw invalidRequest('the parameters cursor and after cannot be combined');
    ({ revision: at, lastKey } = decodeCursor(cursor, parameters.text, { startKey, endKey }));
  } else if (after !== '') lastKey = decodeAfter(after);
  if (lastKey !== null) {
    const bounds = { startKey, endKey };
    const rest = rangeAfter({ ...bounds, reverse, keysOnly, ...(groups && { groups }) }, lastKey);
    startKey = clampBound(rest.startKey, bounds);
    endKey = rest.endKey && clampBound(rest.endKey, bounds);
  }
  if (endKey !== null && compareBytes(startKey, endKey) > 0) endKey = startKey;
  return {
    scan: {
      startKey,
      endKey,
      reverse,
      keysOnly,
      at,
      expectedItems: limit,
      ...consistency,
      ...(countOnly && { countOnly }),
      ...(groups && { groups }),
    },
    fields: fieldsParameter(query, keysOnly),
    isStale: consistency !== LINEARIZABLE,
    limit,
    hasLimit: query.has('limit'),
    isDownload: booleanParameter(query, 'download'),
    parameters,
  };
}

/** The bound of a range may be longer than a key. */
function boundOf(query: Query, name: string): Uint8Array {
  const text = query.get(name);
  return text === undefined ? NO_BYTES : shortBound(keyBytes(text));
}

function delimiterOf(query: Query): Uint8Array {
  const delimiter = boundary(query, 'delimiter');
  if (delimiter.length > 0) return delimiter;
  throw invalidRequest('delimiter: the value is empty; pass at least one character, such as "/"');
}

function refuseWithCount(query: Query): void {
  const found = NOT_WITH_COUNT.find((name) => query.has(name));
  if (found === undefined) return;
  throw invalidRequest(`count=true cannot be combined with ${NOT_WITH_COUNT.join(', ')}; remove ${found}`);
}

export function boundary(query: Query, name: string): Uint8Array {
  const text = query.get(name);
  return text === undefined ? NO_BYTES : boundaryBytes(text, name);
}

/** Encodes a bound or a prefix. `name` is its parameter, for the error. */
export function boundaryBytes(text: string, name: string): Uint8Array {
  const bytes = keyBytes(text);
  if (bytes.length > MAX_USER_KEY_BYTES) {
    throw invalidRequest(`${name}: expected at most ${MAX_USER_KEY_BYTES} bytes, found ${bytes.length}`);
  }
  return bytes;
}

function nonEmpty(bytes: Uint8Array): Uint8Array | null {
  return bytes.length === 0 ? null : bytes;
}
