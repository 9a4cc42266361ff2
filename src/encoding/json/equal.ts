import { equalRanges } from '../../base/bytes.ts';
import { xxHash32 } from '../../base/hash.ts';
import { NINE, ZERO } from '../codec/json-scan.ts';
import { canonicalNumber, sameNumber } from './decimal.ts';
import type { TextValue } from './draft.ts';
import { unescapeInto } from './filter/strings.ts';
import type { JsonText } from './json-text.ts';
import { MemberFinder } from './member-finder.ts';
import { spend } from './work-budget.ts';

const FNV_PRIME = 0x01000193;

/**
 * Whether two values are equal by RFC 6902 section 4.6: numbers by value, strings by characters
 * (not by escapes), objects in any order of members. An object that has a name twice equals only
 * one with the same members in the same order.
 */
export function equalValues(a: TextValue, b: TextValue): boolean {
  return sameText(a.text, a.value, b.text, b.value) || equal(a.text, a.value, b.text, b.value);
}

function equal(a: JsonText, i: number, b: JsonText, j: number): boolean {
  spend(1);
  if (a.isArray(i)) return b.isArray(j) && equalArrays(a, i, b, j);
  if (a.isObject(i)) return b.isObject(j) && equalObjects(a, i, b, j);
  if (sameText(a, i, b, j)) return true;
  if (a.isString(i)) return b.isString(j) && (a.hasEscapes(i) || b.hasEscapes(j)) && a.string(i) === b.string(j);
  return a.isNumber(i) && b.isNumber(j) && sameNumber(a.source(i), b.source(j));
}

function sameText(a: JsonText, i: number, b: JsonText, j: number): boolean {
  const [aStart, bStart] = [a.start(i), b.start(j)];
  const length = a.end(i) - aStart;
  return length === b.end(j) - bStart && equalRanges(a.bytes, aStart, b.bytes, bStart, length);
}

function equalArrays(a: JsonText, i: number, b: JsonText, j: number): boolean {
  const [aEnd, bEnd] = [a.next(i), b.next(j)];
  let [x, y] = [i + 1, j + 1];
  for (; x < aEnd && y < bEnd; x = a.next(x), y = b.next(y)) if (!equal(a, x, b, y)) return false;
  return x === aEnd && y === bEnd;
}

function equalObjects(a: JsonText, i: number, b: JsonText, j: number): boolean {
  // Most objects have the same order, at least at the beginning.
  const [aEnd, bEnd] = [a.next(i), b.next(j)];
  let [x, y] = [i + 1, j + 1];
  let head = 0;
  for (; x < aEnd && y < bEnd && equal(a, x, b, y); x = a.next(x + 1), y = b.next(y + 1)) {
    if (!equal(a, x + 1, b, y + 1)) return false;
    head++;
  }
  if (x === aEnd || y === bEnd) return x === aEnd && y === bEnd;

  const [names, others] = [a.children(i), b.children(j)];
  if (names.length !== others.length) return false;
  const finder = new MemberFinder(a, names);
  const found = new Uint8Array(names.length);
  for (const other of others.subarray(head)) {
    const position = finder.findNameOf(b, other);
    // `position` is negative when the name is absent or repeated.
    if (position < head || found[position] === 1) return false;
    found[position] = 1;
    if (!equal(a, names[position]! + 1, b, other + 1)) return false;
  }
  return true;
}

/**
 * A text that two values share exactly when they are equal: numbers by value, strings by
 * characters, objects in any order of members.
 */
export function canonicalText(text: JsonText, value: number): string {
  spend(4 + (text.end(value) - text.start(value)) / 32);
  if (text.isArray(value)) {
    const items: string[] = [];
    for (let item = value + 1; item < text.next(value); item = text.next(item)) items.push(canonicalText(text, item));
    return `[${items.join()}]`;
  }
  if (text.isObject(value)) {
    const members: string[] = [];
    for (let name = value + 1; name < text.next(value); name = text.next(name + 1)) {
      members.push(`${canonicalText(text, name)}:${canonicalText(text, name + 1)}`);
    }
    spend(members.length * Math.log2(1 + members.length));
    return `{${members.sort((a, b) => (a < b ? -1 : 1)).join()}}`;
  }
  if (text.isNumber(value)) return canonicalNumber(text.source(value));
  return text.isString(value) && text.hasEscapes(value) ? JSON.stringify(text.string(value)) : text.source(value);
}

/**
 * A number that equal values share, and that costs far less than their canonical text. It adds up the hashes of all
 * names and scalars in the value, so the order of members does not matter. Different values may share it too.
 */
export function fingerprintOf(text: JsonText, value: number): number {
  spend((text.next(value) - value) / 2 + (text.end(value) - text.start(value)) / 16);
  let sum = 0;
  for (let inner = value, end = text.next(value); inner < end; inner++) {
    if (text.isString(inner)) sum = (sum + hashOfString(text, inner)) | 0;
    else if (text.isNumber(inner)) sum = (sum + hashOfNumber(text, inner)) | 0;
  }
  return sum;
}

function hashOfString(text: JsonText, string: number): number {
  const [start, end] = [text.start(string) + 1, text.end(string) - 1];
  if (!text.hasEscapes(string)) return xxHash32(text.bytes, start, end - start);
  spend(3);
  const characters = Buffer.allocUnsafe(end - start + 3);
  return xxHash32(characters, 0, unescapeInto(text.bytes, start, end, characters, end - start));
}

/** All spellings of a number have the same digits from 1 to 9 before their exponents. */
function hashOfNumber(text: JsonText, number: number): number {
  const { bytes } = text;
  let hash = 0;
  for (let at = text.start(number), end = text.end(number); at < end && bytes[at]! <= NINE; at++) {
    if (bytes[at]! > ZERO) hash = Math.imul(hash ^ bytes[at]!, FNV_PRIME);
  }
  return hash;
}
