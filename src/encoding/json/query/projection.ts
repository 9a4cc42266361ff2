// A read with `fields` returns only some members of each value. Parsing and serializing a value would be slow, and
// would round its numbers. So the paths form a tree, and a projection walks the value's bytes once: it copies the text
// of the selected members, and skips all other members. It checks nothing, because stored JSON is valid.
//
// Each path must select the same in the result as in the stored value, so a selected element keeps its position.

import { CLOSE_BRACKET, OPEN_BRACE, OPEN_BRACKET, QUOTE } from '../../codec/json-scan.ts';
import { copyBytes, equalRanges } from '../../../base/bytes.ts';
import { ByteWriter } from '../../codec/items/byte-writer.ts';
import type { ItemView, StoredVersion } from '../../codec/versions.ts';
import { positionOfStep, type Path, type PathStep } from '../filter/path.ts';
import { nameBit, skipComma, skipMembers, skipSpace, skipString, skipValue, cachedViewOf } from '../filter/skip.ts';
import { bytesOfString, unescapeInto } from '../filter/strings.ts';

const FIRST_OUTPUT_BYTES = 256;
/** `unescapeInto` may write this many bytes beyond its limit. */
const UNESCAPE_SPARE_BYTES = 3;
const NO_NAME = new Uint8Array(0);
const NO_FIELDS: readonly Field[] = [];

/** A node of the tree of paths. Several nodes can apply to one value, as `a.b` and `a.0.c` do to the first element of `a`. */
class Field {
  readonly name: Uint8Array;
  /** Saves an allocation for each member to which only this node applies. */
  readonly alone: readonly Field[] = [this];
  readonly children: Field[] = [];
  /** A step of digits is both here and in `children`. */
  readonly elements = new Map<number, Field[]>();
  /** Has the `nameBit` of each child. */
  childBits = 0;
  /** True if the name of a child is no position. */
  hasPlainChild = false;
  /** True if a path ends here. Longer paths through this member then have no effect. */
  isWhole = false;
  /** The number of the last object in which this member was written. */
  writtenIn = 0;
  #withoutElements: Field | null = null;

  constructor(name: Uint8Array) {
    this.name = name;
  }

  /** What applies to each element of an array. A name passes into nested arrays, but a position does not. */
  get inEachElement(): Field {
    if (this.elements.size === 0) return this;
    const { children, childBits, hasPlainChild } = this;
    return (this.#withoutElements ??= Object.assign(new Field(NO_NAME), { children, childBits, hasPlainChild }));
  }

  child(name: Uint8Array, length: number): Field | null {
    for (const child of this.children) {
      if (child.name.length === length && equalRanges(child.name, 0, name, 0, length)) return child;
    }
    return null;
  }

  /** Adds the step if it is new. */
  add(step: PathStep): Field {
    const name = typeof step === 'string' ? bytesOfString(step) : null;
    const position = positionOfStep(step);
    const others = position === null ? [] : (this.elements.get(position) ?? []);
    const known = name === null ? others.find((other) => other.name === NO_NAME) : this.child(name, name.length);
    if (known) return known;
    const field = new Field(name ?? NO_NAME);
    if (position === null) this.hasPlainChild = true;
    else this.elements.set(position, [...others, field]);
    if (name !== null) {
      this.children.push(field);
      this.childBits |= nameBit(name);
    }
    return field;
  }
}

/** Reduces JSON values to the members at some paths, like an inclusion projection of MongoDB. */
export class Projection {
  readonly #root = new Field(NO_NAME);
  readonly #output = new ByteWriter(FIRST_OUTPUT_BYTES, FIRST_OUTPUT_BYTES);
  /** Holds an unescaped name. A name that is truncated here is still longer than every name in the tree. */
  readonly #name: Uint8Array;
  #objects = 0;

  constructor(paths: readonly Path[]) {
    let longestName = 0;
    for (const { steps } of paths) {
      let field = this.#root;
      for (const step of steps) {
        field = field.add(step);
        longestName = Math.max(longestName, field.name.length);
      }
      field.isWhole = true;
    }
    this.#name = new Uint8Array(longestName + 1 + UNESCAPE_SPARE_BYTES);
  }

