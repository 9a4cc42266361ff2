import type { Check } from './check-run.ts';
import { everyMember } from './object-checks.ts';
import type { SchemaObject } from './schema-object.ts';

/** The keywords that apply other schemas to the same value. */
export function combiningChecks(schema: SchemaObject): Check[] {
  const checks: Check[] = [];
  const { inPlace } = schema.subschema;
  for (const each of schema.schemas('allOf')) {
    inPlace.push(each);
    checks.push((run, value) => run.fits(each, value));
  }
  for (const [keyword, maxFitting] of [
    ['anyOf', Infinity],
    ['oneOf', 1],
  ] as const) {
    const alternatives = schema.schemas(keyword);
    if (alternatives.length === 0) continue;
    inPlace.push(...alternatives);
    const expected = `a value that fits ${maxFitting === 1 ? 'exactly ' : ''}one of ${alternatives.length} alternatives`;
    checks.push((run, value) => {
      let count = 0;
      // Try every alternative, because each match contributes to the evaluated set.
      for (const each of alternatives) if (run.probe(each, value)) count++;
      if (count === 0) return run.failAlternatives(alternatives, expected, value);
      return count <= maxFitting || run.fail(`${expected}, not ${count}`, value);
    });
  }
  const not = schema.schema('not');
  if (not !== null) {
    inPlace.push(not);
    checks.push((run, value) => {
      const { length } = run.evaluated;
      const fits = run.probe(not, value);
      run.evaluated.length = length;
      return !fits || run.fail('a value that does not fit "not"', value);
    });
  }
  const [condition, then, otherwise] = ['if', 'then', 'else'].map((keyword) => schema.schema(keyword));
  if (condition) {
    inPlace.push(...[condition, then, otherwise].filter((each) => each !== null && each !== undefined));
    checks.push((run, value) => {
      const next = run.probe(condition, value) ? then : otherwise;
      return !next || run.fits(next, value);
    });
  }
  return checks;
}

/** Compiles `unevaluatedItems` and `unevaluatedProperties`. */
export function unevaluatedChecks(schema: SchemaObject): Check[] {
  const checks: Check[] = [];
  const items = schema.schema('unevaluatedItems');
  if (items !== null) {
    checks.push((run, value, mark) => {
      const { text } = run;
      if (!text.isArray(value)) return true;
      const seen = new Set(run.evaluated.slice(mark));
      run.spend(seen.size);
      let fits = true;
      const end = text.next(value);
      for (let item = value + 1, i = 0; item < end; item = text.next(item), i++) {
        if (!seen.has(item) && !run.childFits(items, item, i)) fits = false;
        if (!fits && !run.isListing) break;
      }
      return fits;
    });
  }
  const members = schema.schema('unevaluatedProperties');
  if (members !== null) {
    checks.push((run, value, mark) => {
      if (!run.text.isObject(value)) return true;
      const seen = new Set(run.evaluated.slice(mark));
      run.spend(seen.size);
      return everyMember(run, value, (name) => seen.has(name + 1) || run.childFits(members, name + 1, ~name));
    });
  }
  return checks;
}
