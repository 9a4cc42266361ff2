// Users set JSON Schemas that every write must pass, so neither a schema nor a value may make a
// node hang. A schema is compiled into closures, not into code. Cycles of references are refused
// here, and each check counts its steps (check-run.ts).

import { CairnError, type Violation } from '../../../base/errors.ts';
import { findValue } from '../find.ts';
import { JsonText } from '../json-text.ts';
import { parsePointer, pointerTo, shortened } from '../pointer.ts';
import { arrayChecks } from './array-checks.ts';
import type { Check, Resource, Subschema } from './check-run.ts';
import { combiningChecks, unevaluatedChecks } from './combining-checks.ts';
import { DIALECT, META_SCHEMAS } from './meta-schema.ts';
import { objectChecks } from './object-checks.ts';
import { Patterns } from './pattern.ts';
import { innerSchemas, keywordsOf, SchemaObject, unknownKeywordsOf } from './schema-object.ts';
import { Schema } from './schema.ts';
import { valueChecks } from './value-checks.ts';

/** The time to compile a schema grows with its length. */
export const MAX_SCHEMA_BYTES = 64 << 10;
const META_STEPS = 10_000_000;
const MAX_UNCHECKED = 20;
/**
 * The most schemas that may apply to one value. A check needs room on the stack for each, at every
 * level of the value.
 */
const MAX_IN_PLACE = 200;
/** The base URI of a schema without `$id`. */
const NO_ADDRESS = 'cairn://schema/';

/** `text` must be valid JSON. Throws `invalid_schema` and `too_large`. */
export function compileSchema(text: Uint8Array): Schema {
  if (text.length > MAX_SCHEMA_BYTES) {
    throw new CairnError('too_large', `expected a schema of at most ${MAX_SCHEMA_BYTES} bytes, found ${text.length}`);
  }
  const document = new JsonText(text);
  refuseInvalid(document, 0);
  return new Compiler().compile(document);
}

let metaSchema: Schema | null = null;

/** Checks a part of a document against the meta-schema. */
function refuseInvalid(text: JsonText, value: number): void {
  metaSchema ??= new Compiler().compile(new JsonText(Buffer.from(JSON.stringify({ $ref: DIALECT }))));
  const { violations } = metaSchema.check(text, META_STEPS, value);
  if (violations === null) throw invalid([], 'a simpler schema (this one takes too many steps to validate)');
  // Parts of the meta-schema repeat each other.
  const unique = [...new Map(violations.map((each) => [each.path + each.message, each])).values()];
  if (unique.length > 0) throw invalidSchema(unique);
}

/** A text with schemas: the user's, or a part of the meta-schema. */
interface Document {
  readonly text: JsonText;
  /** The schemas, by their positions in the text. */
  readonly subschemas: Map<number, Subschema>;
  /** Maps JSON pointers from the document's root to the positions of the schemas. */
  readonly positions: Map<string, number>;
  readonly isUsers: boolean;
}

class Compiler {
  readonly #resources = new Map<string, readonly [Document, Resource]>();
  /** Compiles the schemas that were found and not compiled yet. */
  readonly #found: (() => void)[] = [];
  readonly #patterns = new Patterns();
  readonly #compiled: Subschema[] = [];
  readonly #unchecked: string[] = [];
  #tracks = false;

