// Client generators read a JSON schema more narrowly than validators do. A plain integer gets 32 bits in Java and Go,
// which no revision fits, and an object without properties accepts no member in TypeScript. This pass over the whole
// description spells out what JSON Schema implies, so that no operation has to remember it.

import type { Schema } from './openapi-parts.ts';

const MAX_INT32 = 2 ** 31 - 1;

/** Returns a copy of a part of the description, whose schemas accept the same values as before. */
export function withExplicitTypes(part: Schema): Schema {
  // Operations share most of their parts, and each is copied only once.
  const copies = new Map<object, Schema>();
  const copyOf = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return value.map(copyOf);
    if (copies.has(value)) return copies.get(value);
    const copy = impliedKeywords(value as Schema);
    for (const [name, member] of Object.entries(value)) copy[name] = name === 'examples' ? member : copyOf(member);
    copies.set(value, copy);
    return copy;
  };
  return copyOf(part) as Schema;
}

/** Returns no keywords for a part that is not a schema. */
function impliedKeywords({ type, maximum, properties, enum: values, const: value }: Schema): Record<string, unknown> {
  const keywords: Record<string, unknown> = {};
  const types: unknown[] = Array.isArray(type) ? type : [type];
  if (types.includes('integer')) {
    keywords['format'] = typeof maximum === 'number' && maximum <= MAX_INT32 ? 'int32' : 'int64';
  }
  if (types.includes('number')) keywords['format'] = 'double';
  if (types.includes('object') && properties === undefined) keywords['additionalProperties'] = true;
  const choices: unknown[] = Array.isArray(values) ? values : [value];
  if (choices.every((choice) => typeof choice === 'string')) keywords['type'] = 'string';
  return keywords;
}
