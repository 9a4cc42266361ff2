import { invalidRequest } from '../../../base/errors.ts';
import type { JsonText } from '../json-text.ts';
import type { Subschema } from './check-run.ts';
import { KNOWN_KEYWORDS, WITH_LIST, WITH_NAMED, WITH_SCHEMA } from './meta-schema.ts';
import type { Patterns } from './pattern.ts';

const MAX_DIGITS = 100;

/** Gives access to the keywords of a schema that is an object, as opposed to `true` or `false`. */
export class SchemaObject {
  readonly text: JsonText;
  readonly subschema: Subschema;
  readonly patterns: Patterns;
  /** The schemas, by their positions in the text. */
  readonly #subschemas: ReadonlyMap<number, Subschema>;
  readonly #positions: ReadonlyMap<string, number>;

  constructor(text: JsonText, value: number, subschemas: ReadonlyMap<number, Subschema>, patterns: Patterns) {
    this.text = text;
    this.patterns = patterns;
    this.subschema = subschemas.get(value)!;
    this.#subschemas = subschemas;
    this.#positions = keywordsOf(text, value);
  }

  has(keyword: string): boolean {
    return this.#positions.has(keyword);
  }

  /** Returns the position of a keyword's argument. The schema must have the keyword. */
  position(keyword: string): number {
    return this.#positions.get(keyword)!;
  }

  /**
   * The number as it is written. Throws `invalid_request` for a long one, as each check would read
   * it.
   */
  number(keyword: string): string {
    const source = this.text.source(this.position(keyword));
    if (source.length <= MAX_DIGITS) return source;
    throw invalidRequest(`${keyword}: expected at most ${MAX_DIGITS} digits, found ${source.length}`);
  }

  /** A whole number that is not negative, or `otherwise` without the keyword. */
  count(keyword: string, otherwise: number): number {
    return this.has(keyword) ? Number(this.number(keyword)) : otherwise;
  }

  string(keyword: string): string {
    return this.text.string(this.position(keyword));
  }

  strings(keyword: string): string[] {
    return this.stringsAt(this.position(keyword));
  }

  stringsAt(list: number): string[] {
    return Array.from(this.text.children(list), (item) => this.text.string(item));
  }

  /** Null without the keyword. */
  schema(keyword: string): Subschema | null {
    return this.has(keyword) ? this.#subschemas.get(this.position(keyword))! : null;
  }

  /** Empty without the keyword. */
  schemas(keyword: string): Subschema[] {
    if (!this.has(keyword)) return [];
    return Array.from(this.text.children(this.position(keyword)), (item) => this.#subschemas.get(item)!);
  }

  /** Empty without the keyword. */
  named(keyword: string): (readonly [name: string, schema: Subschema])[] {
    return this.members(keyword).map(([name, value]) => [name, this.#subschemas.get(value)!]);
  }

  /** The members of an argument that is an object; empty without the keyword. */
  members(keyword: string): (readonly [name: string, value: number])[] {
    return this.has(keyword) ? objectEntries(this.text, this.position(keyword)) : [];
  }
}

export function objectEntries(text: JsonText, object: number): (readonly [name: string, value: number])[] {
  return Array.from(text.children(object), (name) => [text.string(name), name + 1]);
}

/** The positions of the known keywords' arguments. */
export function keywordsOf(text: JsonText, schema: number): Map<string, number> {
  return new Map(objectEntries(text, schema).filter(([name]) => KNOWN_KEYWORDS.has(name)));
}

/** Names in a schema that no check looks at. */
export function unknownKeywordsOf(text: JsonText, schema: number): string[] {
  return objectEntries(text, schema).flatMap(([name]) => (KNOWN_KEYWORDS.has(name) ? [] : [name]));
}

/** A schema within another one. */
export interface Inner {
  readonly value: number;
  /** The steps that lead to it from the outer schema. */
  readonly steps: readonly string[];
}

/** The schemas that the keywords of a schema have as arguments. The schema need not be valid. */
export function innerSchemas(text: JsonText, keywords: ReadonlyMap<string, number>): Inner[] {
  const inner: Inner[] = [];
  const each = (names: readonly string[], take: (name: string, position: number) => void): void => {
    for (const name of names) {
      const position = keywords.get(name);
      if (position !== undefined) take(name, position);
    }
  };
  each(WITH_SCHEMA, (name, value) => inner.push({ value, steps: [name] }));
  each(WITH_LIST, (name, list) => {
    if (text.isArray(list)) text.children(list).forEach((value, i) => inner.push({ value, steps: [name, String(i)] }));
  });
  each(WITH_NAMED, (name, object) => {
    if (!text.isObject(object)) return;
    for (const [member, value] of objectEntries(text, object)) inner.push({ value, steps: [name, member] });
  });
  return inner;
}
