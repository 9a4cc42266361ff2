// Steps over the parts of valid JSON. Each function takes the offset at which a part begins, and
// returns the one after it. Most bytes are in strings, and these are read eight at a time. Long strings and long
// arrays of numbers are left to the native search of `Buffer`, which is ten times as fast but costs a call.
// `| 0` lets the compiler keep an offset in a register as a plain integer, without checks for overflow.

import { spend } from '../work-budget.ts';

const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const NINE = 0x39;
const COLON = 0x3a;
const OPEN_BRACKET = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_BRACKET = 0x5d;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
/** Turns a bracket into the brace of the same side. */
const TO_BRACE = 0x20;

/** After this many plain bytes, the native search takes over. It needs several calls for an array. */
const LONG_STRING_BYTES = 160;
const LONG_ARRAY_BYTES = 512;

const ONES = 0x01010101;
const HIGH_BITS = 0x80808080 | 0;
const QUOTES = QUOTE * ONES;
const BACKSLASHES = BACKSLASH * ONES;
/** This mask also turns `|` into a backslash. Both occur only in strings. */
const BRACES_TO_BRACKETS = ~(TO_BRACE * ONES);

/** It takes any `Uint8Array`, whose own `indexOf` is several times slower. */
// oxlint-disable-next-line unbound-method
const nativeIndexOf: (this: Uint8Array, byte: number, start: number) => number = Buffer.prototype.indexOf;

let viewed: Uint8Array = new Uint8Array(0);
let view: DataView = new DataView(viewed.buffer);

/** A view of the same memory. Values mostly come from the same block as the one before. */
export function cachedViewOf(bytes: Uint8Array): DataView {
  if (bytes !== viewed) {
    viewed = bytes;
    view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }
  return view;
}

/** The offset of the next quote or backslash, or `end`. */
export function quoteOrBackslash(bytes: Uint8Array, words: DataView, start: number, end: number): number {
  let at = start | 0;
  for (const last = (end - 4) | 0; at <= last; at = (at + 4) | 0) {
    const word = words.getInt32(at, true);
    const x = word ^ QUOTES;
    const y = word ^ BACKSLASHES;
    // The lowest bit that is set belongs to the first byte that is 0 in `x` or `y`.
    const found = (((x - ONES) & ~x) | ((y - ONES) & ~y)) & HIGH_BITS;
    if (found !== 0) return at + firstByteOf(found);
  }
  while (at < end && bytes[at] !== QUOTE && bytes[at] !== BACKSLASH) at++;
  return at;
}

export function skipSpace(bytes: Uint8Array, start: number, end: number): number {
  let at = start | 0;
  while (at < end && bytes[at]! <= SPACE) at++;
  return at;
}

/** Skips a comma, if there is one, and the white space around it. */
export function skipComma(bytes: Uint8Array, start: number, end: number): number {
  let at = start | 0;
  while (at < end && (bytes[at] === COMMA || bytes[at]! <= SPACE)) at++;
  return at;
}

/** One of 32 bits, chosen by the length and the first byte of a name. */
export function nameBit(name: Uint8Array): number {
  return 1 << (name.length + (name[0] ?? QUOTE));
}

/**
 * Skips the members of an object up to its closing brace, or to the next name that has an escape or
 * whose `nameBit` is set in `bits`. It begins before a name or the comma in front of it.
 */
export function skipMembers(bytes: Uint8Array, words: DataView, start: number, end: number, bits: number): number {
  for (let at = start | 0; ;) {
    // This loop also passes a number or a literal that is the value of the last member.
    while (at < end && bytes[at] !== QUOTE && bytes[at] !== CLOSE_BRACE) at++;
    if (at >= end || bytes[at] !== QUOTE) return at;
    const stop = quoteOrBackslash(bytes, words, at + 1, end);
    spend(0.25);
    if (bytes[stop] !== QUOTE || (bits & (1 << (stop - at - 1 + bytes[at + 1]!))) !== 0) return at;
    at = stop + 2;
    while (at < end && (bytes[at]! <= SPACE || bytes[at] === COLON)) at++;
    if (bytes[at] === QUOTE) at = skipString(bytes, words, at, end);
    else if ((bytes[at]! | TO_BRACE) === OPEN_BRACE) at = skipContainer(bytes, words, at, end);
  }
}

export function skipValue(bytes: Uint8Array, words: DataView, start: number, end: number): number {
  const first = bytes[start]!;
  if (first === QUOTE) return skipString(bytes, words, start, end);
  if ((first | TO_BRACE) === OPEN_BRACE) return skipContainer(bytes, words, start, end);
  let at = start + 1;
  for (; at < end; at++) {
    const byte = bytes[at]!;
    if (byte === COMMA || (byte | TO_BRACE) === CLOSE_BRACE || byte <= SPACE) break;
  }
  return at;
}

export function skipString(bytes: Uint8Array, words: DataView, start: number, end: number): number {
  for (let at = (start + 1) | 0; ;) {
    const quote = nextQuote(bytes, words, at, end);
    let unescaped = quote;
    while (unescaped > at && bytes[unescaped - 1] === BACKSLASH) unescaped--;
    // An odd number of backslashes escapes the quote.
    if (((quote - unescaped) & 1) === 0 || quote >= end) return (quote + 1) | 0;
    at = (quote + 1) | 0;
    spend(0.5);
  }
}

