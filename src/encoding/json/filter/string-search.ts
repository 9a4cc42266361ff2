import { cachedViewOf, spanOf } from './skip.ts';

const QUOTE = 0x22;
const SLASH = 0x2f;
const BACKSLASH = 0x5c;
const LETTER_U = 0x75;
const FIRST_LEAD_BYTE = 0xc0;
const UNICODE_ESCAPE = Uint8Array.of(BACKSLASH, LETTER_U);
const SLASH_ESCAPE = Uint8Array.of(BACKSLASH, SLASH);
/** From this length on, the native search is worth its calls. */
const MIN_NATIVE_BYTES = 1024;
const ONES = 0x01010101;
const HIGH_BITS = 0x80808080 | 0;
const BACKSLASHES = BACKSLASH * ONES;

/**
 * Quickly rules out that JSON text contains given characters in a name or a string. Only the escapes `\u` and `\/` can
 * spell them differently than `JSON.stringify` does. The search ignores the JSON structure, and compares two of their
 * bytes at eight offsets at once. This takes a quarter of the time of a `PathReader` pass.
 */
export class StringSearch {
  /** The number of bytes that are searched for. */
  readonly length: number;
  /** The characters as JSON. A whole string has its quotes. */
  readonly #text: Uint8Array;
  /** The positions of the two bytes that are compared first. */
  readonly #first: number;
  readonly #last: number;
  readonly #hasSlash: boolean;
  #tail: Uint8Array | undefined;
  /** A search gives up after this many further comparisons, so repetitive text cannot make it quadratic. */
  #comparisonsLeft = 0;

  constructor(characters: string, extent: 'whole' | 'part') {
    const json = Buffer.from(JSON.stringify(characters));
    this.#text = new Uint8Array(extent === 'whole' ? json : json.subarray(1, -1));
    this.#first = Math.max(0, this.#text.findIndex(isDistinctive));
    this.#last = Math.max(0, this.#text.findLastIndex(isDistinctive));
    this.length = this.#text.length;
    this.#hasSlash = characters.includes('/');
  }

  /** False if the characters are certainly not in the span. */
  mayBeIn(bytes: Uint8Array, start: number, end: number): boolean {
    const text = this.#text;
    if (text.length === 0) return true;
    if (end - start >= MIN_NATIVE_BYTES) return this.#mayBeInLong(spanOf(bytes, start, end));
    const words = cachedViewOf(bytes);
    const toLast = this.#last - this.#first;
    const firsts = Math.imul(text[this.#first]!, ONES);
    const lasts = Math.imul(text[this.#last]!, ONES);
    const stop = end - toLast - 8;
    let at = start;
    this.#comparisonsLeft = end - start;
    for (; (at = nextCandidate(words, at, stop, firsts, lasts, toLast)) < stop; at += 8)
      if (this.#mayBeginIn(bytes, at, at + 8, end)) return true;
    return this.#mayBeginIn(bytes, at, end, end);
  }

  /** The native search looks for the first byte, so it begins with a distinctive one. */
  #mayBeInLong(span: Buffer): boolean {
    if (span.includes((this.#tail ??= this.#text.subarray(this.#first)))) return true;
    return span.includes(UNICODE_ESCAPE) || (this.#hasSlash && span.includes(SLASH_ESCAPE));
  }

  /** Whether the characters are around one of the offsets in [from, to), or an escape there could hide them. */
  #mayBeginIn(bytes: Uint8Array, from: number, to: number, end: number): boolean {
    const text = this.#text;
    const toFirst = this.#first;
    for (let at = from; at < to; at++) {
      const byte = bytes[at];
      if (byte === BACKSLASH && (bytes[at + 1] === LETTER_U || (this.#hasSlash && bytes[at + 1] === SLASH)))
        return true;
      if (byte !== text[toFirst] || at - toFirst + text.length > end) continue;
      let same = 0;
      while (same < text.length && bytes[at - toFirst + same] === text[same]) same++;
      if (same === text.length || (this.#comparisonsLeft -= same) < 0) return true;
    }
    return false;
  }
}

/** Quotes, spaces and the lead bytes of UTF-8 are too frequent to rule out much. */
function isDistinctive(byte: number): boolean {
  return byte > QUOTE && byte < FIRST_LEAD_BYTE;
}

/** The first group of 8 offsets that has a backslash, or in which the characters may begin. */
function nextCandidate(
  words: DataView,
  start: number,
  stop: number,
  firsts: number,
  lasts: number,
  toLast: number,
): number {
  let at = start | 0;
  for (const end = stop | 0; at < end; at = (at + 8) | 0) {
    const low = words.getInt32(at, true);
    const high = words.getInt32((at + 4) | 0, true);
    const x = (low ^ firsts) | (words.getInt32((at + toLast) | 0, true) ^ lasts);
    const y = (high ^ firsts) | (words.getInt32((at + toLast + 4) | 0, true) ^ lasts);
    if (((zeros(x) | zeros(y) | zeros(low ^ BACKSLASHES) | zeros(high ^ BACKSLASHES)) & HIGH_BITS) !== 0) break;
  }
  return at;
}

/** The result has one of HIGH_BITS set if a byte of the word is 0. */
function zeros(word: number): number {
  return (word - ONES) & ~word;
}
