import { equalRanges } from '../../../base/bytes.ts';

const BACKSLASH = 0x5c;
const ONES = 0x01010101;
const HIGH_BITS = 0x80808080 | 0;
const BACKSLASHES = BACKSLASH * ONES;

/**
 * Quickly rules out that JSON text contains a given string, as a name or a value. Text without backslashes can spell
 * the string in only one way. The search ignores the JSON structure, and compares the first and last character at eight
 * offsets at once. This takes a third of the time of a `PathReader` pass.
 */
export class StringSearch {
  /** The string with its quotes. */
  readonly #text: Uint8Array;
  readonly #firsts: number;
  readonly #lasts: number;

  constructor(string: string) {
    this.#text = Buffer.from(JSON.stringify(string));
    this.#firsts = Math.imul(this.#text[1]!, ONES);
    this.#lasts = Math.imul(this.#text.at(-2)!, ONES);
  }

  /** False if the string is certainly not in the span. */
  mayBeIn(bytes: Uint8Array, words: DataView, start: number, end: number): boolean {
    const toLast = this.#text.length - 2;
    const stop = end - toLast - 8;
    let at = start;
    for (; (at = nextCandidate(words, at, stop, this.#firsts, this.#lasts, toLast)) < stop; at += 8)
      if (this.#mayBeginIn(bytes, at, at + 8, end)) return true;
    return this.#mayBeginIn(bytes, at, end - 1, end);
  }

  #mayBeginIn(bytes: Uint8Array, from: number, to: number, end: number): boolean {
    const text = this.#text;
    for (let at = from; at < to; at++) {
      if (bytes[at + 1] === BACKSLASH) return true;
      if (bytes[at] === text[0] && at + text.length <= end && equalRanges(text, 0, bytes, at, text.length)) return true;
    }
    return false;
  }
}

/** The first group of 8 offsets in which the string may begin, or that a backslash follows. */
function nextCandidate(
  words: DataView,
  start: number,
  stop: number,
  firsts: number,
  lasts: number,
  toLast: number,
): number {
  let at = start;
  for (; at < stop; at = (at + 8) | 0) {
    const low = words.getInt32((at + 1) | 0, true);
    const high = words.getInt32((at + 5) | 0, true);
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