/** The offset of the next quote, escaped or not, or `end`. */
function nextQuote(bytes: Uint8Array, words: DataView, start: number, end: number): number {
  let at = start | 0;
  for (const last = (Math.min(end, at + LONG_STRING_BYTES) - 8) | 0; at <= last; at = (at + 8) | 0) {
    const x = words.getInt32(at, true) ^ QUOTES;
    const y = words.getInt32((at + 4) | 0, true) ^ QUOTES;
    const low = (x - ONES) & ~x & HIGH_BITS;
    const high = (y - ONES) & ~y & HIGH_BITS;
    if ((low | high) !== 0) return (low !== 0 ? at + firstByteOf(low) : at + 4 + firstByteOf(high)) | 0;
  }
  if (end - at >= 8) {
    // The string ends before `end`, so the search needs no limit.
    const found = nativeIndexOf.call(bytes, QUOTE, at);
    return found === -1 || found > end ? end : found;
  }
  while (at < end && bytes[at] !== QUOTE) at++;
  return at;
}

/** The position in its word of the first byte whose high bit is set. */
function firstByteOf(highBits: number): number {
  return (31 - Math.clz32(highBits & (~highBits + 1))) >> 3;
}

/** The native search takes no end, so it needs a view of its own. */
export function spanOf(bytes: Uint8Array, start: number, end: number): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start);
}

/**
 * Only brackets and backslashes need a closer look. Between them, the parity of the quotes tells whether a string is
 * open, and that is computed for four bytes at a time. The result is above `end` if the container does not end.
 */
export function skipContainer(bytes: Uint8Array, words: DataView, start: number, end: number): number {
  // The end of an array follows from the brackets alone, so the objects in a list do not interrupt the inner loop.
  const mask = bytes[start] === OPEN_BRACKET ? ~0 : BRACES_TO_BRACKETS;
  let depth = 0;
  let quotes = 0;
  for (let at = start | 0, stops = 1; at < end; stops++) {
    const byte = bytes[at++]!;
    if (((quotes ^ (quotes >>> 8) ^ (quotes >>> 16) ^ (quotes >>> 24)) & 0x80) !== 0) {
      // A string with one escape or bracket often has many. An escaped character is passed like an opening quote.
      at = skipString(bytes, words, byte === BACKSLASH ? at : at - 1, end);
      quotes = 0;
    } else {
      depth += (byte | TO_BRACE) === OPEN_BRACE ? 1 : -1;
      if (depth === 0) {
        spend(stops / 2);
        return at;
      }
      if (byte === OPEN_BRACKET && mayBeginNumber(bytes[at]!)) at = skipNumbers(bytes, words, at, end);
    }
    for (const last = (end - 4) | 0; at <= last; at = (at + 4) | 0) {
      const word = words.getInt32(at, true);
      const found = bracketBits(word & mask);
      if (found === 0) {
        quotes ^= quoteBits(word);
        continue;
      }
      const first = found & (~found + 1);
      quotes ^= quoteBits(word) & (first - 1);
      at += (31 - Math.clz32(first)) >> 3;
      break;
    }
    for (; at < end && !isBracketLike(bytes[at]! & mask); at++) if (bytes[at] === QUOTE) quotes ^= 0x80;
  }
  return end + 1;
}

/** White space counts too, because it precedes the numbers of indented text. */
function mayBeginNumber(byte: number): boolean {
  return byte <= NINE && byte !== QUOTE;
}

/** Skips the first elements of an array, but no string and no nested array. It may stop early, also within a number. */
function skipNumbers(bytes: Uint8Array, words: DataView, start: number, end: number): number {
  let at = start | 0;
  for (; at < start + LONG_ARRAY_BYTES; at += 4) {
    if (at + 4 > end) return at;
    const word = words.getInt32(at, true);
    if ((bracketBits(word & BRACES_TO_BRACKETS) | quoteBits(word)) !== 0) return at;
  }
  const rest = spanOf(bytes, at, end);
  const elements = rest.subarray(0, rest.indexOf(CLOSE_BRACKET));
  return elements.includes(OPEN_BRACKET) || elements.includes(QUOTE) ? at : at + elements.length;
}

/** True for square brackets, and for the backslash between them in ASCII. */
function isBracketLike(byte: number): boolean {
  return byte >= OPEN_BRACKET && byte <= CLOSE_BRACKET;
}

/** Has the high bit of each byte for which `isBracketLike` is true. */
function bracketBits(word: number): number {
  const low = word & 0x7f7f_7f7f;
  return (low + 0x2525_2525) & ~(low + 0x2222_2222) & ~word & HIGH_BITS;
}

/** Has the high bit of each byte that is a quote. */
function quoteBits(word: number): number {
  const other = word ^ 0x2222_2222;
  return ~(((other & 0x7f7f_7f7f) + 0x7f7f_7f7f) | other) & 0x8080_8080;
}
