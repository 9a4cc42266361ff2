import { runInNewContext } from 'node:vm';
import type { CairnClient, ClientOptions } from '../../../src/client/index.js';

// Calls that the client of release 0.1.0 accepts and a strict client refuses, with what they give
// on the client and node of that release. This file imports no client, so it can run with any.

export interface OldCall {
  readonly name: string;
  /** Beside the endpoints. */
  readonly options?: Partial<ClientOptions>;
  /** All keys of a call begin with `key`. */
  readonly run: (client: CairnClient, key: string) => Promise<unknown>;
  readonly result: unknown;
  readonly warning?: string;
}

/** An argument as a program in JavaScript passes it. */
const untyped = (value: unknown): never => value as never;

/** The text under a key, with its type unless it is JSON, and the hours until it expires. */
async function stored(client: CairnClient, key: string): Promise<string | null> {
  const entry = await client.getRaw(key);
  if (entry === null) return null;
  const type = entry.contentType === 'application/json' ? '' : ` as ${entry.contentType}`;
  const hours = entry.expiresAt && Math.round((entry.expiresAt.getTime() - Date.now()) / 3_600_000);
  return `${Buffer.from(entry.bytes).toString()}${type}${hours === undefined ? '' : ` for ${hours} h`}`;
}

type Run = OldCall['run'];

const put =
  (value: unknown, options?: unknown): Run =>
  async (client, key) => {
    await client.put(key, 'before', { ttlSeconds: 3600 });
    return client.put(key, value, untyped(options)).then(
      () => stored(client, key),
      (error: Error) => (error.name === 'ConflictError' ? 'conflict' : Promise.reject(error)),
    );
  };

const putRaw =
  (options: unknown): Run =>
  async (client, key) => {
    await client.putRaw(key, Buffer.from('[1]'), untyped(options));
    return stored(client, key);
  };

const batchPut =
  (members: object, options?: unknown): Run =>
  async (client, key) => {
    await client.batch([untyped({ put: key, ...members })], untyped(options));
    return stored(client, key);
  };

const range =
  (options: object): Run =>
  async (client, key) => {
    await client.batch([1, 2, 3].map((value) => ({ put: `${key}/${value}`, value })));
    const values = [];
    for await (const { value } of client.range({ prefix: key, ...options })) values.push(value);
    return values;
  };

const withOptions = (options: object, warning?: string): OldCall => ({
  name: `a client with ${Object.entries(options)
    .map(([name, value]) => `${name}: ${value}`)
    .join(', ')}`,
  options,
  run: put(1),
  result: '1',
  ...(warning && { warning }),
});

const [IGNORED, VALUE, NO_TTL] = ['CAIRN_IGNORED_OPTION', 'CAIRN_OPTION_VALUE', 'CAIRN_NO_TTL'];
const BYTES = 'CAIRN_NESTED_BYTES';

