// A scan looks at millions of values, and needs only a few members of each. Parsing them would cost
// several times as much as reading them from the engine. So the paths of a request form a tree, and
// the reader walks a value's bytes once: it follows the members that the tree has, skips all others,
// and notes offsets. It allocates nothing, and checks nothing, because stored JSON is valid.
//
// If an object repeats a name, the last member counts. So the walk can end after the members that it needs only if a
// search shows that their names do not occur again.
//
// A *numeral* is a name of digits, as in `items.0`. In an array it selects the element at that position, and the members
// of that name in the array's objects. An element that has such a member is not selected itself. So no value is reached
// in two ways, which would take exponential time for a path such as `0.0.0`.

import { equalRanges } from '../../../base/bytes.ts';
import { arrayIndex } from '../pointer.ts';
import { PathValues } from './path-values.ts';
import type { Path } from './path.ts';
import { Prefilter } from './prefilter.ts';
import {
  nameBit,
  quoteOrBackslash,
  skipComma,
  skipMembers,
  skipSpace,
  skipString,
  skipValue,
  cachedViewOf,
} from './skip.ts';
import { StringSearch } from './string-search.ts';
import { bytesOfString, unescapeInto } from './strings.ts';
import { spend } from '../work-budget.ts';

const QUOTE = 0x22;
const COLON = 0x3a;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;
const OPEN_BRACE = 0x7b;
const NO_NAME = new Uint8Array(0);
/** The rest of a value is searched instead of walked if its size is in this range. A walk skips long strings faster. */
const MIN_SEARCHED_BYTES = 128;
const MAX_SEARCHED_BYTES = 16 << 10;
const MAX_SEARCHED_NAMES = 2;

/** A node of the tree of paths. */
class Step {
  readonly name: Uint8Array;
  readonly children: Step[] = [];
  /** The steps that select one element of an array, by ascending position. */
  readonly elements: { readonly position: number; readonly step: Step }[] = [];
  /** The children that are numerals, by ascending position. */
  readonly numerals: Step[] = [];
  /** The position that a numeral selects, or -1 for another step. */
  position = -1;
  /** For a numeral: how many objects of the array that is being read have this member, and where the last one begins. */
  holders = 0;
  lastHolder = -1;
  /** The values of the path that ends at this step, if there is such a path. */
  values: PathValues | null = null;
  /** The values of the paths that continue beyond this step. */
  readonly further: PathValues[] = [];
  /** The part of `further` that continues with a name that is no numeral, and therefore enters every object of an array. */
  readonly furtherByName: PathValues[] = [];
  /** The number of the last object that had this member. Unlike a flag, it needs no reset after a read that has thrown. */
  seenIn = 0;
  /** Has the `nameBit` of each child. */
  childBits = 0;

  constructor(name: Uint8Array) {
    this.name = name;
  }

  child(bytes: Uint8Array, start: number, length: number): Step | null {
    const { children } = this;
    for (let i = 0; i < children.length; i++) {
      const { name } = children[i]!;
      if (name.length === length && equalRanges(name, 0, bytes, start, length)) return children[i]!;
    }
    return null;
  }

  /** Adds the step if it is new. */
  element(position: number): Step {
    const known = this.elements.find((each) => each.position === position);
    if (known !== undefined) return known.step;
    const step = new Step(NO_NAME);
    this.elements.push({ position, step });
    this.elements.sort((a, b) => a.position - b.position);
    return step;
  }
}

/** Finds the values of any number of paths in one pass over a JSON text. */
export class PathReader {
  readonly #root = new Step(NO_NAME);
  readonly #all: PathValues[] = [];
  /** Room for a name without its escapes, if it is no longer than the longest step. */
  #name = new Uint8Array(4);
  readonly #hasNumerals: boolean;
  #objects = 0;
  /** The names with which paths begin, and the search for them. */
  readonly #topNames: string[] = [];
  #topNamesFilter: Prefilter | null = null;

  /** Without numerals, a name of digits is like any other name. Indexes from before cluster version 22 read so. */
  constructor(hasNumerals = true) {
    this.#hasNumerals = hasNumerals;
  }

