import { CairnError } from '../../base/errors.ts';
import { TextValue } from '../../encoding/json/draft.ts';
import { equalValues } from '../../encoding/json/equal.ts';
import { JsonText } from '../../encoding/json/json-text.ts';
import type { Condition } from '../commands/condition.ts';
import { requireCondition } from '../commands/definition-condition.ts';
import type { IndexDefinition } from '../commands/index-rows.ts';
import { defineSetting, type SettingDefinition } from '../../replication/cluster/settings.ts';
import { indexesInService, kindOfNewIndex, type IndexCatalog } from '../index-catalog/conversion.ts';
import { isIndexDefinition, withDefinition, type NewIndex } from '../index-catalog/index-definitions.ts';

/** In `warn` mode, values that violate the schema are stored and counted. */
export const SCHEMA_MODES = ['enforce', 'warn'] as const;
export type SchemaMode = (typeof SCHEMA_MODES)[number];

/** The schema for the values under a prefix. If several prefixes match a key, the longest prefix applies. */
export interface PrefixSchema {
  readonly prefix: string;
  /** The epoch of the set in which it changed last. */
  readonly version: number;
  readonly mode: SchemaMode;
  /** JSON text. */
  readonly schema: string;
  /** The number that the application has given to this schema. It does not depend on the mode. */
  readonly schemaVersion?: number | undefined;
}

/** All schemas and indexes of the cluster, a cluster setting. */
export interface SchemaSet extends IndexCatalog {
  /** The schemas are sorted by prefix. */
  readonly schemas: readonly PrefixSchema[];
}

export const MAX_SCHEMA_PREFIX_BYTES = 1024;
const MAX_SCHEMAS = 256;
/** The size limit of all schemas together. Every node keeps them in memory. */
const MAX_SET_BYTES = 1 << 20;
const NO_SCHEMAS: SchemaSet = { epoch: 0, schemas: [] };

export function schemaOf(set: SchemaSet | null, prefix: string): PrefixSchema | undefined {
  return set?.schemas.find((each) => each.prefix === prefix);
}

/** Throws `precondition_failed` unless the condition holds for the schema that is stored for the prefix. */
export function requireSchemaCondition(
  condition: Condition | null,
  prefix: string,
  stored: Pick<PrefixSchema, 'version'> | undefined,
): void {
  requireCondition(condition, `the schema of ${JSON.stringify(prefix)}`, stored?.version);
}

/** Compares two JSON texts. Spacing and member order may differ. */
export function isSameSchema(a: string, b: string): boolean {
  const valueOf = (json: string): TextValue => new TextValue(new JsonText(Buffer.from(json)), 0);
  return equalValues(valueOf(a), valueOf(b));
}

/** Whether both have a schema version, and that of `wanted` is lower. */
export function isOutdated({ schemaVersion }: Pick<PrefixSchema, 'schemaVersion'>, stored: PrefixSchema): boolean {
  return schemaVersion !== undefined && schemaVersion < (stored.schemaVersion ?? 0);
}

/** Returns null if nothing changes. Throws `too_large`, and `invalid_schema` if a schema version is reused. */
export function withSchema(set: SchemaSet | null, wanted: Omit<PrefixSchema, 'version'>): SchemaSet | null {
  const { epoch, schemas } = set ?? NO_SCHEMAS;
  const known = schemaOf(set, wanted.prefix);
  if (known !== undefined && isKept(known, wanted)) return null;
  const { prefix, mode, schema } = wanted;
  const keepsVersion = known?.schemaVersion !== undefined && isSameSchema(known.schema, schema);
  const schemaVersion = wanted.schemaVersion ?? (keepsVersion ? known.schemaVersion : undefined);
  const others = schemas.filter((each) => each !== known);
  const next = [...others, { prefix, version: epoch + 1, mode, schema, ...(schemaVersion && { schemaVersion }) }];
  const bytes = next.reduce((sum, each) => sum + Buffer.byteLength(each.schema), 0);
  if (next.length > MAX_SCHEMAS || bytes > MAX_SET_BYTES) {
    const problem = `a cluster can have at most ${MAX_SCHEMAS} schemas with ${MAX_SET_BYTES} bytes in total`;
    throw new CairnError(
      'too_large',
      `${problem}, but would have ${next.length} with ${bytes} bytes; delete or shorten a schema`,
    );
  }
  return { ...set, epoch: epoch + 1, schemas: next.sort((a, b) => (a.prefix < b.prefix ? -1 : 1)) };
}