export const OLD_CALLS: readonly OldCall[] = [
  { name: 'ttlSeconds above 1e9', run: put(1, { ttlSeconds: 1_080_000_000 }), result: '1 for 300000 h' },
  { name: 'the same in a batch', run: batchPut({ value: 1, ttlSeconds: 1_080_000_000 }), result: '1 for 300000 h' },
  { name: 'an infinite deadline', run: put(1, { deadlineMs: Infinity }), result: '1' },
  { name: 'a deadline beyond timers', run: range({ deadlineMs: Number.MAX_SAFE_INTEGER }), result: [1, 2, 3] },
  { name: 'options that are null', run: put(1, { deadlineMs: null, signal: null, ifAbsent: null }), result: '1' },
  { name: 'an unknown option that is undefined', run: put(1, { tll: undefined }), result: '1' },
  { name: 'a revision as text', run: put(1, { ifRevision: '5' }), result: 'conflict' },
  { name: 'the signal of a polyfill', run: put(1, { signal: new EventTarget() }), result: '1' },
  { name: 'an empty contentType', run: putRaw({ contentType: '' }), result: '[1]' },
  { name: 'an empty contentType in a batch', run: batchPut({ bytes: Buffer.from('1'), contentType: '' }), result: '1' },
  { name: 'contentType null', run: putRaw({ contentType: null }), result: '[1] as application/octet-stream' },
  { name: 'pageItems 0', run: range({ pageItems: 0 }), result: [1, 2, 3] },
  { name: 'a range with nulls', run: range({ limit: null, endKey: null, at: null, reverse: null }), result: [1, 2, 3] },
  withOptions({ backoffMs: 0, maxBackoffMs: 0 }),
  withOptions({ deadlineMs: Infinity, silenceMs: Infinity, maxBackoffMs: Infinity }),
  withOptions({ token: null, clientName: null, maxAttempts: null, routing: null }),

  withOptions({ maxAttempts: 0 }, VALUE),
  withOptions({ deadlineMs: '60000' }, VALUE),
  { name: 'ifAbsent 1', run: put(1, { ifAbsent: 1 }), result: 'conflict', warning: VALUE },
  { name: 'reverse 1', run: range({ reverse: 1 }), result: [3, 2, 1], warning: VALUE },
  { name: 'another consistency', run: range({ consistency: 'strong' }), result: [1, 2, 3], warning: VALUE },
  {
    name: 'a ttl as text in a batch',
    run: batchPut({ value: 1, ttlSeconds: '7200' }),
    result: '1 for 2 h',
    warning: VALUE,
  },

  { name: 'ttlSeconds 0', run: put(1, { ttlSeconds: 0 }), result: '1', warning: NO_TTL },
  { name: 'ttlSeconds null', run: put(1, { ttlSeconds: null }), result: '1', warning: NO_TTL },
  { name: 'ttlSeconds 0 in a batch', run: batchPut({ value: 1, ttlSeconds: 0 }), result: '1', warning: NO_TTL },
  {
    name: 'an infinite ttl in a batch',
    run: batchPut({ value: 1, ttlSeconds: Infinity }),
    result: '1',
    warning: NO_TTL,
  },
  { name: 'ifRevision undefined', run: put(1, { ifRevision: undefined }), result: '1', warning: 'CAIRN_NO_CONDITION' },

  withOptions({ region: 'eu' }, IGNORED),
  { name: 'a number as options', run: put(1, 7), result: '1', warning: IGNORED },
  { name: 'a ttl for a whole batch', run: batchPut({ value: 1 }, { ttlSeconds: 7200 }), result: '1', warning: IGNORED },
  { name: 'contentType beside value', run: batchPut({ value: 1, contentType: 'a/b' }), result: '1', warning: IGNORED },
  {
    name: 'ttlSeconds and expiresAt',
    run: put(1, { ttlSeconds: 7200, expiresAt: new Date(1) }),
    result: '1 for 2 h',
    warning: IGNORED,
  },
  {
    name: 'one options object for all calls',
    async run(client, key) {
      const options = { deadlineMs: 60_000, ttlSeconds: 7200, consistency: 'linearizable', limit: 2 } as const;
      await client.ping(options);
      await client.put(key, 1, options);
      const [one, [many]] = [await client.get(key, options), await client.getMany([key], options)];
      const text = await stored(client, key);
      const { deleted } = await client.delete(key, options);
      return [one?.value, many?.value, text, deleted, await range(options)(client, key)];
    },
    result: [1, 1, '1 for 2 h', true, [1, 2]],
    warning: IGNORED,
  },

  {
    name: 'a nested Buffer',
    run: put({ a: Buffer.of(1, 2) }),
    result: '{"a":{"type":"Buffer","data":[1,2]}}',
    warning: BYTES,
  },
  {
    name: 'nested typed arrays in a batch',
    run: batchPut({ value: [Uint8Array.of(7), Float64Array.of(0.5)] }),
    result: '[{"0":7},{"0":0.5}]',
    warning: BYTES,
  },
  {
    name: 'a key twice in a batch',
    async run(client, key) {
      const results = await client.batch([{ put: key, value: 1 }, { put: `${key}/b`, value: 2 }, { delete: key }]);
      return [results.map(({ error }) => error?.code), await stored(client, key), await stored(client, `${key}/b`)];
    },
    result: [[undefined, undefined, 'invalid_request'], '1', '2'],
    warning: 'CAIRN_DUPLICATE_KEY',
  },
  {
    name: 'a key that ends in half a surrogate pair',
    async run(client, key) {
      await client.put(`${key}\ud83d`, 1);
      return [await stored(client, `${key}\ud83d`), await stored(client, `${key}\ufffd`)];
    },
    result: ['1', '1'],
    warning: 'CAIRN_ILL_FORMED_KEY',
  },
];

/** A strict client takes these too. */
export const CORRECT_CALLS: readonly OldCall[] = [
  {
    name: 'a key of another realm',
    async run(client, key) {
      await client.put(key, 1);
      return (await client.get(runInNewContext('Uint8Array.from(key)', { key: Buffer.from(key) }) as Uint8Array))
        ?.value;
    },
    result: 1,
  },
  {
    name: 'bounds that are longer than a key',
    async run(client, key) {
      const longest = key.padEnd(4096, 'm');
      await client.batch([key, longest, `${key}z`].map((each, value) => ({ put: each, value })));
      const long = longest + '\0'.repeat(100_000);
      const ranges = [{ startKey: long }, { endKey: long }, { endKey: long, reverse: true }, { prefix: long }];
      return Promise.all(
        ranges.map(async (bounds) => {
          const values = [];
          for await (const { value } of client.range({ prefix: key, pageItems: 1, ...bounds })) values.push(value);
          return values;
        }),
      );
    },
    result: [[2], [0, 1], [1, 0], []],
  },
];
