import type { JsonText } from './json-text.js';
import { ABSENT_MEMBER, MemberFinder } from './member-finder.js';
import { arrayIndex } from './pointer.js';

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
  readonly first: number;
  readonly end: number;
}

/** One element or member that an operation has accessed, changed or added. */
export class Item {
  /** Its position among the children of the text, or `ABSENT_MEMBER` for a new one. */
  readonly child: number;
  /** The name of a new member. */
  readonly name: NewName | null;
  draft: Draft;

  constructor(child: number, name: NewName | null, draft: Draft) {
    this.child = child;
    this.name = name;
    this.draft = draft;
  }
}

export interface NewName {
  readonly name: string;
  /** The name in quotes, with its colon. */
  readonly bytes: Buffer;
}

export function newName(name: string): NewName {
  const bytes = Buffer.from(`${JSON.stringify(name)}:`);
  return { name, bytes };
}

/** An array or object as a list of pieces. */
export class Container {
  readonly text: JsonText;
  readonly value: number;
  readonly children: Uint32Array;
  readonly isArray: boolean;
  pieces: (UnchangedRun | Item)[];
  #finder: MemberFinder | null = null;

  constructor({ text, value }: TextValue) {
    this.text = text;
    this.value = value;
    this.isArray = text.isArray(value);
    this.children = text.children(value);
    this.pieces = this.children.length === 0 ? [] : [{ first: 0, end: this.children.length }];
  }

  /** Elements or members. */
  get length(): number {
    let length = 0;
    for (const piece of this.pieces) length += piece instanceof Item ? 1 : piece.end - piece.first;
    return length;
  }

  /** Finds the members that the text has. */
  get finder(): MemberFinder {
    return (this.#finder ??= new MemberFinder(this.text, this.children));
  }

  /** The value that the text has for a child. */
  original(child: number): TextValue {
    const entry = this.children[child]!;
    return new TextValue(this.text, this.isArray ? entry : entry + 1);
  }

  /** Splits off an element or member as an `Item`. Returns its position in `pieces`, `ABSENT_MEMBER` or `REPEATED`. */
  reach(step: string): number {
    if (!this.isArray) return this.#reachMember(step);
    const index = arrayIndex(step);
    return index === null ? ABSENT_MEMBER : this.#reachElement(index);
  }

  /** The item at a position that `reach` gave. */
  item(position: number): Item {
    return this.pieces[position] as Item;
  }

  #reachElement(index: number): number {
    let before = 0;
    for (let position = 0; position < this.pieces.length; position++) {
      const piece = this.pieces[position]!;
      const length = piece instanceof Item ? 1 : piece.end - piece.first;
      if (index < before + length) {
        return piece instanceof Item ? position : this.#cutOut(position, piece, piece.first + index - before);
      }
      before += length;
    }
    return ABSENT_MEMBER;
  }

  #reachMember(name: string): number {
    const child = this.finder.find(name);
    if (child < ABSENT_MEMBER) return child;
    for (let position = 0; position < this.pieces.length; position++) {
      const piece = this.pieces[position]!;
      if (piece instanceof Item) {
        if (piece.child === ABSENT_MEMBER ? piece.name?.name === name : piece.child === child) return position;
      } else if (piece.first <= child && child < piece.end) {
        return this.#cutOut(position, piece, child);
      }
    }
    return ABSENT_MEMBER;
  }

  #cutOut(position: number, { first, end }: UnchangedRun, child: number): number {
    const parts: (UnchangedRun | Item)[] = [new Item(child, null, this.original(child))];
    if (first < child) parts.unshift({ first, end: child });
    if (child + 1 < end) parts.push({ first: child + 1, end });
    this.pieces.splice(position, 1, ...parts);
    return first < child ? position + 1 : position;
  }
}
