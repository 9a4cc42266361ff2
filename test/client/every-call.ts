import type { BinaryClient } from '../../src/client/client.ts';
import type { CallOptions } from '../../src/client/options.ts';
import type { Transaction } from '../../src/client/transactions/transaction.ts';

type Method = keyof BinaryClient & string;
type Calls = { readonly [Name in Method]?: Parameters<BinaryClient[Name]> };

const bytes = (text: string): Buffer => Buffer.from(text);
const date = (): Date => new Date(4e12);

/** The arguments of each method of the client that has any. They are mutable wherever that is possible. */
export function everyCall(call: CallOptions): Required<Omit<Calls, 'connect' | 'close'>> {
  const stale = { ...call, consistency: 'stale', at: 5, minRevision: 3 } as const;
  const range = { ...stale, prefix: bytes('a'), startKey: bytes('a'), endKey: bytes('az') };
  const selection = { ...call, prefix: 'a', filter: { tags: { $in: ['x', date()] } } };
  const query = { ...selection, ...stale, sort: ['n'], fields: ['n'], limit: 5 };
  const aggregate = { ...selection, groupBy: ['n'], compute: { sum: { $sum: 'n' } } };
  const txn = {
    compare: [
      { key: bytes('a'), value: bytes('1') },
      { key: bytes('a'), filter: bytes('{}') },
      { prefix: bytes('b'), unchangedSince: 5 },
    ],
    success: [
      { put: bytes('a'), bytes: bytes('2'), expiresAt: date() },
      { patch: bytes('b'), changes: bytes('{}') },
      { update: bytes('b'), changes: bytes('{"$inc":{"n":1}}'), upsert: true },
      { increment: bytes('c') },
      { append: 'e', counter: bytes('e'), bytes: bytes('3'), expiresAt: date() },
      { touch: bytes('d'), ttlSeconds: 5 },
    ],
    failure: [{ get: bytes('a') }, { delete: bytes('b') }],
  };
  return {
    get: [bytes('a'), { ...call }],
    getRaw: [bytes('a'), { ...stale }],
    getMany: [[bytes('a'), 'b'], { ...call }],
    getManyRaw: [[bytes('a')], { ...stale }],
    put: [bytes('a'), Float64Array.of(1.5), { ...call, expiresAt: date(), ifRevision: 5 }],
    putRaw: [bytes('a'), bytes('1'), { ...call, contentType: 'application/json' }],
    patch: [bytes('a'), bytes('{"n":1}'), { ...call, ttlSeconds: 5 }],
    update: [bytes('a'), bytes('{"$inc":{"n":1}}'), { ...call, upsert: true }],
    touch: [bytes('a'), { ...call, ttlSeconds: 5 }],
    increment: [bytes('a'), { ...call, by: 2, path: 'n' }],
    append: ['a', bytes('1'), { ...call, counter: bytes('a'), expiresAt: date() }],
    delete: [bytes('a'), { ...call, ifRevision: 5 }],
    batch: [
      [
        ...['a', 'b', 'c', 'd'].map((key) => ({ put: bytes(key), value: Uint8Array.of(1).buffer })),
        { put: 'e', bytes: bytes('1'), expiresAt: date() },
        { put: 'f', value: { n: [1] } },
        { delete: bytes('g') },
      ],
      { ...call },
    ],
    transaction: [async (tx: Transaction) => tx.put('a', (await tx.get('b'))!.value), { ...call }],
    txn: [structuredClone(txn), { ...call }],
    txnRaw: [txn, { ...call }],
    range: [{ ...range, limit: 5 }],
    rangeRaw: [{ ...range, reverse: true }],
    rangeKeys: [{ ...range }],
    rangePage: [{ ...range, limit: 5 }],
    list: [{ ...stale, prefix: bytes('a'), delimiter: bytes('/'), limit: 5 }],
    count: [{ ...range }],
    query: [{ ...query, keysOnly: true }],
    queryPage: [{ ...query, keysOnly: true }],
    queryRaw: [{ ...query, filter: bytes('{"n":1}') }],
    aggregate: [{ ...aggregate }],
    aggregateRaw: [{ ...aggregate }],
    explain: [{ ...query }],
    deleteRange: [{ ...call, startKey: bytes('a'), endKey: bytes('b') }],
    patchMany: [{ ...selection, patch: { n: 1 }, dryRun: true }],
    updateMany: [{ ...selection, update: { $push: { log: date() } }, dryRun: true }],
    updateOne: [{ ...call, prefix: 'a', filter: { n: 1 }, sort: ['n'], update: { $push: { log: date() } } }],
    deleteMany: [{ ...selection, dryRun: false }],
    createIndex: ['by-n', { prefix: 'a', fields: ['n'] }, { ...call }],
    waitForIndex: ['by-n', { ...call }],
    listIndexes: [{ ...call }],
    deleteIndex: ['by-n', { ...call }],
    setSchema: ['a', bytes('{"type":"object"}'), { ...call, mode: 'warn' }],
    listSchemas: [{ ...call }],
    deleteSchema: ['a', { ...call }],
    rights: [{ ...call }],
    versions: [bytes('a'), { ...call, limit: 5 }],
    versionsRaw: [bytes('a'), { ...call, limit: 5 }],
    watch: [{ ...selection, prefix: [bytes('a'), 'b'], since: 5 }],
    watchRaw: [{ ...call, key: bytes('a'), previous: true }],
    lock: ['a', { ...(call.signal && { signal: call.signal }), holder: 'me', ttlSeconds: 5 }, () => 1],
    elect: ['a', { address: ['here'] }, { ...(call.signal && { signal: call.signal }), holder: 'me', ttlSeconds: 5 }],
    leader: ['a', { ...call }],
    leaders: ['a', { ...call }],
    timeOf: [5, { ...call }],
    ping: [{ ...call }],
  };
}

export const METHODS = Object.keys(everyCall({})) as (keyof ReturnType<typeof everyCall>)[];

export function begin(client: BinaryClient, method: Method, parameters: readonly unknown[]): unknown {
  return (client[method] as (...all: readonly unknown[]) => unknown)(...parameters);
}

/** The result of a call, or the first item of a call that returns a generator. */
export async function resultOf(begun: unknown): Promise<unknown> {
  if (begun instanceof Promise) return begun;
  for await (const item of begun as AsyncIterable<unknown>) return item;
  return undefined;
}
