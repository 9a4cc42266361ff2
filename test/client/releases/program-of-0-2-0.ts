// A program that compiles with the types of release 0.2.0. The build checks it against today's.
// Do not change it to make it compile: that would be a break.
import {
  MirrorError,
  QueryError,
  type AggregateOptions,
  type AggregateResult,
  type CairnClient,
  type Explanation,
  type Filter,
  type FilteredWatchEvent,
  type KeyItem,
  type QueryOptions,
  type RawFilteredWatchEvent,
  type WatchEvent,
} from '../../../src/client/index.js';
import type { Change, Plugin, TriggerHandler, TriggerOptions } from '../../../src/plugins/runtime/index.js';

interface Order {
  readonly total: number;
}

/** Only an object type can be extended, not a union. */
export interface SeenEvent extends FilteredWatchEvent<Order> {
  readonly seenAt: Date;
}

const filter: Filter = { total: { $gt: 100n }, createdAt: { $lt: new Date(0) } };

export async function ask(client: CairnClient): Promise<[number[], KeyItem[], AggregateResult, Explanation]> {
  const query: QueryOptions = { prefix: 'order:', filter, sort: ['-total'], index: true, limit: 10, timeout: 5 };
  const totals: number[] = [];
  for await (const { value } of client.query<Order>(query)) totals.push(value.total);
  const keys: KeyItem[] = [];
  for await (const item of client.query({ ...query, keysOnly: true })) keys.push(item);
  const aggregate: AggregateOptions = { prefix: 'order:', groupBy: ['status'], compute: { sum: { $sum: 'total' } } };
  return [totals, keys, await client.aggregate(aggregate), await client.explain(query)];
}

export async function follow(client: CairnClient): Promise<[SeenEvent[], RawFilteredWatchEvent[], number]> {
  const seen: SeenEvent[] = [];
  let sum = 0;
  for await (const event of client.watch<Order>({ prefix: 'order:', filter })) {
    sum += event.value?.total ?? 0;
    if (event.type === 'leave') seen.push({ ...event, seenAt: new Date() });
  }
  const raw: RawFilteredWatchEvent[] = [];
  for await (const event of client.watchRaw({ prefix: 'order:', filter })) raw.push(event);
  return [seen, raw, sum];
}

export function eventForTests(type: WatchEvent['type']): WatchEvent<Order> {
  return { type, key: '', keyBytes: new Uint8Array(0), revision: 1 };
}

export function describe(error: unknown): string | undefined {
  if (error instanceof QueryError) return error.path;
  return error instanceof MirrorError ? error.code : undefined;
}

export function setUp(plugin: Plugin): void {
  plugin.route('GET', '/orders/:id', ({ params, cairn }) => cairn.get(`order:${params['id']}`));
  const options: TriggerOptions = { prefix: 'order:', filter: { total: { $gt: 100 } } };
  plugin.trigger('large', options, (changes: readonly Change[]) => {
    for (const { type, key, value, revision } of changes) plugin.log.info({ type, key, value, revision }, 'a change');
  });
}

/** The unit tests of a plugin call its handlers with changes of their own. */
export function triggerForTests(changes: readonly Change<never>[], other: TriggerHandler): Plugin['trigger'] {
  return (_name, _options, handler) => void [handler(changes), other(changes)];
}
