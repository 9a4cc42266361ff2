import { NO_BYTES } from '../../base/bytes.ts';
import { decodeText } from '../../base/decode-text.ts';
import { NumberParts } from './number-parts.ts';
import { CairnError } from '../../base/errors.ts';

/** How deep arrays and objects may be nested. `[]` has depth 1. */
export const MAX_JSON_DEPTH = 128;

const TAB = 0x09;
export const LINE_FEED = 0x0a;
export const CARRIAGE_RETURN = 0x0d;
export const SPACE = 0x20;
export const QUOTE = 0x22;
const PLUS = 0x2b;
const COMMA = 0x2c;
export const MINUS = 0x2d;
export const POINT = 0x2e;
export const ZERO = 0x30;
export const NINE = 0x39;
const COLON = 0x3a;
export const BACKSLASH = 0x5c;
export const OPEN_BRACKET = 0x5b;
export const CLOSE_BRACKET = 0x5d;
const LETTER_E = 0x65;
const LETTER_U = 0x75;
export const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

/** 1: the byte needs a check in a string (quote, backslash, control character, not ASCII). */
const SPECIAL_IN_STRING = new Uint8Array(256);
SPECIAL_IN_STRING.fill(1, 0, 0x20);
SPECIAL_IN_STRING.fill(1, 0x80);
SPECIAL_IN_STRING[QUOTE] = 1;
SPECIAL_IN_STRING[BACKSLASH] = 1;

/** 1: the byte forms an escape together with the backslash before it. */
const SHORT_ESCAPE = new Uint8Array(256);
for (const character of '"\\/bfnrt') SHORT_ESCAPE[character.charCodeAt(0)] = 1;

/** A double has room for any 308 integer digits. Longer numbers and exponents need a check. */
const SAFE_INTEGER_DIGITS = 308;

/** After this many plain bytes, a string is read in steps of WORDS_BYTES. */
const LONG_RUN_BYTES = 32;
const WORDS_BYTES = 16;
/** For less text than this, a DataView costs more than it saves. */
const MIN_VIEW_BYTES = 128;
const HIGH_BITS = 0x8080_8080 | 0;

const NUMBER = new NumberParts();
/** The smallest number that rounds to infinity. */
const OVERFLOW_DIGITS = Buffer.from(String(2n ** 1024n - 2n ** 970n));
const OVERFLOW = new NumberParts().read(OVERFLOW_DIGITS, 0, OVERFLOW_DIGITS.length);

/**
 * Checks JSON text (RFC 8259) in one pass, without recursion and without building values. It also
 * refuses bytes that are not UTF-8, nesting deeper than 128, and numbers that no double can hold
 * (1e400). An escape of a lone surrogate ("\ud800") is valid by the grammar and kept. Each error is
 * an `invalid_json` with the offset in the text, what was expected and what was found.
 *
 * Call `reset`, then either `value()` or `enterObject()` + `nextMember()` + `value()`..., then
 * `finish()`. One instance serves any number of texts, one at a time.
 */
export class JsonScanner {
  /** The span of the last value, without white space around it. */
  valueStart = 0;
  valueEnd = 0;
  /** The span of the last member's name, without its quotes. */
  nameStart = 0;
  nameEnd = 0;
  /** The name holds escapes, so its bytes are not its text. */
  nameIsEscaped = false;

  #bytes: Uint8Array = new Uint8Array(0);
  /** A view of `#bytes`. A short text may have none. */
  #words: DataView | null = null;
  #textStart = 0;
  #end = 0;
  #at = 0;
  #first = true;
  #sawEscape = false;
  /** By depth, the closing bracket of each open array or object. */
  readonly #containers = new Uint8Array(MAX_JSON_DEPTH + 1);

