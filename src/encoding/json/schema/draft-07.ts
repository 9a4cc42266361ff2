// Many tools write JSON Schema draft-07, and most of their schemas mean the same in 2020-12. Such a schema is stored
// with the `$schema` of 2020-12, so nodes, mirrors and restores of earlier releases can enforce it too. A keyword whose
// meaning differs is rejected, because Cairn would otherwise check something else than the author has written.

import { CairnError, type Violation } from '../../../base/errors.ts';
import { findValue } from '../find.ts';
import { JsonText } from '../json-text.ts';
import { parsePointer, pointerTo, shortened } from '../pointer.ts';
import { MAX_VIOLATIONS } from './check-run.ts';
import { invalidSchema, MAX_SCHEMA_BYTES } from './compile.ts';
import { DIALECT, VALIDATING_KEYWORDS } from './meta-schema.ts';
import { innerSchemas, keywordsOf, objectEntries, type Inner } from './schema-object.ts';

const DRAFT_07 = /^https?:\/\/json-schema\.org\/draft-07\/schema#?$/;
const LATER_KEYWORD = /^(?:prefixItems|m(?:in|ax)Contains|dependent.*|unevaluated.*|\$dynamicRef)$/;
const IN_2020 = `set "$schema" to ${DIALECT}`;

/** Returns any other schema unchanged. `schema` must be valid JSON. Throws `invalid_schema`. */
export function convertDraft07(schema: string): string {
  const bytes = Buffer.from(schema);
  if (bytes.length > MAX_SCHEMA_BYTES) return schema;
  const text = new JsonText(bytes);
  if (!text.isObject(0) || !isDraft07(text, keywordsOf(text, 0).get('$schema'))) return schema;
  const violations: Violation[] = [];
  const dialects: number[] = [];
  for (const { value, steps } of schemasOf(text)) {
    const hasReference = keywordsOf(text, value).has('$ref');
    for (const [keyword, argument] of objectEntries(text, value)) {
      if (keyword === '$schema' && isDraft07(text, argument)) dialects.push(argument);
      const isIgnored = hasReference && (VALIDATING_KEYWORDS.has(keyword) || (keyword === '$id' && value !== 0));
      const message = isIgnored
        ? `draft-07 ignores "${keyword}" beside "$ref"; remove it, or move "$ref" into "allOf"`
        : differenceOf(text, keyword, argument);
      if (message !== null) violations.push({ path: shortened(pointerTo([...steps, keyword])), message });
    }
  }
  if (violations.length > 0) throw invalidSchema(violations.slice(0, MAX_VIOLATIONS));
  const starts = [0, ...dialects.sort((a, b) => a - b).map((value) => text.end(value))];
  const ends = dialects.map((value) => text.start(value));
  return starts.map((start, i) => bytes.toString('utf8', start, ends[i])).join(`"${DIALECT}"`);
}

function isDraft07(text: JsonText, dialect: number | undefined): boolean {
  return dialect !== undefined && text.isString(dialect) && DRAFT_07.test(text.string(dialect));
}

/** Returns null if the keyword means the same in both drafts. */
function differenceOf(text: JsonText, keyword: string, argument: number): string | null {
  if (keyword === 'items' && text.isArray(argument)) {
    const remedy = 'rename it to "prefixItems" and any "additionalItems" to "items"';
    return `a list in "items" is not supported; ${remedy}, and ${IN_2020}`;
  }
  if (keyword === 'dependencies') {
    return `"dependencies" is not supported; use "dependentRequired" or "dependentSchemas", and ${IN_2020}`;
  }
  if (keyword === '$id' && text.isString(argument) && /#./.test(text.string(argument))) {
    return `a fragment in "$id" is not supported; use "$anchor", and ${IN_2020}`;
  }
  const isLater = VALIDATING_KEYWORDS.has(keyword) && LATER_KEYWORD.test(keyword);
  return isLater ? `draft-07 ignores "${keyword}"; remove it, or ${IN_2020}` : null;
}

/** Finds the schemas that are objects. A reference can lead to a schema under an unknown keyword. */
function schemasOf(text: JsonText): Iterable<Inner> {
  const found = new Map<number, Inner>([[0, { value: 0, steps: [] }]]);
  // The loop also visits the entries that it adds.
  for (const { value, steps } of found.values()) {
    const keywords = keywordsOf(text, value);
    const inner = innerSchemas(text, keywords).map((each) => ({ ...each, steps: [...steps, ...each.steps] }));
    for (const each of [...inner, ...referredBy(text, keywords.get('$ref'))]) {
      if (text.isObject(each.value)) found.set(each.value, each);
    }
  }
  return found.values();
}

function referredBy(text: JsonText, reference: number | undefined): Inner[] {
  if (reference === undefined || !text.isString(reference)) return [];
  try {
    const pointer = parsePointer(decodeURIComponent(text.string(reference).split('#')[1] ?? ''));
    const value = findValue(text, pointer);
    return value === null ? [] : [{ value, steps: pointer.steps }];
  } catch (error) {
    // The compiler reports a malformed reference.
    if (error instanceof URIError || error instanceof CairnError) return [];
    throw error;
  }
}
