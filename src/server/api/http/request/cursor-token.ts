import { readUint32, readUint53, writeUint32, writeUint53 } from '../../../../base/bytes.js';
import { CairnError } from '../../../../base/errors.js';
import { xxHash32 } from '../../../../base/hash.js';
import type { Revision } from '../../../../base/times.js';
import { MAX_USER_KEY_BYTES } from '../../../../storage/lsm/row-key.js';

/** Where the next page of a range begins. */
export interface CursorPosition {
  /** The read timestamp of all pages. */
  readonly revision: Revision;
  /** The last key of the page before. */
  readonly lastKey: Uint8Array;
}

/** A cursor is base64url of: version u8, checksum u32, revision u64, last key. */
const VERSION = 1;
const HEADER_BYTES = 1 + 4 + 8;

/** `parameters` is a text that is equal exactly when the parameters of two requests are. */
export function encodeCursor(position: CursorPosition, parameters: string): string {
  const token = Buffer.allocUnsafe(HEADER_BYTES + position.lastKey.length);
  token[0] = VERSION;
  writeUint53(token, 5, position.revision);
  token.set(position.lastKey, HEADER_BYTES);
  writeUint32(token, 1, check(token, parameters));
  return token.toString('base64url');
}

/** Throws `invalid_cursor` for a token that was altered or made for other parameters. */
export function decodeCursor(text: string, parameters: string): CursorPosition {
  const token = Buffer.from(text, 'base64url');
  const isWhole =
    token.length > HEADER_BYTES &&
    token.length <= HEADER_BYTES + MAX_USER_KEY_BYTES &&
    token[0] === VERSION &&
    token.toString('base64url') === text;
  if (!isWhole) throw new CairnError('invalid_cursor', 'cursor: expected one of an earlier page, found other text');
  if (readUint32(token, 1) !== check(token, parameters)) {
    throw new CairnError('invalid_cursor', 'cursor: expected the parameters of the page before, found others');
  }
  const revision = readUint53(token, 5);
  return { revision, lastKey: new Uint8Array(token.subarray(HEADER_BYTES)) };
}

function check(token: Buffer, parameters: string): number {
  const bytes = Buffer.allocUnsafe(token.length + Buffer.byteLength(parameters));
  bytes.set(token);
  bytes.write(parameters, token.length);
  return xxHash32(bytes, 5, bytes.length - 5);
}
