// A read with `fields` returns only some members of each value. Parsing and serializing a value would be slow, and
// would round its numbers. So the paths form a tree, and a projection walks the value's bytes once: it copies the text
// of the selected members, and skips all other members. It checks nothing, because stored JSON is valid.

import { CLOSE_BRACKET, OPEN_BRACE, OPEN_BRACKET, QUOTE } from '../../codec/json-scan.js';
import { copyBytes, equalRanges } from '../../../base/bytes.js';
import { ByteWriter } from '../../codec/items/byte-writer.js';
import type { ItemView, StoredVersion } from '../../codec/versions.js';
import type { Path } from '../filter/path.js';
import { skipComma, skipMembers, skipSpace, skipString, skipValue, cachedViewOf } from '../filter/skip.js';
import { bytesOfString, unescapeInto } from '../filter/strings.js';

const FIRST_OUTPUT_BYTES = 256;
/** `unescapeInto` may write this many bytes beyond its limit. */
const UNESCAPE_SPARE_BYTES = 3;

/** A node of the tree of paths. */
class Field {
  readonly name: Uint8Array;
  readonly children: Field[] = [];
  /** Has bit n if the name of a child has n bytes, modulo 32. */
  childLengths = 0;
  /** True if a path ends here. Longer paths through this member then have no effect. */
  isWhole = false;
  /** The number of the last object in which this member was written. */
  writtenIn = 0;

  constructor(name: Uint8Array) {
    this.name = name;
  }

  child(name: Uint8Array, length: number): Field | null {
    for (const child of this.children) {
      if (child.name.length === length && equalRanges(child.name, 0, name, 0, length)) return child;
    }
    return null;
  }

  addChild(name: Uint8Array): Field {
    const child = new Field(name);
    this.children.push(child);
    this.childLengths |= 1 << name.length;
    return child;
  }
}

/** Reduces JSON values to the members at some paths, like an inclusion projection of MongoDB. */
export class Projection {
  readonly #root = new Field(new Uint8Array(0));
  readonly #output = new ByteWriter(FIRST_OUTPUT_BYTES, FIRST_OUTPUT_BYTES);
  /** Holds an unescaped name. A name that is truncated here is still longer than every name in the tree. */
  readonly #name: Uint8Array;
  #objects = 0;

  /** The paths must have no array positions. */
  constructor(paths: readonly Path[]) {
    let longestName = 0;
    for (const { steps } of paths) {
      let field = this.#root;
      for (const name of steps.map(String).map(bytesOfString)) {
        field = field.child(name, name.length) ?? field.addChild(name);
        longestName = Math.max(longestName, name.length);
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
    if (this.#root.isWhole || isContainer(bytes, at)) this.#writeValue(this.#root, bytes, at, end);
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
  #writeValue(field: Field, bytes: Uint8Array, start: number, end: number): number {
    if (!field.isWhole && bytes[start] === OPEN_BRACE) return this.#writeObject(field, bytes, start, end);
    if (!field.isWhole && bytes[start] === OPEN_BRACKET) return this.#writeArray(field, bytes, start, end);
    const after = skipValue(bytes, cachedViewOf(bytes), start, end);
    this.#output.bytes(bytes, start, after - start);
    return after;
  }

  /** Projects each object and nested array, and omits the scalars. */
  #writeArray(field: Field, bytes: Uint8Array, start: number, end: number): number {
    const output = this.#output;
    output.ascii('[');
    const emptyLength = output.length;
    let at = skipSpace(bytes, start + 1, end);
    while (at < end && bytes[at] !== CLOSE_BRACKET) {
      if (isContainer(bytes, at)) {
        if (output.length > emptyLength) output.ascii(',');
        at = this.#writeValue(field, bytes, at, end);
      } else {
        at = skipValue(bytes, cachedViewOf(bytes), at, end);
      }
      at = skipComma(bytes, at, end);
    }
    output.ascii(']');
    return at + 1;
  }

  #writeObject(field: Field, bytes: Uint8Array, start: number, end: number): number {
    const output = this.#output;
    const words = cachedViewOf(bytes);
    const object = ++this.#objects;
    output.ascii('{');
    const emptyLength = output.length;
    let at = skipMembers(bytes, words, start + 1, end, field.childLengths);
    while (at < end && bytes[at] === QUOTE) {
      const nameEnd = skipString(bytes, words, at, end);
      const valueStart = skipSpace(bytes, skipSpace(bytes, nameEnd, end) + 1, end);
      const child = this.#childNamed(field, bytes, at + 1, nameEnd - 1);
      // If a name is repeated, its last member counts. Omitting a later scalar would revive the earlier member.
      if (child !== null && (child.isWhole || isContainer(bytes, valueStart) || child.writtenIn === object)) {
        child.writtenIn = object;
        if (output.length > emptyLength) output.ascii(',');
        output.bytes(bytes, at, nameEnd - at);
        output.ascii(':');
        at = this.#writeValue(child, bytes, valueStart, end);
      } else {
        at = skipValue(bytes, words, valueStart, end);
      }
      at = skipMembers(bytes, words, at, end, field.childLengths);
    }
    output.ascii('}');
    return at + 1;
  }

  #childNamed(field: Field, bytes: Uint8Array, start: number, end: number): Field | null {
    const name = this.#name;
    return field.child(name, unescapeInto(bytes, start, end, name, name.length - UNESCAPE_SPARE_BYTES));
  }
}

function isContainer(bytes: Uint8Array, at: number): boolean {
  return bytes[at] === OPEN_BRACE || bytes[at] === OPEN_BRACKET;
}
