import { SCHEMA_SET, type SchemaSet } from '../../../src/database/schemas/schema-set.ts';
import type { Node } from '../../../src/server/node/node.ts';

/** The stages of src/database/index-catalog/conversion.ts, in their order. Successors exist from `building` on. */
export const STAGES = ['old version', 'upgraded', 'building', 'switched', 'ended'] as const;

export type Stage = (typeof STAGES)[number];

export function schemaSetOf({ settings }: Node): SchemaSet | null {
  return settings.all.find(({ definition }) => definition.name === SCHEMA_SET.name)!.current as SchemaSet | null;
}

/** The stage as far as the node has heard. A node that has heard of no index cannot know of an end. */
export function stageOf(node: Node): Stage {
  const { indexes = [], switched } = schemaSetOf(node) ?? {};
  if (switched !== undefined) return 'switched';
  const successors = indexes.filter(({ ordersTimes }) => ordersTimes).length;
  if (successors > 0) return successors === indexes.length ? 'ended' : 'building';
  return node.version.has('ordered-times') ? 'upgraded' : 'old version';
}
