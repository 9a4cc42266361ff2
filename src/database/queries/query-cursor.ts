// A cursor has all that the next page needs, so it works on any node and after a restart. It names
// no index: each page is planned anew, in the order that the cursor keeps.
//
// It is base64url of: version u8, checksum u32, revision u64, length of the order u32, the order as
// the JSON of a `sort` (only if the request has none), length of the fields u32, fields, key. The
// checksum covers the request too. It finds mistakes and is no signature: a cursor that a client
// makes itself only chooses a timestamp, an order and a rank among the keys of its request.
//
// A cursor in `after` may come from a stranger, through a URL. It chooses only the rank: a timestamp would show deleted
// values, and an order would put a member that `fields` omits into the next cursor.
//
// `after` allows another prefix and filter, so it cannot verify that checksum. A *wrapper* precedes the cursor:
// version u8, checksum u32 of the cursor and the sort. A program may have kept a bare cursor of an earlier release. It
// needs the same request, because nothing else shows that the cursor is complete and has the same order.

import { equalRanges, readUint32, readUint53, writeUint32, writeUint53 } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { xxHash32 } from '../../base/hash.ts';
import type { Revision } from '../../base/times.ts';
import { ascendingKey, invert, isCut, keyOfInstant } from '../../encoding/json/filter/order-key.ts';
import { parseStoredPath } from '../../encoding/json/filter/path.ts';
import { MAX_SORT_PATHS, type QueryRequest } from '../../encoding/json/query/request.ts';
import { MAX_USER_KEY_BYTES } from '../../storage/lsm/row-key.ts';
import { MAX_FIELDS_BYTES, type Order, type Rank } from './rank.ts';

export interface QueryCursor {
  /** The read timestamp of all pages, or 0 if each page takes its own. */
  readonly revision: Revision;
  readonly order: Order;
  /** The last rank of the previous page. */
  readonly after: Rank;
  /** That of the request of the previous page. */
  readonly ordersTimes?: true;
}

/** The cursors of range reads have versions 1 and 3. */
const TEXT_VERSION = 2;
/** The rank has times as instants. */
const VERSION = 5;
const WRAPPER_VERSION = 4;
const WRAPPER_BYTES = 5;
const REVISION_AT = 5;
const ORDER_AT = 17;

export function encodeQueryCursor({ revision, order, after }: QueryCursor, request: QueryRequest): string {
  const paths = request.sort.length > 0 || order.length === 0 ? '' : JSON.stringify(order.map(signedPath));
  const fieldsAt = ORDER_AT + Buffer.byteLength(paths) + 4;
  const token = Buffer.allocUnsafe(fieldsAt + after.fields.length + after.key.length);
  token[0] = request.ordersTimes ? VERSION : TEXT_VERSION;
  writeUint53(token, REVISION_AT, revision);
  writeUint32(token, ORDER_AT - 4, token.write(paths, ORDER_AT));
  writeUint32(token, fieldsAt - 4, after.fields.length);
  token.set(after.fields, fieldsAt);
  token.set(after.key, fieldsAt + after.fields.length);
  writeUint32(token, 1, checksumOf(token, request));
  return token.toString('base64url');
}

/** Returns a cursor that `after` accepts in every request with the same sort. */
export function wrapQueryCursor(cursor: string, request: QueryRequest): string {
  const bytes = Buffer.concat([Buffer.alloc(WRAPPER_BYTES, WRAPPER_VERSION), Buffer.from(cursor, 'base64url')]);
  writeUint32(bytes, 1, wrapperChecksumOf(bytes, request));
  return bytes.toString('base64url');
}

/** Throws `invalid_cursor` for a token that was altered or made for another request. */
export function decodeQueryCursor(text: string, request: QueryRequest): QueryCursor {
  const token = verifiedToken(text, request);
  const revision = readUint53(token, REVISION_AT);
  const fieldsAt = ORDER_AT + readUint32(token, ORDER_AT - 4) + 4;
  const keyAt = fieldsAt + readUint32(token, fieldsAt - 4);
  const keyLength = token.length - keyAt;
  if (revision === 0 || !Number.isSafeInteger(revision)) throw notACursor(request);
  if (keyLength < 1 || keyLength > MAX_USER_KEY_BYTES) throw notACursor(request);
  const order =
    request.sort.length > 0 ? request.sort : orderOf(token.toString('utf8', ORDER_AT, fieldsAt - 4), request);
  if (keyAt - fieldsAt > (order.length === 0 ? 0 : MAX_FIELDS_BYTES)) throw notACursor(request);
  const after = { fields: new Uint8Array(token.subarray(fieldsAt, keyAt)), key: new Uint8Array(token.subarray(keyAt)) };
  if (lacksUncutKey(after, request.sort))
    throw invalidCursor(
      request,
      'the previous page was sorted in another order, before the cluster upgrade; start at the first page',
    );
  const position = { order, after, ...(token[0] === VERSION && { ordersTimes: true as const }) };
  if (request.usesAfter) {
    if (order.length === request.sort.length) return { revision: 0, ...position };
    throw invalidCursor(request, 'the previous page was not in key order; request the first page with "after": null');
  }
  if (request.at !== null && request.at !== revision) {
    throw invalidCursor(
      request,
      `"at" is ${request.at}, but the previous page was read at revision ${revision}; omit "at" when you pass a cursor`,
    );
  }
  return { revision, ...position };
}

