// A cursor tells where the next page of a range begins. It is base64url of: version u8, checksum u32, revision u64, last
// key. The checksum covers the request too. It finds mistakes and is no signature: anybody can make a cursor, so its key
// must be checked against the range of the request.
//
// `after` allows other parameters, so it cannot verify that checksum, and a truncated cursor would name an earlier key.
// A page that is requested with `after` therefore wraps its cursor: version u8, checksum u32 of the cursor alone, cursor.
// Other pages return the bare cursor.

import { readUint32, readUint53, writeUint32, writeUint53 } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { xxHash32 } from '../../base/hash.ts';
import { covers, type KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';

const VERSION = 1;
const HEADER_BYTES = 1 + 4 + 8;
const MAX_KEY_BYTES = 4096;
/** The cursors of queries have versions 2 and 4. */
const WRAPPER_VERSION = 3;
const WRAPPER_BYTES = 1 + 4;

interface CursorPosition {
  /** The read timestamp of the page. */
  readonly revision: Revision;
  /** The last key of the page. */
  readonly lastKey: Uint8Array;
}

/** `parameters` is a text that is equal exactly when the parameters of two requests are. */
export function encodeCursor(position: CursorPosition, parameters: string): string {
  const token = Buffer.allocUnsafe(HEADER_BYTES + position.lastKey.length);
  token[0] = VERSION;
  writeUint53(token, 5, position.revision);
  token.set(position.lastKey, HEADER_BYTES);
  writeUint32(token, 1, check(token, parameters));
  return token.toString('base64url');
}

/** Encodes a cursor whose damage `decodeAfter` detects. */
export function encodeAfter(position: CursorPosition, parameters: string): string {
  const cursor = Buffer.from(encodeCursor(position, parameters), 'base64url');
  const token = Buffer.concat([Buffer.alloc(WRAPPER_BYTES, WRAPPER_VERSION), cursor]);
  writeUint32(token, 1, check(token, ''));
  return token.toString('base64url');
}

/** Throws `invalid_cursor` for a token that was altered, made for other parameters, or has a key outside `range`. */
export function decodeCursor(text: string, parameters: string, range: KeyRange): CursorPosition {
  const token = tokenOf(text, 'cursor');
  if (readUint32(token, 1) !== check(token, parameters)) {
    throw new CairnError(
      'invalid_cursor',
      'cursor: the other parameters must be the same as for the previous page, and the cursor must be complete',
    );
  }
  const lastKey = new Uint8Array(token.subarray(HEADER_BYTES));
  if (covers([range], lastKey)) return { revision: readUint53(token, 5), lastKey };
  throw new CairnError('invalid_cursor', 'cursor: this cursor belongs to other keys; start again at the first page');
}

/** Reads `after`, which uses only the key of a cursor. The key may lie outside of the range: see `clampBound`. */
export function decodeAfter(text: string): Uint8Array {
  return new Uint8Array(tokenOf(text, 'after').subarray(HEADER_BYTES));
}

function tokenOf(text: string, name: string): Buffer {
  const bytes = Buffer.from(text, 'base64url');
  const isWrapped =
    bytes.length > WRAPPER_BYTES && bytes[0] === WRAPPER_VERSION && readUint32(bytes, 1) === check(bytes, '');
  const token = isWrapped ? bytes.subarray(WRAPPER_BYTES) : bytes;
  const isWhole =
    token.length > HEADER_BYTES &&
    token.length <= HEADER_BYTES + MAX_KEY_BYTES &&
    token[0] === VERSION &&
    bytes.toString('base64url') === text;
  if (isWhole) return token;
  throw new CairnError('invalid_cursor', `${name}: not a valid cursor; pass the cursor of the previous page unchanged`);
}

function check(token: Buffer, parameters: string): number {
  const bytes = Buffer.allocUnsafe(token.length + Buffer.byteLength(parameters));
  bytes.set(token);
  bytes.write(parameters, token.length);
  return xxHash32(bytes, 5, bytes.length - 5);
}
