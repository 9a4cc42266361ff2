import type { ExplanationJson, IndexDefinitionJson } from '../../../../src/base/query-json.ts';
import type { AggregateJson, QueryJson } from '../../../../sim/checkers/queries/request-json.ts';
import { parseAggregate, parseQuery } from '../../../../src/encoding/json/query/parse-request.ts';
import type { QueryOptions } from '../../../../src/database/queries/query-options.ts';
import type { QueryWorld } from '../query-world.ts';

/** Sizes that let a test write some thousand rows without a pause. */
export const ROOMY = {
  maxEntryBytes: 128 << 10,
  logSegmentSizeBytes: 1 << 20,
  memtableSizeBytes: 4 << 20,
  tuning: { ringBytes: 1 << 20 },
};

/** Puts the values in batches that fit into an entry, also with their index rows. */
export async function fill(
  world: QueryWorld,
  values: readonly (readonly [string, string])[],
  atOnce = 400,
): Promise<void> {
  for (let i = 0; i < values.length; i += atOnce) await world.fill(values.slice(i, i + atOnce));
}

/** Creates the indexes, and waits until every node can read them. */
export async function createIndexes(
  world: QueryWorld,
  definitions: Record<string, IndexDefinitionJson>,
): Promise<void> {
  const { indexes } = world.nodes[0]!;
  for (const [name, definition] of Object.entries(definitions)) await world.run(indexes.create(name, definition));
  while ((await world.run(indexes.list())).some(({ state }) => state !== 'ready')) await world.scheduler.runFor(20);
  await world.run(Promise.all(world.nodes.map((node) => node.indexes.latest())));
}

export async function explain(
  world: QueryWorld,
  json: QueryJson | AggregateJson,
  options: QueryOptions = {},
): Promise<ExplanationJson> {
  const parse = 'compute' in json ? parseAggregate : parseQuery;
  const request = parse(Buffer.from(JSON.stringify({ ...json, explain: true })));
  return JSON.parse(Buffer.from(await world.run(world.service.query(request, options))).toString()) as ExplanationJson;
}

/** Values under `order:`, whose keys are in the order of their numbers. */
export function valuesOf(count: number, valueOf: (n: number) => unknown, prefix = 'order:'): [string, string][] {
  return Array.from({ length: count }, (_, n) => [prefix + String(n).padStart(5, '0'), JSON.stringify(valueOf(n))]);
}
