// One value of a valid JSON text, given by its span without white space around it.

import { NumberParts } from '../../codec/number-parts.ts';
import { compareStrings, hasEscapes } from './strings.ts';
import { compareOrdered, mayBeTime } from './time.ts';

export type Kind = 'null' | 'boolean' | 'number' | 'string' | 'array' | 'object';

/** The order of `sort` among values of different types. Arrays and objects are containers. */
export const Rank = { null: 0, false: 1, true: 2, number: 3, string: 4, container: 5 } as const;

const QUOTE = 0x22;
const OPEN_BRACE = 0x7b;
const KINDS: readonly Kind[] = ['null', 'boolean', 'boolean', 'number', 'string', 'array'];
/** By the first byte of a value. */
const RANKS = new Uint8Array(256).fill(Rank.number);
for (const [first, rank] of Object.entries({
  n: Rank.null,
  f: Rank.false,
  t: Rank.true,
  '"': Rank.string,
  '[': Rank.container,
  '{': Rank.container,
}))
  RANKS[first.charCodeAt(0)] = rank;

const LEFT = new NumberParts();
const RIGHT = new NumberParts();

export function rankAt(bytes: Uint8Array, start: number): number {
  return RANKS[bytes[start]!]!;
}

export function kindAt(bytes: Uint8Array, start: number): Kind {
  return bytes[start] === OPEN_BRACE ? 'object' : KINDS[rankAt(bytes, start)]!;
}

/** The unchanged text of a value. */
export function textAt(bytes: Uint8Array, start: number, end: number): string {
  if (Buffer.isBuffer(bytes)) return bytes.toString('utf8', start, end);
  return Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start).toString();
}

/** A string without its quotes and escapes. */
export function stringAt(bytes: Uint8Array, start: number, end: number): string {
  if (hasEscapes(bytes, start, end)) return JSON.parse(textAt(bytes, start, end)) as string;
  return textAt(bytes, start + 1, end - 1);
}

/** Compares in the order of `sort`, but looks at all bytes and digits. Containers tie, as do equal instants. */
export function compareValues(
  a: Uint8Array,
  aStart: number,
  aEnd: number,
  b: Uint8Array,
  bStart: number,
  bEnd: number,
): number {
  const areStrings = a[aStart] === QUOTE && b[bStart] === QUOTE;
  if (areStrings && (mayBeTime(a, aStart, aEnd) || mayBeTime(b, bStart, bEnd)))
    return compareOrdered(a, aStart, aEnd, b, bStart, bEnd);
  return compareAsText(a, aStart, aEnd, b, bStart, bEnd);
}

/** Compares times like other strings, so that only containers and equal values tie. */
export function compareAsText(
  a: Uint8Array,
  aStart: number,
  aEnd: number,
  b: Uint8Array,
  bStart: number,
  bEnd: number,
): number {
  const rank = rankAt(a, aStart);
  const byRank = rank - rankAt(b, bStart);
  if (byRank !== 0) return byRank;
  if (rank === Rank.string) return compareStrings(a, aStart, aEnd, b, bStart, bEnd);
  return rank === Rank.number ? LEFT.read(a, aStart, aEnd).compare(RIGHT.read(b, bStart, bEnd)) : 0;
}