/** An equal schema version does not even change the mode, so that a restart cannot undo an operator's choice. */
function isKept(stored: PrefixSchema, wanted: Omit<PrefixSchema, 'version'>): boolean {
  const { prefix, mode, schema, schemaVersion } = wanted;
  if (schemaVersion === undefined) return stored.mode === mode && stored.schema === schema;
  if (schemaVersion !== stored.schemaVersion) return isOutdated(wanted, stored);
  if (isSameSchema(stored.schema, schema)) return true;
  const problem = `${JSON.stringify(prefix)} already has a different schema with the schema version ${schemaVersion}`;
  throw new CairnError('invalid_schema', `${problem}; use a higher schema version`);
}

/** Returns null if there is no schema for the prefix. */
export function withoutSchema(set: SchemaSet | null, prefix: string): SchemaSet | null {
  const known = schemaOf(set, prefix);
  if (set === null || known === undefined) return null;
  return { ...set, epoch: set.epoch + 1, schemas: set.schemas.filter((each) => each !== known) };
}

export function indexNamed(set: SchemaSet | null, name: string): IndexDefinition | undefined {
  return indexesInService(set).find((each) => each.name === name);
}

/**
 * Returns null if the set has this index. `hasVersion` is true from cluster version 22 on. Throws `index_refused` and
 * `too_large`.
 */
export function withIndex(set: SchemaSet | null, wanted: NewIndex, hasVersion: boolean): SchemaSet | null {
  const before = set ?? NO_SCHEMAS;
  const epoch = before.epoch + 1;
  const inService = indexesInService(set);
  const indexes = withDefinition(inService, { ...wanted, id: epoch, ...kindOfNewIndex(set, hasVersion) });
  const hidden = before.indexes?.filter((each) => !inService.includes(each)) ?? [];
  return indexes === null ? null : { ...before, epoch, indexes: [...indexes, ...hidden] };
}

/** Returns null if no index has this id. A text index and its successor are removed together. */
export function withoutIndex(set: SchemaSet | null, id: number): SchemaSet | null {
  const name = set?.indexes?.find((each) => each.id === id)?.name;
  if (set?.indexes === undefined || name === undefined) return null;
  return { ...set, epoch: set.epoch + 1, indexes: set.indexes.filter((each) => each.name !== name) };
}

export const SCHEMA_SET: SettingDefinition<SchemaSet> = defineSetting({
  name: 'schemas',
  expected: 'an epoch and a list of schemas',
  isValid: ({ schemas, indexes = [] }) =>
    schemas.every((each) => isPrefixSchema(each) && Number.isSafeInteger(each.version)) &&
    indexes.every(isIndexDefinition),
  mirrorRefuses: 'a change of schemas or indexes',
  // A restore sets schemas one by one, in step with the values that they check, and indexes last.
  backup: { members: (set) => backupMembers(set ?? NO_SCHEMAS) },
});

function backupMembers(set: SchemaSet): object {
  const indexes = indexesInService(set);
  const members = {
    schemas: set.schemas.map(({ prefix, mode, schema, schemaVersion }) => ({
      prefix,
      mode,
      schema,
      ...(schemaVersion && { schemaVersion }),
    })),
  };
  if (indexes.length === 0) return members;
  return { ...members, indexes: indexes.map(({ name, prefix, fields }) => ({ name, prefix, fields })) };
}

export function isPrefixSchema({ prefix, mode, schema, schemaVersion = 1 }: Omit<PrefixSchema, 'version'>): boolean {
  const isVersion = Number.isSafeInteger(schemaVersion) && schemaVersion > 0;
  return typeof prefix === 'string' && typeof schema === 'string' && SCHEMA_MODES.includes(mode) && isVersion;
}