  /** Returns the writer that holds the projected JSON until the next call. A scalar has no members, and gives `{}`. */
  apply(bytes: Uint8Array, start: number, end: number): ByteWriter {
    const output = this.#output;
    output.length = 0;
    const at = skipSpace(bytes, start, end);
    if (this.#root.isWhole || isContainer(bytes, at)) this.#writeValue(this.#root.alone, bytes, at, end);
    else output.ascii('{}');
    return output;
  }

  /** The result is valid until the next call. A raw value stays whole, and an omitted value stays empty. */
  ofItem(item: ItemView): ItemView {
    const { key, keyStart, keyLength, revision, expiresAtMs, contentType } = item;
    if (contentType !== '' || item.length === 0) return item;
    const json = this.apply(item.bytes, item.start, item.start + item.length);
    const bytes = json.room(0);
    return { key, keyStart, keyLength, revision, expiresAtMs, contentType, bytes, start: 0, length: json.length };
  }

  /** The result owns its bytes. A raw value stays whole. */
  ofVersion(version: StoredVersion | null): StoredVersion | null {
    if (version === null || version.contentType !== '') return version;
    return { ...version, value: copyBytes(this.apply(version.value, 0, version.value.length).view()) };
  }

  /** Drops the last value and its result, which an idle projection must not keep in memory. */
  release(): void {
    this.#output.reset();
  }

  /** Like the methods below, this method returns the offset after the value that begins at `start`. */
  #writeValue(fields: readonly Field[], bytes: Uint8Array, start: number, end: number): number {
    if (isContainer(bytes, start) && !fields.some(isWhole)) {
      if (bytes[start] === OPEN_BRACE) return this.#writeObject(fields, bytes, start, end);
      return this.#writeArray(fields, bytes, start, end);
    }
    const after = skipValue(bytes, cachedViewOf(bytes), start, end);
    this.#output.bytes(bytes, start, after - start);
    return after;
  }

  /** Projects the objects and nested arrays, and the selected elements. Any other element is omitted, or becomes null. */
  #writeArray(fields: readonly Field[], bytes: Uint8Array, start: number, end: number): number {
    const output = this.#output;
    const hasPositions = fields.some(({ elements }) => elements.size > 0);
    const lastSelected = hasPositions ? lastSelectedPosition(fields, bytes, start, end) : -1;
    const inEach = hasPositions ? this.#fieldsOfEachElement(fields, bytes, start, end) : fields;
    output.ascii('[');
    const emptyLength = output.length;
    let at = skipSpace(bytes, start + 1, end);
    for (let position = 0; at < end && bytes[at] !== CLOSE_BRACKET; position++) {
      const own = position <= lastSelected ? union(inEach, this.#fieldsAt(position, fields, bytes, at, end)) : inEach;
      const isKept = isContainer(bytes, at) ? own.length > 0 : own.some(isWhole);
      if ((isKept || position <= lastSelected) && output.length > emptyLength) output.ascii(',');
      if (!isKept && position <= lastSelected) output.ascii('null');
      at = isKept ? this.#writeValue(own, bytes, at, end) : skipValue(bytes, cachedViewOf(bytes), at, end);
      at = skipComma(bytes, at, end);
    }
    output.ascii(']');
    return at + 1;
  }

  /** Digits apply to each element only if an element has such a member. Otherwise `a.0` would leave a `{}` of each object. */
  #fieldsOfEachElement(fields: readonly Field[], bytes: Uint8Array, start: number, end: number): readonly Field[] {
    const named = fields.filter(({ children }) => children.length > 0);
    const hasMember = (element: number): boolean => this.#childrenIn(named, bytes, element, end).length > 0;
    const applies = named.some((field) => field.hasPlainChild) || elementStarts(bytes, start, end).some(hasMember);
    return applies ? named.map((field) => field.inEachElement) : NO_FIELDS;
  }