  /** Each `read` refills the returned object. Equal paths share one object. */
  add(path: Pick<Path, 'steps'>): PathValues {
    spend(32 * (1 + path.steps.length));
    const way: Step[] = [];
    let step = this.#root;
    for (const next of path.steps) {
      way.push(step);
      step = typeof next === 'number' ? step.element(next) : this.#member(step, next);
    }
    if (step.values === null) {
      step.values = new PathValues();
      this.#all.push(step.values);
      for (const [i, earlier] of way.entries()) {
        earlier.further.push(step.values);
        if (typeof path.steps[i] === 'string' && (way[i + 1] ?? step).position < 0)
          earlier.furtherByName.push(step.values);
      }
    }
    return step.values;
  }

  /** The bytes must be valid JSON. `words` is a view of them, if the caller keeps one. */
  read(bytes: Uint8Array, start: number, end: number, words?: DataView): void {
    const all = this.#all;
    if (all.length === 0) return;
    spend(1 + all.length / 8 + (end - start) / 32);
    for (let i = 0; i < all.length; i++) all[i]!.reset(bytes);
    this.#value(this.#root, bytes, words ?? cachedViewOf(bytes), skipSpace(bytes, start, end), end);
  }

  /** Drops the last value and the buffers that grew for it. Call this before the reader becomes idle. */
  release(): void {
    for (const values of this.#all) values.release();
  }

  /** Adds the step if it is new. */
  #member(parent: Step, text: string): Step {
    const name = bytesOfString(text);
    const known = parent.child(name, 0, name.length);
    if (known !== null) return known;
    const child = new Step(name);
    parent.children.push(child);
    if (parent === this.#root) this.#topNames.push(text);
    this.#topNamesFilter = null;
    parent.childBits |= nameBit(name);
    if (name.length + 4 > this.#name.length) this.#name = new Uint8Array(name.length + 4);
    if (this.#hasNumerals) child.position = arrayIndex(text) ?? -1;
    if (child.position >= 0) {
      parent.numerals.push(child);
      parent.numerals.sort((a, b) => a.position - b.position);
    }
    return child;
  }

  /** Reads the value that `step` leads to. Like the others, it returns the offset after it. */
  #value(step: Step, bytes: Uint8Array, words: DataView, start: number, end: number): number {
    const first = bytes[start];
    if (first === OPEN_BRACKET) return this.#array(step, bytes, words, start, end);
    let after: number;
    if (first === OPEN_BRACE && step.children.length > 0) {
      after = this.#object(step, bytes, words, start, end, false);
      for (let i = 0; i < step.elements.length; i++) noteMissing(step.elements[i]!.step, start);
    } else {
      after = skipValue(bytes, words, start, end);
      for (let i = 0; i < step.further.length; i++) step.further[i]!.noteMissing(start);
    }
    step.values?.addValue(start, after);
    return after;
  }

  #array(step: Step, bytes: Uint8Array, words: DataView, start: number, end: number): number {
    const { elements, numerals, furtherByName } = step;
    for (let i = 0; i < furtherByName.length; i++) furtherByName[i]!.noteArrayOnWay(start);
    for (let i = 0; i < numerals.length; i++) numerals[i]!.holders = 0;
    let selected = 0;
    let passed = 0;
    let objects = 0;
    let size = 0;
    let at = skipSpace(bytes, start + 1, end);
    while (at < end && bytes[at] !== CLOSE_BRACKET) {
      const isSelected = selected < elements.length && elements[selected]!.position === size;
      let after = isSelected ? this.#value(elements[selected++]!.step, bytes, words, at, end) : at;
      if (bytes[at] === OPEN_BRACE && step.children.length > 0) {
        after = this.#object(step, bytes, words, at, end, true);
        objects++;
      }
      if (passed < numerals.length && numerals[passed]!.position === size) {
        const numeral = numerals[passed++]!;
        if (numeral.holders === 0 || numeral.lastHolder !== at) after = this.#value(numeral, bytes, words, at, end);
      }
      if (after === at) after = skipValue(bytes, words, at, end);
      step.values?.addValue(at, after);
      size++;
      at = skipComma(bytes, after, end);
    }
    spend(1 + size / 2 + step.further.length / 4);
    if (size === 0 || objects < size) for (let i = 0; i < furtherByName.length; i++) furtherByName[i]!.noteGap(start);
    for (let i = selected; i < elements.length; i++) noteMissing(elements[i]!.step, start);
    for (let i = 0; i < numerals.length; i++) {
      const numeral = numerals[i]!;
      if (numeral.holders > 0) noteArrayOnWay(numeral, start);
      if (numeral.holders > 0 ? numeral.holders < objects : i >= passed) noteMissing(numeral, start);
    }
    step.values?.addArray(start, at + 1, size);
    return at + 1;
  }

  #object(step: Step, bytes: Uint8Array, words: DataView, start: number, end: number, isElement: boolean): number {
    spend(1 + step.further.length / 8);
    const object = ++this.#objects;
    let unseen = step.children.length;
    let at = skipMembers(bytes, words, start + 1, end, step.childBits);
    while (at < end && bytes[at] === QUOTE) {
      spend(0.5 + step.further.length / 8);
      const name = at + 1;
      at = quoteOrBackslash(bytes, words, name, end);
      let child: Step | null;
      if (bytes[at] === QUOTE) {
        child = step.child(bytes, name, at - name);
      } else {
        at = skipString(bytes, words, name - 1, end) - 1;
        spend(1);
        child = step.child(this.#name, 0, unescapeInto(bytes, name, at, this.#name, this.#name.length - 3));
      }
      at = skipSpace(bytes, (bytes[at + 1] === COLON ? at + 1 : skipSpace(bytes, at + 1, end)) + 1, end);
      if (child === null) {
        at = skipValue(bytes, words, at, end);
      } else {
        if (child.seenIn === object) forget(child, start);
        else unseen--;
        child.seenIn = object;
        const isLeaf = child.further.length === 0 && bytes[at] !== OPEN_BRACKET;
        at = isLeaf ? readLeaf(child.values!, bytes, words, at, end) : this.#value(child, bytes, words, at, end);
        if (unseen === 0 && step === this.#root && !isElement && this.#maySkipRest(bytes, at, end)) return end;
      }
      at = skipMembers(bytes, words, at, end, step.childBits);
    }
    for (let i = 0; i < step.children.length; i++) {
      const child = step.children[i]!;
      if (!isElement || child.position < 0) {
        if (child.seenIn !== object) noteMissing(child, start);
      } else if (child.seenIn === object) {
        child.holders++;
        child.lastHolder = start;
      }
    }
    return at + 1;
  }

  /** Whether no path needs the rest of the whole value, in which each top name has been found. */
  #maySkipRest(bytes: Uint8Array, at: number, end: number): boolean {
    if (end - at < MIN_SEARCHED_BYTES || end - at > MAX_SEARCHED_BYTES) return false;
    if (this.#topNames.length > MAX_SEARCHED_NAMES || this.#root.values !== null) return false;
    this.#topNamesFilter ??= new Prefilter([this.#topNames.map((name) => new StringSearch(name, 'whole'))]);
    return this.#topNamesFilter.rulesOutIfWorthwhile(bytes, at, end);
  }
}

/** Does what `#value` does at the end of a path. The compiler can inline this function, because it is not recursive. */
function readLeaf(values: PathValues, bytes: Uint8Array, words: DataView, start: number, end: number): number {
  const after = skipValue(bytes, words, start, end);
  values.addValue(start, after);
  return after;
}

/** If an object repeats a name, the last member wins. */
function forget(step: Step, objectStart: number): void {
  step.values?.forgetFrom(objectStart);
  for (const values of step.further) values.forgetFrom(objectStart);
}

function noteMissing(step: Step, parentStart: number): void {
  step.values?.noteMissing(parentStart);
  for (let i = 0; i < step.further.length; i++) step.further[i]!.noteMissing(parentStart);
}

function noteArrayOnWay(step: Step, arrayStart: number): void {
  step.values?.noteArrayOnWay(arrayStart);
  for (let i = 0; i < step.further.length; i++) step.further[i]!.noteArrayOnWay(arrayStart);
}
