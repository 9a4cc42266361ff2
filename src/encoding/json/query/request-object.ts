// Reads the JSON of a request. Each value knows its JSON pointer, so that each error can point to it.
import { CairnError } from '../../../base/errors.ts';
import { validateJson } from '../../codec/json-scan.ts';
import { safeIntegerOf } from '../decimal.ts';
import { MAX_QUERY_BYTES } from '../filter/parse-filter.ts';
import { parsePath, type Path } from '../filter/path.ts';
import { invalidQuery } from '../filter/refusal.ts';
import { JsonText } from '../json-text.ts';
import { pointerTo, shortened } from '../pointer.ts';

/** As long as the longest key. */
export const MAX_PREFIX_BYTES = 4096;

/** Maps field names from other systems, in lower case, to hints for the error message. */
export type Hints = ReadonlyMap<string, string>;

/** Throws `too_large` or `invalid_json`. */
export function readRequest(body: Uint8Array): Member {
  if (body.length > MAX_QUERY_BYTES) {
    throw new CairnError(
      'too_large',
      `the request is too large: expected at most ${MAX_QUERY_BYTES} bytes, found ${body.length}`,
    );
  }
  validateJson(body, 0, body.length);
  return new Member(new JsonText(body), 0, '');
}

/** One value of a request. Each method throws `invalid_query` if the value has another type. */
export class Member {
  readonly text: JsonText;
  readonly value: number;
  /** A JSON pointer into the request. */
  readonly where: string;

  constructor(text: JsonText, value: number, where: string) {
    this.text = text;
    this.value = value;
    this.where = where;
  }

  get isString(): boolean {
    return this.text.isString(this.value);
  }

  get isNull(): boolean {
    return this.text.isNull(this.value);
  }

  get isObject(): boolean {
    return this.text.isObject(this.value);
  }

  string(expected = 'a string'): string {
    if (!this.isString) throw this.wrong(expected);
    return this.text.string(this.value);
  }

  flag(expected = 'true or false'): boolean {
    if (!this.text.isBoolean(this.value)) throw this.wrong(expected);
    return this.text.source(this.value) === 'true';
  }

  /** The text of a number, with all its digits. */
  number(expected: string): string {
    if (!this.text.isNumber(this.value)) throw this.wrong(expected);
    return this.text.source(this.value);
  }

  wholeNumber(min: number, max: number, expected = `a whole number from ${min} to ${max}`): number {
    const number = safeIntegerOf(this.number(expected));
    if (number === null || number < min || number > max) throw this.wrong(expected);
    return number;
  }

  prefix(): string {
    const prefix = this.string('a key prefix as a string, or "" for all keys');
    // UTF-8 would replace a lone surrogate with U+FFFD, and the prefix could then match other keys.
    if (!prefix.isWellFormed()) throw this.refusal('expected Unicode text, found half of a surrogate pair');
    const bytes = Buffer.byteLength(prefix);
    if (bytes > MAX_PREFIX_BYTES) throw this.refusal(`expected at most ${MAX_PREFIX_BYTES} bytes, found ${bytes}`);
    return prefix;
  }

  /** `text` is the string of this member, or a part of it. */
  path(text = this.string('a path such as "address.city"')): Path {
    return parsePath(text, this.where);
  }

  /** `what` is a plural, perhaps with an example. */
  list(max: number, what: string): Member[] {
    if (!this.text.isArray(this.value)) throw this.wrong(`an array of ${what}`);
    const elements = Array.from(this.text.children(this.value));
    if (elements.length > max) throw this.refusal(`expected at most ${max} ${what}, found ${elements.length}`);
    return elements.map((element, i) => new Member(this.text, element, `${this.where}/${i}`));
  }

  /** The members of an object whose names the user chooses. A name may come only once. */
  entries(expected: string): [name: string, member: Member][] {
    if (!this.isObject) throw this.wrong(expected);
    const seen = new Set<string>();
    return Array.from(this.text.children(this.value), (child) => {
      const name = this.text.string(child);
      const member = new Member(this.text, child + 1, this.where + pointerTo([name]));
      if (seen.has(name)) throw member.refusal('this member appears twice');
      seen.add(name);
      return [name, member];
    });
  }

  /** An object that has no other members than `names`, which are ASCII without "/" and "~". */
  object(names: readonly string[], hints?: Hints): RequestObject {
    const members = this.#knownMembers(names);
    if (members === null) throw this.#wrongObject(names, hints);
    return new RequestObject(this, names, members);
  }

  /** The member for each of `names`. Null if this is no object, or has a name that is unknown or repeated. */
  #knownMembers(names: readonly string[]): (Member | undefined)[] | null {
    if (!this.isObject) return null;
    const { text, value } = this;
    const members = names.map((): Member | undefined => undefined);
    for (let child = value + 1; child < text.next(value); child = text.next(child + 1)) {
      const at = names.findIndex((name) => text.isAscii(child, name));
      if (at < 0 || members[at] !== undefined) return null;
      members[at] = new Member(text, child + 1, `${this.where}/${names[at]}`);
    }
    return members;
  }

  /** `entries` throws the errors that are not about an unknown name. */
  #wrongObject(names: readonly string[], hints?: Hints): CairnError {
    const list = names.map((name) => `"${name}"`).join(', ');
    const [name, member] = this.entries(`an object with ${list}`).find(([each]) => !names.includes(each))!;
    const plain = name.toLowerCase().replaceAll(/[-_]/g, '');
    const similar = names.find((known) => [plain, `$${plain}`].includes(known.toLowerCase()));
    const remedy = similar === undefined ? hints?.get(plain) : `Write "${similar}"`;
    return member.refusal(`expected one of ${list}, found ${JSON.stringify(shortened(name))}`, remedy);
  }

  wrong(expected: string, remedy?: string): CairnError {
    return this.refusal(`expected ${expected}, found ${shortened(this.text.source(this.value))}`, remedy);
  }

  refusal(message: string, remedy?: string): CairnError {
    return invalidQuery(this.where, remedy === undefined ? message : `${message}. ${remedy}`);
  }
}

export class RequestObject {
  readonly #object: Member;
  readonly #names: readonly string[];
  /** The member for each name, by position. */
  readonly #members: readonly (Member | undefined)[];

  constructor(object: Member, names: readonly string[], members: readonly (Member | undefined)[]) {
    this.#object = object;
    this.#names = names;
    this.#members = members;
  }

  get(name: string): Member | undefined {
    return this.#members[this.#names.indexOf(name)];
  }

  required(name: string, remedy: string): Member {
    const member = this.get(name);
    if (member !== undefined) return member;
    throw invalidQuery(`${this.#object.where}/${name}`, `the member "${name}" is missing. ${remedy}`);
  }
}
