import { canonicalText } from '../equal.ts';
import type { Check, CheckRun } from './check-run.ts';
import type { SchemaObject } from './schema-object.ts';

/** Comparing items takes longer than other checks. */
const STEPS_PER_UNIQUE_BYTE = 4;

export function arrayChecks(schema: SchemaObject): Check[] {
  const checks = [...sizeCheck(schema, 'Items'), ...itemsCheck(schema), ...containsCheck(schema)];
  if (schema.has('uniqueItems') && schema.text.source(schema.position('uniqueItems')) === 'true') {
    checks.push(checkUnique);
  }
  return checks.map((check) => (run, value, mark) => !run.text.isArray(value) || check(run, value, mark));
}

/** Bounds the number of items of an array, or of members of an object. */
export function sizeCheck(schema: SchemaObject, of: 'Items' | 'Properties'): Check[] {
  const [min, max] = [schema.count(`min${of}`, 0), schema.count(`max${of}`, Infinity)];
  if (min === 0 && max === Infinity) return [];
  const [kind, parts] = of === 'Items' ? ['an array of', 'items'] : ['an object with', 'members'];
  return [
    (run, value) => {
      const { length } = run.text.children(value);
      run.spend(length >> 2);
      return length < min
        ? run.fail(`${kind} at least ${min} ${parts}`, value)
        : length <= max || run.fail(`${kind} at most ${max} ${parts}`, value);
    },
  ];
}

function itemsCheck(schema: SchemaObject): Check[] {
  const first = schema.schemas('prefixItems');
  const others = schema.schema('items');
  if (first.length === 0 && others === null) return [];
  return [
    (run, value) => {
      const { text } = run;
      const end = text.next(value);
      let fits = true;
      for (let item = value + 1, i = 0; item < end; item = text.next(item), i++) {
        const own = first[i] ?? others;
        if (own === null) break;
        if (!run.childFits(own, item, i)) fits = false;
        if (!fits && !run.isListing) break;
      }
      return fits;
    },
  ];
}

function containsCheck(schema: SchemaObject): Check[] {
  const wanted = schema.schema('contains');
  if (wanted === null) return [];
  const [min, max] = [schema.count('minContains', 1), schema.count('maxContains', Infinity)];
  return [
    (run, value) => {
      const { text } = run;
      let count = 0;
      const end = text.next(value);
      for (let item = value + 1; item < end; item = text.next(item)) if (run.childProbe(wanted, item)) count++;
      return count < min
        ? run.fail(`an array with at least ${min} items that fit "contains"`, value)
        : count <= max || run.fail(`an array with at most ${max} items that fit "contains"`, value);
    },
  ];
}

function checkUnique(run: CheckRun, value: number): boolean {
  const { text } = run;
  run.spend((text.end(value) - text.start(value)) * STEPS_PER_UNIQUE_BYTE);
  const seen = new Set<string>();
  const end = text.next(value);
  let fits = true;
  for (let item = value + 1, i = 0; item < end; item = text.next(item), i++) {
    const canonical = canonicalText(text, item);
    if (seen.has(canonical)) fits = run.failChild(String(i), 'a unique item', item);
    if (!fits && !run.isListing) break;
    seen.add(canonical);
  }
  return fits;
}
