import type { JsonText } from './json-text.ts';
import { ABSENT_MEMBER, MemberFinder, REPEATED } from './member-finder.ts';
import { arrayIndex } from './pointer.ts';
import { spend } from './work-budget.ts';

// A document while a patch changes it. Only the arrays and objects that an operation reaches into
// are split into pieces. All other text stays whole, and `write.ts` copies it unchanged.

export type Draft = TextValue | Container;

/** An unchanged value in some text. */
export class TextValue {
  readonly text: JsonText;
  readonly value: number;

  constructor(text: JsonText, value: number) {
    this.text = text;
    this.value = value;
  }

  get byteLength(): number {
    return this.text.end(this.value) - this.text.start(this.value);
  }
}

/** Unchanged neighbours in an array or object: the children `first` to `end` - 1. */
export interface UnchangedRun {
  /** As in `Item`, for the first of the children. */
  index: number;
  readonly first: number;
  readonly end: number;
}

/** One element or member that an operation has accessed, changed or added. */
export class Item {
  /** The position of an element in its array. The members of an object only need ascending numbers. */
  index: number;
  /** Its position among the children of the text, or `ABSENT_MEMBER` for a new one. */
  readonly child: number;
  /** The name of a new member. */
  readonly name: string | null;
  draft: Draft;
  /** A sum that is written in place of `draft`. No operation reads it, so it needs no `JsonText`. */
  digits: string | null = null;

  constructor(draft: Draft, index = 0, child: number = ABSENT_MEMBER, name: string | null = null) {
    this.index = index;
    this.child = child;
    this.name = name;
    this.draft = draft;
  }
}

/** An array or object as a list of pieces. The pieces ascend by `index`, so a binary search finds any child. */
export class Container {
  readonly text: JsonText;
  readonly value: number;
  readonly children: Uint32Array;
  readonly isArray: boolean;
  readonly pieces: (UnchangedRun | Item)[] = [];
  /** The number of an array's elements. In an object it is the next `index`. */
  length = 0;
  #finder: MemberFinder | null = null;
  /** The new members, by name. */
  #added: Map<string, Item> | null = null;

  constructor({ text, value }: TextValue) {
    this.text = text;
    this.value = value;
    this.isArray = text.isArray(value);
    this.children = text.children(value);
    this.appendRun(0, this.children.length);
  }

  /** Splits off an element or member as an `Item`. Returns null if there is none. */
  reach(step: string): Item | null | typeof REPEATED {
    spend(4 + step.length / 16);
    if (!this.isArray) return this.#reachMember(step);
    const index = arrayIndex(step);
    return index === null ? null : this.#reachIndex(index);
  }

  /** Adds a last element, or a member whose name the object does not have. */
  append(draft: Draft, name: string | null = null): Item {
    spend(name === null ? 4 : 24);
    const item = new Item(draft, this.length++, ABSENT_MEMBER, name);
    this.pieces.push(item);
    if (name !== null) (this.#added ??= new Map()).set(name, item);
    return item;
  }

  /** Appends the children `first` to `end` - 1 of the text. */
  appendRun(first: number, end: number): void {
    if (first >= end) return;
    spend(2);
    this.pieces.push({ index: this.length, first, end });
    this.length += end - first;
  }

  /** Inserts an element. `index` is at most the length. */
  insert(index: number, draft: Draft): void {
    const position = this.#reachIndex(index) === null ? this.pieces.length : this.#positionOf(index);
    this.#shift(position, 1);
    this.pieces.splice(position, 0, new Item(draft, index));
  }

  remove({ index, name }: Item): void {
    const position = this.#positionOf(index);
    this.pieces.splice(position, 1);
    if (this.isArray) this.#shift(position, -1);
    if (name !== null) this.#added!.delete(name);
  }

  /** Removes all elements of an array. */
  clear(): void {
    this.pieces.length = this.length = 0;
  }

  #shift(from: number, by: number): void {
    const { pieces } = this;
    spend((pieces.length - from) / 8);
    for (let position = from; position < pieces.length; position++) pieces[position]!.index += by;
    this.length += by;
  }

  #reachMember(name: string): Item | null | typeof REPEATED {
    const added = this.#added?.get(name);
    if (added !== undefined || this.children.length === 0) return added ?? null;
    const child = (this.#finder ??= new MemberFinder(this.text, this.children)).find(name);
    if (child === REPEATED) return REPEATED;
    return child === ABSENT_MEMBER ? null : this.#reachIndex(child);
  }

  #reachIndex(index: number): Item | null {
    const position = this.#positionOf(index);
    if (position === -1) return null;
    const piece = this.pieces[position]!;
    if (piece instanceof Item) return piece.index === index ? piece : null;
    const { first, end } = piece;
    const child = first + index - piece.index;
    if (child >= end) return null;
    const entry = this.children[child]!;
    const item = new Item(new TextValue(this.text, this.isArray ? entry : entry + 1), index, child);
    this.pieces[position] = item;
    if (child + 1 < end) this.#put(position + 1, { index: index + 1, first: child + 1, end });
    if (first < child) this.#put(position, { index: piece.index, first, end: child });
    return item;
  }

  /** Most patches name their members in the stored order, and `push` is several times as fast as `splice`. */
  #put(position: number, run: UnchangedRun): void {
    if (position === this.pieces.length) this.pieces.push(run);
    else {
      spend(2 + (this.pieces.length - position) / 64);
      this.pieces.splice(position, 0, run);
    }
  }

  /** The position of the last piece that begins at `index` or before, or -1. */
  #positionOf(index: number): number {
    let low = 0;
    for (let high = this.pieces.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.pieces[middle]!.index <= index) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}
