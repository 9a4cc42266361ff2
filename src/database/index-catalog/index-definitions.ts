// The definitions of secondary indexes are part of the set of schemas, because they need the same
// guarantee: once an entry of a partition was written with a set, no later one has an older set.

import { CairnError } from '../../base/errors.ts';
import type { IndexDefinitionJson } from '../../base/query-json.ts';
import { ARRAY_SUFFIX, fieldPath, type IndexDefinition } from '../commands/index-rows.ts';
import { parsePath } from '../../encoding/json/filter/path.ts';
import { invalidQuery } from '../../encoding/json/filter/refusal.ts';

export const MAX_INDEXES = 64;
export const MAX_INDEXES_OVER_KEY = 8;
export const MAX_INDEX_FIELDS = 4;
const MAX_PREFIX_BYTES = 1024;
const MAX_FIELD_BYTES = 1024;
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
const LONE_SURROGATE = /\p{Surrogate}/u;

export type NewIndex = Omit<IndexDefinition, 'id'>;

export function indexNotFound(name: string): CairnError {
  const remedy = '`cairn index list` shows the indexes';
  return new CairnError('index_not_found', `there is no index named ${shown(name)}; ${remedy}`);
}

/** Checks what a user has sent as a definition. Throws `invalid_query`. */
export function parseIndexDefinition(name: string, body: unknown): NewIndex {
  if (!NAME.test(name)) {
    const expected = 'expected an index name of 1 to 64 letters, digits and "._-" that begins with a letter or digit';
    throw new CairnError('invalid_query', `${expected}, found ${shown(name)}`);
  }
  if (typeof body !== 'object' || body === null || Array.isArray(body)) {
    throw invalidQuery('', `expected an object with "prefix" and "fields", found ${shown(body)}`);
  }
  const { prefix, fields, ...others } = body as Record<string, unknown>;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) {
    const where = `/${unknown.replaceAll('~', '~0').replaceAll('/', '~1')}`;
    throw invalidQuery(where, 'expected only the members "prefix" and "fields"');
  }
  if (typeof prefix !== 'string') {
    throw invalidQuery('/prefix', `expected a string ("" for all keys), found ${shown(prefix)}`);
  }
  checkText(prefix, '/prefix', MAX_PREFIX_BYTES);
  return { name, prefix, fields: parseFields(fields) };
}

function parseFields(fields: unknown): readonly string[] {
  if (!Array.isArray(fields) || fields.length < 1 || fields.length > MAX_INDEX_FIELDS) {
    throw invalidQuery('/fields', `expected a list of 1 to ${MAX_INDEX_FIELDS} paths, found ${shown(fields)}`);
  }
  const paths = new Set<string>();
  let hasArray = false;
  return fields.map((field: unknown, i) => {
    const where = `/fields/${i}`;
    if (typeof field !== 'string') throw invalidQuery(where, `expected a path, found ${shown(field)}`);
    checkText(field, where, MAX_FIELD_BYTES);
    const { text, canonical } = parsePath(fieldPath(field, where).text, where);
    if (paths.has(canonical)) throw invalidQuery(where, `the path ${shown(field)} appears twice`);
    if (hasArray && text !== field)
      throw invalidQuery(where, 'only one field of an index may have "[]", which indexes each element of an array');
    paths.add(canonical);
    hasArray ||= text !== field;
    return field;
  });
}

function checkText(text: string, where: string, maxBytes: number): void {
  if (LONE_SURROGATE.test(text)) throw invalidQuery(where, 'expected Unicode text, found half of a surrogate pair');
  const bytes = Buffer.byteLength(text);
  if (bytes > maxBytes) throw invalidQuery(where, `expected at most ${maxBytes} bytes, found ${bytes}`);
}

function shown(value: unknown): string {
  const text = JSON.stringify(value) ?? 'nothing';
  return text.length > 80 ? `${text.slice(0, 80)}...` : text;
}

/** Whether a stored definition can be compiled. It may throw instead of returning false. */
export function isIndexDefinition({ id, name, prefix, fields }: IndexDefinition): boolean {
  for (const field of fields) fieldPath(field, '');
  const hasFields = fields.length >= 1 && fields.length <= MAX_INDEX_FIELDS;
  return Number.isSafeInteger(id) && id > 0 && typeof name === 'string' && typeof prefix === 'string' && hasFields;
}

/**
 * Returns the definitions with a new one, by name, or null if they have it. Throws `index_refused`
 * and `too_large`.
 */
export function withDefinition(
  indexes: readonly IndexDefinition[],
  wanted: IndexDefinition,
): readonly IndexDefinition[] | null {
  const known = indexes.find(({ name }) => name === wanted.name);
  if (known !== undefined) {
    if (meaningOf(known) === meaningOf(wanted)) return null;
    const found = JSON.stringify({ prefix: known.prefix, fields: known.fields });
    const remedy = 'delete it first, or choose another name';
    throw new CairnError('index_refused', `the index "${known.name}" has another definition, ${found}; ${remedy}`);
  }
  const next = [...indexes, wanted].sort((a, b) => (a.name < b.name ? -1 : 1));
  if (next.length > MAX_INDEXES) {
    throw new CairnError(
      'too_large',
      `a cluster can have at most ${MAX_INDEXES} indexes, but would have ${next.length}; delete an index first`,
    );
  }
  for (const { prefix } of next) {
    const { length } = next.filter((each) => prefix.startsWith(each.prefix));
    if (length <= MAX_INDEXES_OVER_KEY) continue;
    const problem = `at most ${MAX_INDEXES_OVER_KEY} indexes can cover the same key`;
    throw new CairnError(
      'too_large',
      `${problem}, but ${length} would cover the keys under ${shown(prefix)}; delete one`,
    );
  }
  return next;
}

/** `a.b` and `/a/b` are the same field. */
export function meaningOf({ prefix, fields }: IndexDefinitionJson): string {
  return JSON.stringify([
    prefix,
    fields.map((field) => [fieldPath(field, '').canonical, field.endsWith(ARRAY_SUFFIX)]),
  ]);
}