  reset(bytes: Uint8Array, start: number, end: number): void {
    if (bytes !== this.#bytes) this.#words = null;
    if (end - start >= MIN_VIEW_BYTES) this.#words ??= new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#bytes = bytes;
    this.#textStart = start;
    this.#end = end;
    this.#at = start;
  }

  /** Drops the reference to the text, so that its memory can be freed. */
  release(): void {
    this.#bytes = NO_BYTES;
    this.#words = null;
  }

  /** Enters the object at the current position. */
  enterObject(): void {
    this.#enter(OPEN_BRACE, 'an object');
  }

  enterArray(): void {
    this.#enter(OPEN_BRACKET, 'an array');
  }

  /**
   * True: the current position is the value of a member, whose name is in `nameStart`, `nameEnd`.
   * False: the object has ended.
   */
  nextMember(): boolean {
    let at = this.#skipWhiteSpace(this.#at);
    if (!this.#first || this.#byte(at) === CLOSE_BRACE) {
      const byte = this.#byte(at);
      if (byte === CLOSE_BRACE) {
        this.#at = at + 1;
        this.#first = false;
        return false;
      }
      if (byte !== COMMA) this.#refuse(at, "',' or '}' after a member");
      at = this.#skipWhiteSpace(at + 1);
    }
    this.#first = false;
    this.#at = this.#memberName(at);
    return true;
  }

  /** True: the current position is an element. False: the array has ended. */
  nextElement(): boolean {
    const at = this.#skipWhiteSpace(this.#at);
    const byte = this.#byte(at);
    if (byte === CLOSE_BRACKET) {
      this.#at = at + 1;
      this.#first = false;
      return false;
    }
    if (this.#first) {
      this.#first = false;
      return true;
    }
    if (byte !== COMMA) this.#refuse(at, "',' or ']' after an element");
    this.#at = at + 1;
    return true;
  }

  /** The text must end here. */
  finish(): void {
    const at = this.#skipWhiteSpace(this.#at);
    if (at !== this.#end) this.#refuse(at, 'the end of the text');
  }

  /** The last member's name as text. */
  name(): string {
    if (!this.nameIsEscaped) return this.#text(this.nameStart, this.nameEnd);
    return this.stringAt(this.nameStart - 1, this.nameEnd + 1);
  }

  /** The last value as it stands in the text. */
  valueText(): string {
    return this.#text(this.valueStart, this.valueEnd);
  }

  /** The text of a string that has been scanned, given its span with the quotes. */
  stringAt(start: number, end: number): string {
    return JSON.parse(this.#text(start, end)) as string;
  }

  #text(start: number, end: number): string {
    return decodeText(this.#bytes, 'utf8', start, end);
  }

  /**
   * Checks one value of any kind and sets `valueStart` and `valueEnd` to its span. A call costs as much as a short token,
   * so this loop handles the usual tokens itself, and calls other methods only for white space and rare tokens.
   */
  value(): void {
    const bytes = this.#bytes;
    const end = this.#end;
    const words = this.#words;
    const containers = this.#containers;
    let at = this.#skipWhiteSpace(this.#at);
    let depth = 0;
    let isName = false;
    this.valueStart = at;
    for (;;) {
      // Here a value or a member's name begins.
      let byte = at < end ? bytes[at]! : -1;
      while (byte === SPACE || byte === LINE_FEED) byte = ++at < end ? bytes[at]! : -1;
      if (byte < SPACE) byte = this.#byte((at = this.#skipWhiteSpace(at)));
      if (byte === QUOTE) {
        at = endOfPlainRun(bytes, words, at + 1, end);
        at = at < end && bytes[at] === QUOTE ? at + 1 : this.#string(at);
        if (isName) {
          if (at >= end || bytes[at] !== COLON) at = this.#colon(at);
          at++;
          isName = false;
          continue;
        }
      } else if (isName) {
        this.#refuse(at, 'a member name in double quotes');
      } else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) {
        if (++depth > MAX_JSON_DEPTH)
          this.#refuse(at, `at most ${MAX_JSON_DEPTH} nested arrays and objects`, 'one more');
        containers[depth] = byte === OPEN_BRACE ? CLOSE_BRACE : CLOSE_BRACKET;
        at = this.#skipWhiteSpace(at + 1);
        if (this.#byte(at) !== containers[depth]) {
          isName = byte === OPEN_BRACE;
          continue;
        }
      } else if (byte === MINUS || (byte >= ZERO && byte <= NINE)) {
        at = endOfUsualNumber(bytes, at, end) || this.#number(at);
      } else {
        at = this.#literal(at, byte);
      }
      // Here a value has ended.
      for (; ; depth--, at++) {
        if (depth === 0) {
          this.valueEnd = this.#at = at;
          return;
        }
        byte = at < end ? bytes[at]! : -1;
        if (byte <= SPACE) byte = this.#byte((at = this.#skipWhiteSpace(at)));
        isName = containers[depth] === CLOSE_BRACE;
        if (byte === COMMA) break;
        if (byte !== containers[depth])
          this.#refuse(at, isName ? "',' or '}' after a member" : "',' or ']' after an element");
      }
      at++;
    }
  }

  #enter(bracket: number, what: string): void {
    const at = this.#skipWhiteSpace(this.#at);
    if (this.#byte(at) !== bracket) this.#refuse(at, what);
    this.#at = at + 1;
    this.#first = true;
  }

  #byte(at: number): number {
    return at < this.#end ? this.#bytes[at]! : -1;
  }

  #skipWhiteSpace(from: number): number {
    const bytes = this.#bytes;
    const end = this.#end;
    let at = from;
    while (at < end) {
      const byte = bytes[at]!;
      if (byte > SPACE || (byte !== SPACE && byte !== LINE_FEED && byte !== CARRIAGE_RETURN && byte !== TAB)) break;
      at++;
    }
    return at;
  }