  compile(text: JsonText): Schema {
    const root = this.#take(text, true);
    // A reference may lead to further schemas.
    for (let next = this.#found.pop(); next !== undefined; next = this.#found.pop()) next();
    refuseEndless(this.#compiled);
    return new Schema(root, this.#tracks, this.#unchecked);
  }

  #take(text: JsonText, isUsers: boolean): Subschema {
    return this.#find({ text, subschemas: new Map(), positions: new Map(), isUsers }, 0, [], null);
  }

  /** Registers a schema and its subschemas with their URIs, for references. `steps` is its path in the document. */
  #find(document: Document, value: number, steps: readonly string[], outer: Resource | null): Subschema {
    const { text, subschemas, isUsers } = document;
    const keywords = text.isObject(value) ? keywordsOf(text, value) : new Map<string, number>();
    const resource = this.#resourceOf(document, value, keywords, steps, outer);
    const allowsNothing = text.source(value) === 'false';
    const subschema: Subschema = { resource, checks: [], lastChecks: [], inPlace: [], allowsNothing };
    subschemas.set(value, subschema);
    document.positions.set(pointerTo(steps), value);
    if (!text.isObject(value)) {
      if (allowsNothing) subschema.checks.push((run, position) => run.fail('no value', position));
      return subschema;
    }
    const dialect = keywords.get('$schema');
    if (dialect !== undefined && text.string(dialect).replace(/#$/, '') !== DIALECT) {
      throw invalid(
        [...steps, '$schema'],
        `${DIALECT}, or draft-07 for the whole schema, found ${shortened(text.string(dialect))}`,
      );
    }
    for (const keyword of ['$anchor', '$dynamicAnchor']) {
      const position = keywords.get(keyword);
      if (position === undefined) continue;
      const name = text.string(position);
      resource.anchors.set(name, value);
      if (keyword === '$dynamicAnchor') resource.dynamicAnchors.set(name, subschema);
    }
    if (isUsers) {
      for (const name of unknownKeywordsOf(text, value)) {
        if (this.#unchecked.length < MAX_UNCHECKED) this.#unchecked.push(shortened(pointerTo([...steps, name])));
      }
    }
    for (const inner of innerSchemas(text, keywords)) {
      if (!subschemas.has(inner.value)) this.#find(document, inner.value, [...steps, ...inner.steps], resource);
    }
    this.#found.push(() => this.#compile(new SchemaObject(text, value, subschemas, this.#patterns), steps));
    return subschema;
  }

  #resourceOf(
    document: Document,
    root: number,
    keywords: ReadonlyMap<string, number>,
    steps: readonly string[],
    outer: Resource | null,
  ): Resource {
    const id = keywords.get('$id');
    if (outer !== null && id === undefined) return outer;
    const reference = id === undefined ? '' : document.text.string(id);
    const [uri] = resolve(reference, outer?.uri ?? NO_ADDRESS, [...steps, '$id']);
    if (this.#resources.has(uri)) throw invalid([...steps, '$id'], `a unique $id, found ${uri}`);
    const resource = { uri, root, anchors: new Map<string, number>(), dynamicAnchors: new Map<string, Subschema>() };
    this.#resources.set(uri, [document, resource]);
    return resource;
  }

  #compile(schema: SchemaObject, steps: readonly string[]): void {
    this.#compiled.push(schema.subschema);
    const { checks, lastChecks } = schema.subschema;
    try {
      // The schema's own keywords come first, and so do their violations.
      checks.push(...valueChecks(schema), ...objectChecks(schema), ...arrayChecks(schema));
      checks.push(...this.#referenceChecks(schema, steps), ...combiningChecks(schema));
    } catch (error) {
      if (!(error instanceof CairnError) || error.code === 'invalid_schema') throw error;
      throw invalidSchema([{ path: shortened(pointerTo(steps)), message: error.message }]);
    }
    lastChecks.push(...unevaluatedChecks(schema));
    if (lastChecks.length > 0) this.#tracks = true;
  }

  #referenceChecks(schema: SchemaObject, steps: readonly string[]): Check[] {
    const { resource, inPlace } = schema.subschema;
    return ['$ref', '$dynamicRef'].flatMap((keyword): Check[] => {
      if (!schema.has(keyword)) return [];
      const position = [...steps, keyword];
      const [uri, fragment] = resolve(schema.string(keyword), resource.uri, position);
      const [document, target] = this.#resources.get(uri) ?? this.#builtIn(uri, position);
      const value =
        fragment === '' || fragment.startsWith('/')
          ? ((target.root === 0 ? document.positions.get(fragment) : undefined) ??
            findValue(document.text, parsePointer(fragment), target.root))
          : (target.anchors.get(fragment) ?? null);
      if (value === null) throw invalid(position, `a reference to a schema, found none at #${shortened(fragment)}`);
      const referred = document.subschemas.get(value) ?? this.#unnamed(document, value, target);
      inPlace.push(referred);
      if (keyword === '$dynamicRef' && target.dynamicAnchors.has(fragment)) {
        return [(run, each) => run.fits(run.outermost(fragment) ?? referred, each)];
      }
      return [(run, each) => run.fits(referred, each)];
    });
  }

  /** A schema at a position where no keyword expects one. */
  #unnamed(document: Document, value: number, target: Resource): Subschema {
    refuseInvalid(document.text, value);
    return this.#find(document, value, [`#${value}`], target);
  }

  /** A part of the meta-schema. */
  #builtIn(uri: string, position: readonly string[]): readonly [Document, Resource] {
    const source = META_SCHEMAS.get(uri);
    if (source === undefined) {
      throw invalid(position, `a reference within this schema, as Cairn fetches no others, found ${shortened(uri)}`);
    }
    this.#take(new JsonText(Buffer.from(JSON.stringify(source))), false);
    return this.#resources.get(uri)!;
  }
}

/** Resolves a reference to a URI and a fragment. */
function resolve(reference: string, base: string, position: readonly string[]): [uri: string, fragment: string] {
  try {
    const url = new URL(reference, base);
    const fragment = decodeURIComponent(url.hash.slice(1));
    url.hash = '';
    return [url.href, fragment];
  } catch {
    throw invalid(position, `a reference, found ${shortened(reference)}`);
  }
}

/** Rejects reference cycles on the same value, which never terminate, and chains that would overflow the stack. */
function refuseEndless(schemas: readonly Subschema[]): void {
  /** The length of the longest chain of schemas from each schema. It is 0 while being computed. */
  const lengths = new Map<Subschema, number>();
  for (const first of schemas) {
    if (lengths.has(first)) continue;
    lengths.set(first, 0);
    const open = [{ schema: first, next: 0, longest: 0 }];
    for (let last = open.at(-1); last !== undefined; last = open.at(-1)) {
      const { schema } = last;
      const each = schema.inPlace[last.next];
      if (each === undefined) {
        const length = last.longest + 1;
        if (length > MAX_IN_PLACE) throw invalid([], `a chain of at most ${MAX_IN_PLACE} nested or referenced schemas`);
        lengths.set(schema, length);
        open.pop();
        continue;
      }
      const known = lengths.get(each);
      if (known === 0) throw invalid([], 'schemas that do not refer to each other in a circle');
      if (known === undefined) {
        lengths.set(each, 0);
        open.push({ schema: each, next: 0, longest: 0 });
        continue;
      }
      last.longest = Math.max(last.longest, known);
      last.next++;
    }
  }
}

function invalid(steps: readonly string[], expected: string): CairnError {
  return invalidSchema([{ path: shortened(pointerTo(steps)), message: `expected ${expected}` }]);
}

export function invalidSchema(violations: readonly Violation[]): CairnError {
  const [first] = violations;
  const where = first!.path === '' ? 'the schema' : first!.path;
  const more = violations.length > 1 ? `; and ${violations.length - 1} more` : '';
  return new CairnError('invalid_schema', `${where}: ${first!.message}${more}`, { extra: { violations } });
}
