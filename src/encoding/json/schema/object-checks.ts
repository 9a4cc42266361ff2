import { JsonText } from '../json-text.ts';
import { MemberFinder } from '../member-finder.ts';
import { sizeCheck } from './array-checks.ts';
import type { Check, CheckRun, Subschema } from './check-run.ts';
import type { Pattern } from './pattern.ts';
import type { SchemaObject } from './schema-object.ts';
import { matchesPattern } from './value-checks.ts';

const REQUIRED = 'a required member';
const UNKNOWN = 'no member with this name';

export function objectChecks(schema: SchemaObject): Check[] {
  const checks = [...sizeCheck(schema, 'Properties'), ...dependencyChecks(schema)];
  if (['properties', 'patternProperties', 'additionalProperties', 'required'].some((name) => schema.has(name))) {
    const members = new MemberChecks(schema);
    checks.push((run, value) => members.check(run, value));
  }
  const names = schema.schema('propertyNames');
  if (names !== null) checks.push((run, value) => everyMember(run, value, (name) => run.childFits(names, name, ~name)));
  return checks.map((check) => (run, value, mark) => !run.text.isObject(value) || check(run, value, mark));
}

/** Stops at the first member that does not fit, unless all violations are wanted. */
export function everyMember(run: CheckRun, object: number, fits: (name: number) => boolean): boolean {
  const { text } = run;
  const end = text.next(object);
  let isFitting = true;
  for (let name = object + 1; name < end; name = text.next(name + 1)) {
    if (!fits(name)) isFitting = false;
    if (!isFitting && !run.isListing) break;
  }
  return isFitting;
}

/** A fixed list of distinct names, in which member names can be looked up. */
class Names {
  readonly list: readonly string[];
  readonly #positions: ReadonlyMap<string, number>;
  readonly #finder: MemberFinder;

  constructor(names: readonly string[]) {
    this.list = [...new Set(names)];
    this.#positions = new Map(this.list.map((name, position) => [name, position]));
    const text = new JsonText(Buffer.from(`{${this.list.map((name) => `${JSON.stringify(name)}:0`).join()}}`));
    this.#finder = new MemberFinder(text, text.children(0));
  }

  /** The name must be in the list. */
  positionOf(name: string): number {
    return this.#positions.get(name)!;
  }

  /** Negative if the name of the member is not in the list. */
  find(text: JsonText, member: number): number {
    return this.#finder.findNameOf(text, member);
  }
}

/** The keywords that look at each member, in one pass. */
class MemberChecks {
  readonly #names: Names;
  /** The schema of each name in `#names`; null for one that is only required. */
  readonly #schemas: readonly (Subschema | null)[];
  /** The number of required names, which come first in the list. */
  readonly #required: number;
  readonly #patterns: readonly (readonly [Pattern, Subschema])[];
  readonly #others: Subschema | null;

  constructor(schema: SchemaObject) {
    const properties = schema.named('properties');
    const required = new Names(schema.has('required') ? schema.strings('required') : []).list;
    this.#required = required.length;
    this.#names = new Names([...required, ...properties.map(([name]) => name)]);
    const schemas: (Subschema | null)[] = this.#names.list.map(() => null);
    for (const [name, each] of properties) schemas[this.#names.positionOf(name)] = each;
    this.#schemas = schemas;
    this.#patterns = schema.named('patternProperties').map(([source, each]) => [schema.patterns.get(source), each]);
    this.#others = schema.schema('additionalProperties');
  }

  check(run: CheckRun, object: number): boolean {
    const required = this.#required;
    const isThere = required > 0 ? new Uint8Array(required) : null;
    run.spend(required >> 2);
    let found = 0;
    const fits = everyMember(run, object, (name) => {
      const position = this.#names.find(run.text, name);
      if (position >= 0 && position < required && isThere![position] === 0) {
        isThere![position] = 1;
        found++;
      }
      return this.#memberFits(run, name, position < 0 ? null : this.#schemas[position]!);
    });
    if (found === required || (!fits && !run.isListing)) return fits;
    isThere!.forEach((there, position) => there === 0 && run.failChild(this.#names.list[position]!, REQUIRED, null));
    return false;
  }

  #memberFits(run: CheckRun, name: number, own: Subschema | null): boolean {
    let isNamed = own !== null;
    let fits = own === null || run.childFits(own, name + 1, ~name);
    for (const [pattern, schema] of this.#patterns) {
      if (!matchesPattern(run, pattern, name)) continue;
      isNamed = true;
      if (!run.childFits(schema, name + 1, ~name)) fits = false;
    }
    if (isNamed || this.#others === null) return fits;
    if (this.#others.allowsNothing) return run.failChild(run.text.string(name), UNKNOWN, name + 1);
    return run.childFits(this.#others, name + 1, ~name);
  }
}

/** Compiles the keywords that apply only if a certain member is present. */
function dependencyChecks(schema: SchemaObject): Check[] {
  const required = schema.members('dependentRequired').map(([name, list]) => [name, schema.stringsAt(list)] as const);
  const schemas = schema.named('dependentSchemas');
  schema.subschema.inPlace.push(...schemas.map(([, each]) => each));
  if (required.length + schemas.length === 0) return [];
  const names = new Names([
    ...required.flatMap(([name, others]) => [name, ...others]),
    ...schemas.map(([name]) => name),
  ]);
  return [
    (run, value) => {
      const isThere = new Uint8Array(names.list.length);
      run.spend(isThere.length);
      everyMember(run, value, (member) => {
        const position = names.find(run.text, member);
        if (position >= 0) isThere[position] = 1;
        return true;
      });
      const has = (name: string): boolean => isThere[names.positionOf(name)] === 1;
      let fits = true;
      for (const [name, others] of required) {
        if (!has(name)) continue;
        const expected = `a member that ${JSON.stringify(name)} requires`;
        for (const other of others) if (!has(other)) fits = run.failChild(other, expected, null);
      }
      for (const [name, each] of schemas) if (has(name) && !run.fits(each, value)) fits = false;
      return fits;
    },
  ];
}
