// A mirror has the schemas and indexes of its source, but numbers its indexes itself. An id names
// rows, and after a forced promotion two sources may have used one id for different definitions.
// So an index keeps its id, and its rows, for as long as its name and definition stay.
import { isIndexDefinition, meaningOf, type NewIndex } from '../index-catalog/index-definitions.ts';
import { indexesInService, kindOfNewIndex } from '../index-catalog/conversion.ts';
import { isPrefixSchema, type PrefixSchema, type SchemaSet } from './schema-set.ts';

/** What a source tells its mirrors. */
export interface CopiedSchemas {
  readonly schemas: readonly PrefixSchema[];
  readonly indexes: readonly NewIndex[];
}

/** A version may become the epoch, and so the id of an index, which must stay below 2^30. */
const MAX_VERSION = 2 ** 29;

export function exportSchemas(set: SchemaSet | null): CopiedSchemas {
  const indexes = indexesInService(set).map(({ name, prefix, fields }) => ({ name, prefix, fields }));
  return { schemas: set?.schemas ?? [], indexes };
}

/** Returns a mirror's set after it adopts `copied`, or null if nothing changes. `hasVersion` is as in `withIndex`. */
export function adoptSchemas(current: SchemaSet | null, copied: CopiedSchemas, hasVersion: boolean): SchemaSet | null {
  if (JSON.stringify(exportSchemas(current)) === JSON.stringify(copied)) return null;
  const before = current?.epoch ?? 0;
  // A partition builds the indexes whose ids lie above the epoch that it had adopted.
  let lastId = before;
  const indexes = copied.indexes.flatMap(({ name, prefix, fields }) => {
    const meaning = meaningOf({ prefix, fields });
    // During a conversion, these are a text index and its successor.
    const known = current?.indexes?.filter((each) => each.name === name && meaningOf(each) === meaning) ?? [];
    if (known.length > 0) return known.map((each) => ({ ...each, fields }));
    return { name, prefix, fields, id: ++lastId, ...kindOfNewIndex(current, hasVersion) };
  });
  // Users see the source's versions, and these must continue rising after a promotion.
  const epoch = Math.max(before + 1, lastId, ...copied.schemas.map(({ version }) => version));
  const hasHadIndexes = indexes.length > 0 || current?.indexes !== undefined;
  return { ...current, epoch, schemas: copied.schemas, ...(hasHadIndexes && { indexes }) };
}

/** Checks parsed JSON, and may throw instead of returning false. */
export function isCopiedSchemas({ schemas, indexes }: CopiedSchemas): boolean {
  return (
    schemas.every((each) => isPrefixSchema(each) && Number.isInteger(each.version) && each.version <= MAX_VERSION) &&
    indexes.every((each) => isIndexDefinition({ ...each, id: 1 })) &&
    new Set(indexes.map(({ name }) => name)).size === indexes.length
  );
}
