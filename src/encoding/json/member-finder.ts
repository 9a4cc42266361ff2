import { equalRanges } from '../../base/bytes.ts';
import type { JsonText } from './json-text.ts';
import { encodeShortAscii, SHORT_ASCII } from './short-ascii.ts';
import { spend } from './work-budget.ts';

/** Results of a search when no member, or more than one, has the name. */
export const ABSENT_MEMBER = -1;
export const REPEATED = -2;

/** Names of smaller objects are compared one by one, which costs less than a table. */
const MIN_TABLE_NAMES = 9;
/** Only deliberate hash collisions produce chains of this length. */
const MAX_CHAIN = 64;
const NO_TABLE = new Uint32Array(0);

/**
 * Finds members of one object by their names. It hashes the bytes of the names in the text: for
 * 115,000 members that takes a tenth of the time of a map of strings. It falls back to such a map
 * for names with escapes, and for names that were chosen to have the same hash.
 */
export class MemberFinder {
  readonly #text: JsonText;
  readonly #names: Uint32Array;
  /** Where in `names` each chain begins, plus 1; 0: empty. */
  readonly #heads: Uint32Array = NO_TABLE;
  /** Links each name to the next one of its chain, plus 1. */
  readonly #links: Uint32Array = NO_TABLE;
  /** Without a table: the number of names that were taken. */
  #count = 0;
  /** The first positions of repeated names; null for none. */
  #repeated: Set<number> | null = null;
  readonly #map: Map<string, number> | null;
  /** The number of names that the last search has compared without a match. */
  #steps = 0;

  /** `names` are the object's children. */
  constructor(text: JsonText, names: Uint32Array) {
    this.#text = text;
    this.#names = names;
    spend(2);
    if (names.length >= MIN_TABLE_NAMES) {
      this.#heads = new Uint32Array(2 ** Math.ceil(Math.log2(names.length + 1)));
      this.#links = new Uint32Array(names.length);
    }
    this.#map = this.#take() ? null : this.#mapOfNames();
  }

  /** A member's position among the object's children, `ABSENT_MEMBER` or `REPEATED`. */
  find(name: string): number {
    spend(1);
    if (this.#map !== null) return this.#result(this.#map.get(name) ?? ABSENT_MEMBER);
    const length = encodeShortAscii(name);
    if (length !== -1) return this.#result(this.#search(SHORT_ASCII, 0, length));
    spend(4);
    // The text is valid UTF-8, which can't hold half of a surrogate pair.
    if (!name.isWellFormed()) return ABSENT_MEMBER;
    const bytes = Buffer.from(name);
    return this.#result(this.#search(bytes, 0, bytes.length));
  }

  /** Works like `find`, for a name in some text. */
  findNameOf(text: JsonText, name: number): number {
    if (this.#map !== null || text.hasEscapes(name)) return this.find(text.string(name));
    return this.#result(this.#search(text.bytes, text.start(name) + 1, text.end(name) - 1));
  }

  /** The position of some repeated name, or `ABSENT_MEMBER`. */
  get anyRepeated(): number {
    for (const position of this.#repeated ?? []) return position;
    return ABSENT_MEMBER;
  }

  #result(position: number): number {
    return this.#repeated?.has(position) === true ? REPEATED : position;
  }

  /** Indexes all names. Returns false if the fallback to a map is needed. */
  #take(): boolean {
    const text = this.#text;
    for (let position = 0; position < this.#names.length; position++) {
      const name = this.#names[position]!;
      if (text.hasEscapes(name)) return false;
      const [start, end] = [text.start(name) + 1, text.end(name) - 1];
      const same = this.#search(text.bytes, start, end);
      this.#count++;
      if (same !== ABSENT_MEMBER) {
        (this.#repeated ??= new Set()).add(same);
        continue;
      }
      if (this.#heads.length === 0) continue;
      if (this.#steps >= MAX_CHAIN) return false;
      const slot = this.#slotOf(text.bytes, start, end);
      this.#links[position] = this.#heads[slot]!;
      this.#heads[slot] = position + 1;
    }
    return true;
  }

  #search(bytes: Uint8Array, start: number, end: number): number {
    if (this.#heads.length === 0) {
      for (let position = 0; position < this.#count; position++)
        if (this.#isNamed(position, bytes, start, end)) return position;
      return ABSENT_MEMBER;
    }
    this.#steps = 0;
    for (let link = this.#heads[this.#slotOf(bytes, start, end)]!; link !== 0; link = this.#links[link - 1]!) {
      if (this.#isNamed(link - 1, bytes, start, end)) return link - 1;
      this.#steps++;
    }
    return ABSENT_MEMBER;
  }

  #isNamed(position: number, bytes: Uint8Array, start: number, end: number): boolean {
    const text = this.#text;
    const name = this.#names[position]!;
    const from = text.start(name) + 1;
    const length = text.end(name) - 1 - from;
    spend(length === end - start ? 0.25 + length / 32 : 0.25);
    return length === end - start && equalRanges(text.bytes, from, bytes, start, length);
  }

  /** FNV-1a. */
  #slotOf(bytes: Uint8Array, start: number, end: number): number {
    spend(0.5 + (end - start) / 16);
    let hash = 0x811c9dc5;
    for (let i = start; i < end; i++) hash = Math.imul(hash ^ bytes[i]!, 0x01000193);
    return (hash ^ (hash >>> 15)) & (this.#heads.length - 1);
  }

  #mapOfNames(): Map<string, number> {
    spend(12 * this.#names.length);
    const repeated = new Set<number>();
    const map = new Map<string, number>();
    for (let position = 0; position < this.#names.length; position++) {
      const name = this.#text.string(this.#names[position]!);
      const same = map.get(name);
      if (same === undefined) map.set(name, position);
      else repeated.add(same);
    }
    this.#repeated = repeated;
    return map;
  }
}
