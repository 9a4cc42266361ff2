// JSON strings in stored bytes, without making JavaScript strings of them. Their characters are
// compared as UTF-8. A lone surrogate, which only an escape can give, has the three bytes that its
// number would have (WTF-8), so the order of the bytes is always that of the code points.

const BACKSLASH = 0x5c;
const LETTER_U = 0x75;

/** What the letter after a backslash stands for. */
const ESCAPED = Uint8Array.from({ length: 128 }, (_, letter) => {
  const control = 'btnvfr'.indexOf(String.fromCharCode(letter));
  return control === -1 ? letter : 8 + control;
});

/** The characters of a string as `unescapeInto` gives them. */
export function bytesOfString(text: string): Uint8Array {
  const json = Buffer.from(JSON.stringify(text));
  const bytes = new Uint8Array(json.length + 3);
  return bytes.slice(0, unescapeInto(json, 1, json.length - 1, bytes, json.length));
}

/**
 * Writes the characters between the quotes to `out` and returns their length. It stops once that
 * is `limit` or more, so `out` needs room for `limit + 3` bytes.
 */
export function unescapeInto(bytes: Uint8Array, start: number, end: number, out: Uint8Array, limit: number): number {
  let length = 0;
  for (let at = start; at < end && length < limit;) {
    if (bytes[at] === BACKSLASH) {
      const point = codePointAt(bytes, at);
      at += widthAt(bytes, at, point);
      length = writeCodePoint(point, out, length);
    } else {
      out[length++] = bytes[at++]!;
    }
  }
  return length;
}

export function hasEscapes(bytes: Uint8Array, start: number, end: number): boolean {
  for (let at = start; at < end; at++) if (bytes[at] === BACKSLASH) return true;
  return false;
}

/** Compares two strings. The spans include the quotes. */
export function compareStrings(
  a: Uint8Array,
  aStart: number,
  aEnd: number,
  b: Uint8Array,
  bStart: number,
  bEnd: number,
): number {
  let i = aStart + 1;
  let j = bStart + 1;
  while (i < aEnd - 1 && j < bEnd - 1) {
    let x = a[i]!;
    let y = b[j]!;
    if (x === BACKSLASH || y === BACKSLASH) {
      // All earlier bytes are equal, so both offsets are at the beginning of a character.
      x = codePointAt(a, i);
      y = codePointAt(b, j);
      i += widthAt(a, i, x);
      j += widthAt(b, j, y);
    } else {
      i++;
      j++;
    }
    if (x !== y) return x - y;
  }
  return aEnd - i - (bEnd - j);
}

/** The character that begins at `at`, verbatim or as an escape. */
export function codePointAt(bytes: Uint8Array, at: number): number {
  const first = bytes[at]!;
  if (first === BACKSLASH) return escapeAt(bytes, at);
  if (first < 0x80) return first;
  const following = first < 0xe0 ? 1 : first < 0xf0 ? 2 : 3;
  let point = first & (0x3f >> following);
  for (let i = 1; i <= following; i++) point = (point << 6) | (bytes[at + i]! & 0x3f);
  return point;
}

function escapeAt(bytes: Uint8Array, at: number): number {
  if (bytes[at + 1] !== LETTER_U) return ESCAPED[bytes[at + 1]!]!;
  const high = hexAt(bytes, at + 2);
  if ((high & 0xfc00) !== 0xd800 || bytes[at + 6] !== BACKSLASH || bytes[at + 7] !== LETTER_U) return high;
  const low = hexAt(bytes, at + 8);
  return (low & 0xfc00) === 0xdc00 ? 0x10000 + ((high & 0x3ff) << 10) + (low & 0x3ff) : high;
}

function hexAt(bytes: Uint8Array, at: number): number {
  let unit = 0;
  for (let i = at; i < at + 4; i++) unit = (unit << 4) | ((bytes[i]! & 0x0f) + 9 * (bytes[i]! >> 6));
  return unit;
}

/** How many bytes of the text stand for the code point at `at`. */
export function widthAt(bytes: Uint8Array, at: number, point: number): number {
  if (bytes[at] !== BACKSLASH) return utf8Width(point);
  if (bytes[at + 1] !== LETTER_U) return 2;
  return point < 0x10000 ? 6 : 12;
}

function utf8Width(point: number): number {
  return point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x10000 ? 3 : 4;
}

function writeCodePoint(point: number, out: Uint8Array, at: number): number {
  const width = utf8Width(point);
  out[at] = width === 1 ? point : (0xf00 >> width) | (point >> (6 * (width - 1)));
  for (let i = 1; i < width; i++) out[at + i] = 0x80 | ((point >> (6 * (width - 1 - i))) & 0x3f);
  return at + width;
}
