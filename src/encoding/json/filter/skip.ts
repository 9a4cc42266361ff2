// Steps over the parts of valid JSON. Each function takes the offset at which a part begins, and
// returns the one after it. Most bytes are in strings, and these are read four at a time.

const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
/** Turns a bracket into the brace of the same side. */
const TO_BRACE = 0x20;

const ONES = 0x01010101;
const HIGH_BITS = 0x80808080 | 0;
const QUOTES = QUOTE * ONES;
const BACKSLASHES = BACKSLASH * ONES;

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
  let at = start;
  for (; at + 4 <= end; at += 4) {
    const word = words.getInt32(at, true);
    const x = word ^ QUOTES;
    const y = word ^ BACKSLASHES;
    // The lowest bit that is set belongs to the first byte that is 0 in `x` or `y`.
    const found = (((x - ONES) & ~x) | ((y - ONES) & ~y)) & HIGH_BITS;
    if (found !== 0) return at + ((31 - Math.clz32(found & (~found + 1))) >> 3);
  }
  while (at < end && bytes[at] !== QUOTE && bytes[at] !== BACKSLASH) at++;
  return at;
}

export function skipSpace(bytes: Uint8Array, start: number, end: number): number {
  let at = start;
  while (at < end && bytes[at]! <= SPACE) at++;
  return at;
}

/** Skips a comma, if there is one, and the white space around it. */
export function skipComma(bytes: Uint8Array, start: number, end: number): number {
  let at = start;
  while (at < end && (bytes[at] === COMMA || bytes[at]! <= SPACE)) at++;
  return at;
}

/**
 * Skips the members of an object up to its closing brace, or to the next name that has an escape or
 * a length whose bit is set in `lengths`. It begins before a name or the comma in front of it.
 */
export function skipMembers(bytes: Uint8Array, words: DataView, start: number, end: number, lengths: number): number {
  let depth = 0;
  let isName = true;
  let at = start;
  while (at < end) {
    const byte = bytes[at]!;
    if (byte === QUOTE) {
      const stop = quoteOrBackslash(bytes, words, at + 1, end);
      const isPlain = bytes[stop] === QUOTE;
      if (isName && (!isPlain || (lengths & (1 << (stop - at - 1))) !== 0)) break;
      isName = false;
      // The character after a backslash is passed like an opening quote.
      at = isPlain ? stop + 1 : skipString(bytes, words, stop + 1, end);
      continue;
    }
    if (byte === COMMA) isName = depth === 0;
    else if ((byte | TO_BRACE) === OPEN_BRACE) depth++;
    else if ((byte | TO_BRACE) === CLOSE_BRACE && depth-- === 0) break;
    at++;
  }
  return at;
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
  for (let at = start + 1; ; at += 2) {
    at = quoteOrBackslash(bytes, words, at, end);
    if (at >= end || bytes[at] === QUOTE) return at + 1;
  }
}

function skipContainer(bytes: Uint8Array, words: DataView, start: number, end: number): number {
  let depth = 1;
  let at = start + 1;
  while (at < end) {
    const byte = bytes[at]!;
    if (byte === QUOTE) {
      at = skipString(bytes, words, at, end);
      continue;
    }
    at++;
    if ((byte | TO_BRACE) === OPEN_BRACE) depth++;
    else if ((byte | TO_BRACE) === CLOSE_BRACE && --depth === 0) break;
  }
  return at;
}
