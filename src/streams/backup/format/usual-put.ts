import { equalRanges } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { JsonScanner } from '../../../encoding/codec/json-scan.ts';

const BEFORE_KEY = new TextEncoder().encode('{"key":"');
const BEFORE_VALUE = new TextEncoder().encode('","value":');
const BEFORE_REVISION = new TextEncoder().encode(',"revision":');
const [SPACE, QUOTE, ZERO, NINE, BACKSLASH, CLOSING_BRACE] = [0x20, 0x22, 0x30, 0x39, 0x5c, 0x7d];

/**
 * The fast path for lines like {"key":"a","value":1,"revision":7} with a plain ASCII key, which make up nearly all of a
 * backup or an export. It allocates nothing. The revision is optional.
 */
export class UsualPutReader {
  keyStart = 0;
  keyLength = 0;
  valueStart = 0;
  valueLength = 0;
  /** 0 if the line has none. */
  revision = 0;
  readonly #scanner = new JsonScanner();

  /** Returns false if the line has another form or is invalid. */
  read(bytes: Uint8Array, start: number, end: number): boolean {
    const brace = end - 1;
    if (bytes[brace] !== CLOSING_BRACE || !has(bytes, start, brace, BEFORE_KEY)) return false;
    const keyStart = start + BEFORE_KEY.length;
    let keyEnd = keyStart;
    while (keyEnd < brace && isPlain(bytes[keyEnd]!)) keyEnd++;
    if (keyEnd === keyStart || !has(bytes, keyEnd, brace, BEFORE_VALUE)) return false;
    if (!this.#scanValue(bytes, keyEnd + BEFORE_VALUE.length, brace)) return false;
    const { valueStart, valueEnd } = this.#scanner;
    this.keyStart = keyStart;
    this.keyLength = keyEnd - keyStart;
    this.valueStart = valueStart;
    this.valueLength = valueEnd - valueStart;
    this.revision = valueEnd === brace ? 0 : revisionIn(bytes, valueEnd, brace);
    return Number.isSafeInteger(this.revision);
  }

  #scanValue(bytes: Uint8Array, start: number, end: number): boolean {
    try {
      this.#scanner.reset(bytes, start, end);
      this.#scanner.value();
      return true;
    } catch (error) {
      if (error instanceof CairnError) return false;
      throw error;
    }
  }
}

/** Parses a member such as `,"revision":7`. Returns NaN for any other bytes. */
function revisionIn(bytes: Uint8Array, start: number, end: number): number {
  const digits = start + BEFORE_REVISION.length;
  if (!has(bytes, start, end - 1, BEFORE_REVISION) || bytes[digits] === ZERO) return Number.NaN;
  let revision = 0;
  for (let at = digits; at < end; at++) {
    if (bytes[at]! < ZERO || bytes[at]! > NINE) return Number.NaN;
    revision = 10 * revision + (bytes[at]! - ZERO);
  }
  return revision;
}

function has(bytes: Uint8Array, at: number, end: number, text: Uint8Array): boolean {
  return at + text.length <= end && equalRanges(bytes, at, text, 0, text.length);
}

function isPlain(byte: number): boolean {
  return byte >= SPACE && byte < 0x7f && byte !== QUOTE && byte !== BACKSLASH;
}
