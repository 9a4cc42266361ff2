import { parseJsonString } from '../../../base/chosen-names.js';
import { CairnError } from '../../../base/errors.js';
import type { JsonScanner } from '../../../codec/json-scan.js';
import { wholeNumber } from '../../../json/decimal.js';

const QUOTE = 0x22;

/** The members of a JSON object, each of which may be there once. */
export class JsonMembers {
  readonly #body: Uint8Array;
  readonly #places = new Map<string, readonly [start: number, end: number]>();
  /**
   * The first member that is not known. The others are not kept, as a client may send any number.
   */
  #unknown: string | null = null;

  /** Reads the object at which the scanner is. Its members are views of `body`. */
  constructor(scanner: JsonScanner, body: Uint8Array, known: ReadonlySet<string>) {
    this.#body = body;
    scanner.enterObject();
    while (scanner.nextMember()) {
      const name = scanner.name();
      scanner.value();
      if (!known.has(name)) this.#unknown ??= name;
      else if (this.#places.has(name)) throw refusal(`expected "${name}" once, found it twice`);
      else this.#places.set(name, [scanner.valueStart, scanner.valueEnd]);
    }
  }

  has(name: string): boolean {
    return this.#places.has(name);
  }

  /** Refuses an object that lacks a member or has another one. `what` names it. */
  check(what: string, required: readonly string[], optional: readonly string[] = []): void {
    const missing = required.find((name) => !this.has(name));
    const isOther = (name: string): boolean => !required.includes(name) && !optional.includes(name);
    const other = this.#unknown ?? [...this.#places.keys()].find(isOther);
    if (missing === undefined && other === undefined) return;
    const found = other === undefined ? `no ${quoted(missing!)}` : quoted(other);
    const expected = [...required.map(quoted), ...optional.map((name) => `${quoted(name)}?`)].join(', ');
    throw refusal(`expected ${what} with ${expected}; found ${found}`);
  }

  /** A view. The member must be there, here and below. */
  json(name: string): Uint8Array {
    const [start, end] = this.#places.get(name)!;
    return this.#body.subarray(start, end);
  }

  source(name: string): string {
    const { buffer, byteOffset, length } = this.json(name);
    return Buffer.from(buffer, byteOffset, length).toString('utf8');
  }

  text(name: string): string {
    if (this.json(name)[0] !== QUOTE) throw this.wrong(name, 'a string');
    return parseJsonString(this.source(name));
  }

  flag(name: string): boolean {
    const source = this.source(name);
    if (source !== 'true' && source !== 'false') throw this.wrong(name, 'true or false');
    return source === 'true';
  }

  revision(name: string): number {
    return this.wholeNumber(name, 0);
  }

  wholeNumber(name: string, least: number): number {
    const number = /^[-\d]/.test(this.source(name)) ? wholeNumber(this.source(name)) : null;
    if (number !== null && number >= least) return number;
    throw this.wrong(name, `a whole number from ${least} to ${Number.MAX_SAFE_INTEGER}`);
  }

  /** Also refuses an object without this member. */
  oneOf<T extends string>(name: string, texts: readonly T[]): T {
    const list = texts.join(', ');
    if (!this.has(name)) throw refusal(`expected a member "${name}" with one of ${list}; found none`);
    const text = this.json(name)[0] === QUOTE ? this.text(name) : null;
    const found = texts.find((each) => each === text);
    if (found === undefined) throw this.wrong(name, `one of ${list}`);
    return found;
  }

  wrong(name: string, expected: string): CairnError {
    const source = this.source(name);
    return refusal(
      `"${name}": expected ${expected}, found ${source.length > 40 ? `${source.slice(0, 40)}...` : source}`,
    );
  }
}

export function quoted(name: string): string {
  return JSON.stringify(name.length > 40 ? `${name.slice(0, 40)}...` : name);
}

export function refusal(message: string): CairnError {
  return new CairnError('invalid_request', message);
}
