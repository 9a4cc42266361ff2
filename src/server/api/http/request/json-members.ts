import { decodeText } from '../../../../base/decode-text.ts';
import { invalidRequest, CairnError } from '../../../../base/errors.ts';
import { parseJsonText } from '../../../../base/parse-json.ts';
import { jsonProblem, OPEN_BRACE, QUOTE, type JsonScanner } from '../../../../encoding/codec/json-scan.ts';
import { safeIntegerOf } from '../../../../encoding/json/decimal.ts';
import type { ObjectSchema } from '../../operations/openapi-parts.ts';
import { clip } from './key.ts';

const NO_BODY = new Uint8Array(0);

interface Span {
  readonly start: number;
  readonly end: number;
}

interface ReadingRules {
  /** Errors show no value, because the object may have passwords. */
  readonly hasSecrets?: boolean;
  /** A member may be repeated, and its last value wins. By default a repeated member is rejected. */
  readonly mayRepeat?: boolean;
}

/** Reads a body that is one object with the members of `schema` and no others. */
export function readMembers(
  scanner: JsonScanner,
  body: Uint8Array,
  { properties, required }: ObjectSchema,
  rules?: ReadingRules,
): JsonMembers {
  const names = Object.keys(properties);
  scanner.reset(body, 0, body.length);
  const members = new JsonMembers(rules).read(scanner, body, new Set(names));
  scanner.finish();
  scanner.release();
  members.check(
    'an object',
    required,
    names.filter((name) => !required.includes(name)),
  );
  return members;
}

/**
 * Reads the body of a management call. These calls accept what `JSON.parse` accepts: repeated
 * members, and bytes that are not UTF-8. Errors show nothing of a body but the names of members.
 */
export function readManagementMembers(scanner: JsonScanner, bytes: Uint8Array, schema: ObjectSchema): JsonMembers {
  const body = Buffer.from(
    Buffer.from(bytes)
      .toString('utf8')
      .replace(/^[ \t\r\n]+/, ''),
  );
  const expected = `expected an object with ${Object.keys(schema.properties).map(quoted).join(', ')}`;
  if (jsonProblem(body, 0, body.length) !== null) throw new CairnError('invalid_json', `${expected}, found no JSON`);
  if (body[0] !== OPEN_BRACE) throw invalidRequest(`${expected}, found another value`);
  const members = readMembers(scanner, body, schema, { hasSecrets: true, mayRepeat: true });
  if (members.names.length === 0) throw invalidRequest(`${expected}, found none of them`);
  return members;
}

/** The members of a JSON object, as views of its text. */
export class JsonMembers {
  readonly #rules: ReadingRules;
  /** An object has few known members, so a search in an array is faster than a Map. */
  readonly #names: string[] = [];
  /** Where the value of each name is in `#body`. */
  readonly #spans: Span[] = [];
  #body: Uint8Array = NO_BODY;
  /** The first member that is not known. The others are not kept: a client may send any number. */
  #unknown: string | null = null;

  constructor(rules: ReadingRules = {}) {
    this.#rules = rules;
  }

  /** Reads the object at which the scanner is. */
  read(scanner: JsonScanner, body: Uint8Array, known: ReadonlySet<string>): this {
    this.#body = body;
    scanner.enterObject();
    while (scanner.nextMember()) {
      const name = scanner.name();
      scanner.value();
      if (!known.has(name)) this.#unknown ??= name;
      else this.#add(name, { start: scanner.valueStart, end: scanner.valueEnd });
    }
    return this;
  }

  get names(): readonly string[] {
    return this.#names;
  }

  has(name: string): boolean {
    return this.#names.includes(name);
  }

  /** Parses a member. Returns undefined if it is missing. */
  value(name: string): unknown {
    return this.has(name) ? parseJsonText(this.source(name)) : undefined;
  }

  optionalText(name: string): string | undefined {
    return this.has(name) ? this.text(name) : undefined;
  }

  /** Refuses an object that lacks a member or has another one. `what` names it. */
  check(what: string, required: readonly string[], optional: readonly string[] = []): void {
    const missing = required.find((name) => !this.has(name));
    const isOther = (name: string): boolean => !required.includes(name) && !optional.includes(name);
    const other = this.#unknown ?? this.names.find(isOther);
    if (missing === undefined && other === undefined) return;
    const found = other === undefined ? `no ${quoted(missing!)}` : quoted(other);
    const expected = [...required.map(quoted), ...optional.map((name) => `${quoted(name)}?`)].join(', ');
    throw invalidRequest(`expected ${what} with ${expected}; found ${found}`);
  }

  /** Returns a view of the member's text. This and the next methods need the member to be there. */
  json(name: string): Uint8Array {
    const { start, end } = this.#spanOf(name);
    return this.#body.subarray(start, end);
  }

  source(name: string): string {
    const { start, end } = this.#spanOf(name);
    return decodeText(this.#body, 'utf8', start, end);
  }

  text(name: string): string {
    const text = this.#textOrNull(name);
    if (text === null) throw this.wrong(name, 'a string');
    return text;
  }

  flag(name: string): boolean {
    const source = this.source(name);
    if (source !== 'true' && source !== 'false') throw this.wrong(name, 'true or false');
    return source === 'true';
  }

  revision(name: string): number {
    return this.wholeNumber(name, 0);
  }

  wholeNumber(name: string, min: number): number {
    const number = /^[-\d]/.test(this.source(name)) ? safeIntegerOf(this.source(name)) : null;
    if (number !== null && number >= min) return number;
    throw this.wrong(name, `a whole number from ${min} to ${Number.MAX_SAFE_INTEGER}`);
  }

  /** Also refuses an object without this member. */
  oneOf<T extends string>(name: string, texts: readonly T[]): T {
    if (!this.has(name))
      throw invalidRequest(`expected a member "${name}" with one of ${texts.join(', ')}; found none`);
    const text = this.#textOrNull(name);
    const found = texts.find((each) => each === text);
    if (found === undefined) throw this.wrong(name, `one of ${texts.join(', ')}`);
    return found;
  }

  wrong(name: string, expected: string): CairnError {
    if (this.#rules.hasSecrets) return invalidRequest(`"${name}": expected ${expected}`);
    return invalidRequest(`"${name}": expected ${expected}, found ${clip(this.source(name), 40)}`);
  }

  #add(name: string, span: Span): void {
    if (!this.has(name)) this.#names.push(name);
    else if (!this.#rules.mayRepeat) throw invalidRequest(`the member "${name}" appears twice`);
    this.#spans[this.#names.indexOf(name)] = span;
  }

  #spanOf(name: string): Span {
    return this.#spans[this.#names.indexOf(name)]!;
  }

  #textOrNull(name: string): string | null {
    const { start, end } = this.#spanOf(name);
    if (this.#body[start] !== QUOTE) return null;
    const text = decodeText(this.#body, 'utf8', start + 1, end - 1);
    return text.includes('\\') ? (JSON.parse(`"${text}"`) as string) : text;
  }
}

export function quoted(name: string): string {
  return JSON.stringify(clip(name, 40));
}
