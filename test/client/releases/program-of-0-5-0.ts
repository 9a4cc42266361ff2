// A program that compiles with the types of release 0.5.0. The build checks it against today's.
// Do not change it to make it compile: that would be a break.
import type {
  CairnClient,
  FilteredCountOptions,
  IncrementOptions,
  Index,
  Page,
  Projected,
  QueryPageOptions,
  RangeItem,
  RangePageOptions,
  SchemaChange,
  SchemaEntry,
  SchemaOptions,
  TransactionIncrementOptions,
  TransactionPatchOptions,
} from '../../../src/client/index.js';

interface Player {
  readonly name: string;
  readonly score: number;
}

/** Only an object type can be extended, not a union. */
export interface NamedQuery extends QueryPageOptions {
  readonly name: string;
}

const prefix = 'player:';

export function players(client: CairnClient, after: string | null): Promise<Page<RangeItem<Player>>> {
  const options: RangePageOptions = { prefix, limit: 20, reverse: true, after };
  return client.rangePage<Player>(options);
}

export function bestNames(client: CairnClient): Promise<Page<RangeItem<Projected<Player>>>> {
  return client.queryPage<Player>({ prefix, sort: ['-score'], fields: ['name'], limit: 10 });
}

export function nextLink({ cursor }: Page<unknown>): string | null {
  return cursor === null ? null : `/players?after=${cursor}`;
}

export async function addPoints(client: CairnClient, key: string): Promise<number> {
  const options: IncrementOptions = { path: 'score', by: 2, ttlSeconds: 60 };
  const score: number = await client.increment(key, options);
  const better: FilteredCountOptions = { prefix, filter: { score: { $gt: score } } };
  return (await client.count(better)).count;
}

export async function change(client: CairnClient, key: string, other: string): Promise<Date> {
  const patch: TransactionPatchOptions = { ttlSeconds: 0 };
  const increment: TransactionIncrementOptions = { path: 'score', by: -1, ttlSeconds: 60 };
  await client.transaction((tx) => {
    tx.patch(key, { name: 'Ann' }, patch);
    tx.increment(other, increment);
  });
  const { revision } = await client.txn({
    success: [
      { touch: key, ttlSeconds: 60 },
      { increment: other, path: '/stats/games', createParents: true, ttlSeconds: 60 },
    ],
  });
  return client.timeOf(revision);
}

export async function migrate(client: CairnClient): Promise<[SchemaChange, SchemaEntry[], Index, Index[]]> {
  const options: SchemaOptions = { mode: 'warn' };
  await client.createIndex('by-score', { prefix, fields: ['score'] });
  const changed = await client.setSchema(prefix, { type: 'object' }, options);
  return [changed, await client.listSchemas(), await client.waitForIndex('by-score'), await client.listIndexes()];
}

export async function revert(client: CairnClient): Promise<boolean[]> {
  return [(await client.deleteIndex('by-score')).deleted, (await client.deleteSchema(prefix)).deleted];
}

export function follow(client: CairnClient, outages: Error[]): AsyncIterable<unknown> {
  return client.watch({ prefix, onOutage: (error) => outages.push(error) });
}

/** The unit tests of a program make results of their own, so a result must not get a new required member. */
export function resultsForTests(cursor: string): { page: Page<Player>; change: SchemaChange; entry: SchemaEntry } {
  return {
    page: { items: [], revision: 1, cursor },
    change: { version: 1 },
    entry: { prefix, version: 1, mode: 'enforce', schema: true },
  };
}