  /** As in `PathReader`, digits do not select an element that has a member of that name. */
  #fieldsAt(
    position: number,
    fields: readonly Field[],
    bytes: Uint8Array,
    start: number,
    end: number,
  ): readonly Field[] {
    const selected = fields.flatMap(({ elements }) => elements.get(position) ?? []);
    if (selected.length === 0) return NO_FIELDS;
    const members = this.#childrenIn(fields, bytes, start, end);
    return selected.filter((field) => !members.includes(field));
  }

  /** Returns the children of `fields` that are members of the value at `start`. */
  #childrenIn(fields: readonly Field[], bytes: Uint8Array, start: number, end: number): readonly Field[] {
    if (bytes[start] !== OPEN_BRACE) return NO_FIELDS;
    const words = cachedViewOf(bytes);
    const bits = childBitsOf(fields);
    let found = NO_FIELDS;
    let at = skipMembers(bytes, words, start + 1, end, bits);
    while (at < end && bytes[at] === QUOTE) {
      const nameEnd = skipString(bytes, words, at, end);
      found = union(found, this.#childrenNamed(fields, bytes, at + 1, nameEnd - 1));
      at = skipMembers(bytes, words, skipValue(bytes, words, skipColon(bytes, nameEnd, end), end), end, bits);
    }
    return found;
  }

  #writeObject(fields: readonly Field[], bytes: Uint8Array, start: number, end: number): number {
    const output = this.#output;
    const words = cachedViewOf(bytes);
    const bits = childBitsOf(fields);
    const object = ++this.#objects;
    output.ascii('{');
    const emptyLength = output.length;
    let at = skipMembers(bytes, words, start + 1, end, bits);
    while (at < end && bytes[at] === QUOTE) {
      const nameEnd = skipString(bytes, words, at, end);
      const valueStart = skipColon(bytes, nameEnd, end);
      const children = this.#childrenNamed(fields, bytes, at + 1, nameEnd - 1);
      const child = children[0];
      // If a name is repeated, its last member counts. Omitting a later scalar would revive the earlier member.
      if (child && (children.some(isWhole) || isContainer(bytes, valueStart) || child.writtenIn >= object)) {
        child.writtenIn = object;
        if (output.length > emptyLength) output.ascii(',');
        // Most text has no white space, so one copy takes the name, the colon and a whole value.
        const isOnePiece = child.isWhole && valueStart === nameEnd + 1;
        const copyEnd = isOnePiece ? skipValue(bytes, words, valueStart, end) : nameEnd;
        output.bytes(bytes, at, copyEnd - at);
        if (!isOnePiece) output.ascii(':');
        at = isOnePiece ? copyEnd : this.#writeValue(children, bytes, valueStart, end);
      } else {
        at = skipValue(bytes, words, valueStart, end);
      }
      at = skipMembers(bytes, words, at, end, bits);
    }
    output.ascii('}');
    return at + 1;
  }

  #childrenNamed(fields: readonly Field[], bytes: Uint8Array, start: number, end: number): readonly Field[] {
    const name = this.#name;
    const length = unescapeInto(bytes, start, end, name, name.length - UNESCAPE_SPARE_BYTES);
    if (fields.length === 1) return fields[0]!.child(name, length)?.alone ?? NO_FIELDS;
    return [...new Set(fields.flatMap((field) => field.child(name, length) ?? []))];
  }
}

function union(a: readonly Field[], b: readonly Field[]): readonly Field[] {
  return b.length === 0 ? a : [...new Set([...a, ...b])];
}

/** Returns -1 if the array is too short for every position. */
function lastSelectedPosition(fields: readonly Field[], bytes: Uint8Array, start: number, end: number): number {
  const { length } = elementStarts(bytes, start, end);
  const positions = fields.flatMap(({ elements }) => [...elements.keys()]);
  return Math.max(-1, ...positions.filter((position) => position < length));
}

function elementStarts(bytes: Uint8Array, start: number, end: number): number[] {
  const starts: number[] = [];
  let at = skipSpace(bytes, start + 1, end);
  while (at < end && bytes[at] !== CLOSE_BRACKET) {
    starts.push(at);
    at = skipComma(bytes, skipValue(bytes, cachedViewOf(bytes), at, end), end);
  }
  return starts;
}

function childBitsOf(fields: readonly Field[]): number {
  return fields.reduce((bits, field) => bits | field.childBits, 0);
}

function skipColon(bytes: Uint8Array, nameEnd: number, end: number): number {
  return skipSpace(bytes, skipSpace(bytes, nameEnd, end) + 1, end);
}

function isWhole(field: Field): boolean {
  return field.isWhole;
}

function isContainer(bytes: Uint8Array, at: number): boolean {
  return bytes[at] === OPEN_BRACE || bytes[at] === OPEN_BRACKET;
}