/** Returns the rank that the last item of the previous page has if times are ordered as instants. */
export function rankAmongInstants({ order, after, ordersTimes }: QueryCursor): Rank {
  if (ordersTimes) return after;
  const keys: Uint8Array[] = [];
  let at = 0;
  for (const { isDescending } of order) {
    const key = ascendingKey(after.fields, at, isDescending);
    if (isCut(key)) break;
    at += key.length;
    keys.push(keyOfInstant(key));
    if (isDescending) invert(keys.at(-1)!, 0, keys.at(-1)!.length);
  }
  return { fields: new Uint8Array(Buffer.concat([...keys, after.fields.subarray(at)])), key: after.key };
}

/** Returns the cursor without its wrapper. */
function verifiedToken(text: string, request: QueryRequest): Buffer {
  const bytes = Buffer.from(text, 'base64url');
  const isWrapped = bytes[0] === WRAPPER_VERSION;
  const token = isWrapped ? bytes.subarray(WRAPPER_BYTES) : bytes;
  if (
    token.length < ORDER_AT ||
    (token[0] !== VERSION && token[0] !== TEXT_VERSION) ||
    bytes.toString('base64url') !== text
  )
    throw notACursor(request);
  const isPosition = isWrapped && request.usesAfter;
  const fitsSort = !isWrapped || readUint32(bytes, 1) === wrapperChecksumOf(bytes, request);
  if (fitsSort && (isPosition || readUint32(token, 1) === checksumOf(token, request))) return token;
  const members = isPosition ? 'sort' : 'prefix, filter and sort';
  throw invalidCursor(
    request,
    `the ${members} must be the same as for the previous page, and the cursor must be complete`,
  );
}

/** Below cluster version 21, a rank has only cut keys. An exact order from there would repeat or skip items. */
function lacksUncutKey({ fields }: Rank, sort: Order): boolean {
  let at = 0;
  for (const { isDescending, isExact } of sort) {
    const key = ascendingKey(fields, at, isDescending);
    // An uncut key begins like its cut key, up to the terminator.
    if (isExact === true && isCut(key)) return !equalRanges(fields, at, fields, at + key.length, key.length - 1);
    at += key.length;
  }
  return false;
}

function signedPath({ path, isDescending }: Order[number]): string {
  return `${isDescending ? '-' : '+'}${path.text}`;
}

function orderOf(json: string, request: QueryRequest): Order {
  if (json === '') return [];
  try {
    const paths: unknown = JSON.parse(json);
    if (Array.isArray(paths) && paths.length <= MAX_SORT_PATHS && paths.every((path) => typeof path === 'string')) {
      return paths.map((path) => ({
        path: parseStoredPath(path.slice(1), '/cursor'),
        isDescending: path.startsWith('-'),
      }));
    }
  } catch (error) {
    if (!(error instanceof SyntaxError || error instanceof CairnError)) throw error;
  }
  throw notACursor(request);
}

/** `limit`, `fields`, `keysOnly`, `index` and `timeout` may change from page to page. */
function checksumOf(token: Buffer, { prefix, filter, sort }: QueryRequest): number {
  const bytes = Buffer.concat([token, Buffer.from(JSON.stringify([prefix, filter, sort.map(signedPath)]))]);
  return xxHash32(bytes, REVISION_AT, bytes.length - REVISION_AT);
}

function wrapperChecksumOf(wrapped: Buffer, { sort }: QueryRequest): number {
  const bytes = Buffer.concat([wrapped, Buffer.from(JSON.stringify(sort.map(signedPath)))]);
  return xxHash32(bytes, WRAPPER_BYTES, bytes.length - WRAPPER_BYTES);
}

function notACursor(request: QueryRequest): CairnError {
  return invalidCursor(request, 'not a valid query cursor; pass the cursor of the previous page unchanged');
}

function invalidCursor({ usesAfter }: QueryRequest, why: string): CairnError {
  return new CairnError('invalid_cursor', `${usesAfter ? 'after' : 'cursor'}: ${why}`);
}