  /** Reads a member's name and colon. Sets the span of the name. Returns the offset after it. */
  #memberName(at: number): number {
    if (this.#byte(at) !== QUOTE) this.#refuse(at, 'a member name in double quotes');
    this.#sawEscape = false;
    const after = this.#string(at + 1);
    this.nameStart = at + 1;
    this.nameEnd = after - 1;
    this.nameIsEscaped = this.#sawEscape;
    return this.#colon(after) + 1;
  }

  /** Returns the offset of the colon that follows a member's name. */
  #colon(from: number): number {
    const at = this.#skipWhiteSpace(from);
    if (this.#byte(at) !== COLON) this.#refuse(at, "':' after a member name");
    return at;
  }

  /** Reads the rest of a string. Returns the offset after the closing quote. */
  #string(from: number): number {
    const bytes = this.#bytes;
    const words = this.#words;
    const end = this.#end;
    for (let at = from; ;) {
      at = endOfPlainRun(bytes, words, at, end);
      if (at >= end) this.#refuse(at, "'\"' at the end of a string");
      const byte = bytes[at]!;
      if (byte === QUOTE) return at + 1;
      if (byte === BACKSLASH) {
        this.#sawEscape = true;
        at = at + 1 < end && SHORT_ESCAPE[bytes[at + 1]!] === 1 ? at + 2 : this.#unicodeEscape(at + 1);
      } else if (byte < SPACE) {
        this.#refuse(at, 'an escape for a control character in a string');
      } else if (byte >= 0xc2 && byte <= 0xdf && at + 2 < end && bytes[at + 2]! < 0x80) {
        // Latin scripts have single characters of two bytes among ASCII.
        at = isContinuation(bytes[at + 1]!) ? at + 2 : this.#utf8(at);
      } else if (byte >= 0x80) {
        at = this.#utf8(at);
      } else {
        at = skipPlainWords(words!, at, end);
      }
    }
  }

  /** `at` is the offset after the backslash. */
  #unicodeEscape(at: number): number {
    if (this.#byte(at) !== LETTER_U) this.#refuse(at, 'one of "\\/bfnrtu after a backslash');
    for (let i = 1; i <= 4; i++) {
      if (!isHexDigit(this.#byte(at + i))) this.#refuse(at + i, 'four hexadecimal digits after \\u');
    }
    return at + 5;
  }

  /** Reads a run of characters of 2 to 4 bytes: shortest form, no surrogates (RFC 3629). */
  #utf8(from: number): number {
    const bytes = this.#bytes;
    const end = this.#end;
    let at = from;
    for (let lead = bytes[at]!; lead >= 0x80; lead = at < end ? bytes[at]! : 0) {
      const length = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
      const least = lead === 0xe0 ? 0xa0 : lead === 0xf0 ? 0x90 : 0x80;
      const most = lead === 0xed ? 0x9f : lead === 0xf4 ? 0x8f : 0xbf;
      const isWhole = lead >= 0xc2 && lead <= 0xf4 && at + length <= end;
      if (!isWhole || bytes[at + 1]! < least || bytes[at + 1]! > most) this.#refuse(at, 'valid UTF-8');
      if (length > 2 && !(isContinuation(bytes[at + 2]!) && isContinuation(bytes[at + length - 1]!)))
        this.#refuse(at, 'valid UTF-8');
      at += length;
    }
    return at;
  }

  #number(from: number): number {
    let at = from;
    if (this.#byte(at) === MINUS) at++;
    const integerStart = at;
    if (this.#byte(at) === ZERO) at++;
    else at = this.#digits(at, 'a digit');
    let closeLook = at - integerStart > SAFE_INTEGER_DIGITS;
    if (this.#byte(at) === POINT) at = this.#digits(at + 1, "a digit after '.'");
    const byte = this.#byte(at);
    if ((byte | 0x20) === LETTER_E) {
      closeLook = true;
      const sign = this.#byte(at + 1);
      at = this.#digits(sign === PLUS || sign === MINUS ? at + 2 : at + 1, 'a digit in the exponent');
    }
    // `Number` would need a string, and a request may have millions of numbers.
    if (closeLook && NUMBER.read(this.#bytes, integerStart, at).compare(OVERFLOW) >= 0) {
      const text = this.#text(from, at);
      const found = text.length > 40 ? `${text.slice(0, 40)}... (${text.length} characters)` : text;
      this.#refuse(from, 'a number within the range of a 64-bit double', found);
    }
    return at;
  }

  /** Reads one or more digits. */
  #digits(from: number, expected: string): number {
    const bytes = this.#bytes;
    const end = this.#end;
    let at = from;
    while (at < end) {
      const byte = bytes[at]!;
      if (byte < ZERO || byte > NINE) break;
      at++;
    }
    if (at === from) this.#refuse(at, expected);
    return at;
  }

  #literal(at: number, byte: number): number {
    const word = byte === 0x74 ? 'true' : byte === 0x66 ? 'false' : byte === 0x6e ? 'null' : '';
    if (word === '') return this.#refuse(at, 'a value');
    for (let i = 1; i < word.length; i++) {
      if (this.#byte(at + i) !== word.charCodeAt(i)) this.#refuse(at + i, `the literal ${word}`);
    }
    return at + word.length;
  }

  #refuse(at: number, expected: string, found?: string): never {
    const offset = at - this.#textStart;
    const what = found ?? describeByte(this.#byte(at));
    throw new CairnError('invalid_json', `offset ${offset}: expected ${expected}, found ${what}`, {
      extra: { offset },
    });
  }
}

const SHARED_SCANNER = new JsonScanner();

/** Throws `invalid_json` unless the range is one JSON value, perhaps with white space around it. */
export function validateJson(bytes: Uint8Array, start: number, end: number): void {
  SHARED_SCANNER.reset(bytes, start, end);
  SHARED_SCANNER.value();
  SHARED_SCANNER.finish();
  SHARED_SCANNER.release();
}

/** The error that `validateJson` would throw, or null. */
export function jsonProblem(bytes: Uint8Array, start: number, length: number): CairnError | null {
  try {
    validateJson(bytes, start, start + length);
    return null;
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
}

/** Returns the offset of the next byte that is special in a string, or `end`. With `words`, a long run ends early. */
function endOfPlainRun(bytes: Uint8Array, words: DataView | null, from: number, end: number): number {
  let at = from;
  if (words !== null) {
    for (; at + 4 <= end; at += 4) {
      const special = specialBits(words.getInt32(at, true)) & HIGH_BITS;
      // A subtraction borrows only from later bytes, so the lowest bit is that of a special byte.
      if (special !== 0) return at + ((31 - Math.clz32(special & -special)) >>> 3);
      if (at - from >= LONG_RUN_BYTES) return at;
    }
  }
  while (at < end && SPECIAL_IN_STRING[bytes[at]!] === 0) at++;
  return at;
}

/** The offset after a number such as `12` or `12.5`. 0 for all other numbers, and for mistakes. */
function endOfUsualNumber(bytes: Uint8Array, from: number, end: number): number {
  let hasPoint = false;
  for (let at = from; at < end && at - from < SAFE_INTEGER_DIGITS; at++) {
    const byte = bytes[at]!;
    if (byte >= ZERO && byte <= NINE) continue;
    if (at === from || bytes[at - 1] === POINT || (!hasPoint && bytes[from] === ZERO && at > from + 1)) return 0;
    if (byte !== POINT || hasPoint) return (byte | 0x20) === LETTER_E ? 0 : at;
    hasPoint = true;
  }
  return 0;
}

/** Skips the bytes of a long string that need no validation. May stop early. */
function skipPlainWords(words: DataView, from: number, end: number): number {
  let at = from;
  for (; at + WORDS_BYTES <= end; at += WORDS_BYTES) {
    const front = specialBits(words.getInt32(at, true)) | specialBits(words.getInt32(at + 4, true));
    const back = specialBits(words.getInt32(at + 8, true)) | specialBits(words.getInt32(at + 12, true));
    if (((front | back) & HIGH_BITS) !== 0) break;
  }
  return at;
}

/**
 * The result has one of HIGH_BITS set if one of the four bytes is special in a string. A subtraction sets the bit of a
 * byte that is too small. Flipping bit 1 moves the quote next to the control characters, and the second flip turns a
 * backslash into 0.
 */
function specialBits(word: number): number {
  return word | ((word ^ 0x0202_0202) - 0x2121_2121) | ((word ^ 0x5c5c_5c5c) - 0x0101_0101);
}

function isContinuation(byte: number): boolean {
  return byte >= 0x80 && byte <= 0xbf;
}

function isHexDigit(byte: number): boolean {
  return (byte >= ZERO && byte <= NINE) || (byte >= 0x41 && byte <= 0x46) || (byte >= 0x61 && byte <= 0x66);
}

function describeByte(byte: number): string {
  if (byte === -1) return 'the end of the text';
  const hex = `0x${byte.toString(16).padStart(2, '0')}`;
  return byte > SPACE && byte < 0x7f ? `'${String.fromCharCode(byte)}' (${hex})` : `byte ${hex}`;
}
