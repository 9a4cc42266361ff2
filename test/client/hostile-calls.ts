import {
  CairnClient,
  type BatchOperation,
  type CountOptions,
  type DeleteRangeOptions,
  type ListOptions,
  type RangeOptions,
  type TouchOptions,
  type Transaction,
  type TxnCompare,
  type TxnOperation,
  type WatchOptions,
} from '../../src/client/index.ts';

// A program of its own, as a user's: `node hostile-calls.ts PORT`. It calls every method with every
// hostile argument and prints what became of each call. Whatever is thrown outside of a promise
// ends it, with its message on stderr.

export interface CallReport {
  readonly call: string;
  readonly outcome: 'rejected' | 'resolved' | 'threw';
  readonly error: string;
}

function throwing(): never {
  throw new Error('thrown by the argument');
}

const cyclic: { self?: unknown } = {};
cyclic.self = cyclic;

const OF_NO_TYPE = {
  null: null,
  number: 42,
  NaN,
  boolean: true,
  bigint: 10n,
  symbol: Symbol('s'),
  function: throwing,
  array: [1],
  map: new Map([['a', 1]]),
  promise: Promise.resolve('forgotten await'),
  'throwing proxy': new Proxy({}, { get: throwing, ownKeys: throwing, getPrototypeOf: throwing, has: throwing }),
};
/** Two holes: `map` passes over them. */
const HOLES: unknown[] = [];
HOLES.length = 2;
const NO_KEYS = {
  ...OF_NO_TYPE,
  undefined,
  object: {},
  'empty text': '',
  'empty bytes': new Uint8Array(0),
  'half a surrogate pair': '\ud800',
  '5,000 bytes': 'k'.repeat(5000),
};
const NO_VALUES = {
  undefined,
  NaN,
  Infinity,
  symbol: Symbol('s'),
  function: throwing,
  map: new Map([['a', 1]]),
  set: new Set([1]),
  promise: Promise.resolve('forgotten await'),
  error: new Error('an error has no members'),
  cyclic,
  'undefined in an array': [undefined],
  'a function in an array': [throwing],
  'NaN inside': { a: [{ b: NaN }] },
  'bytes inside': { a: Uint8Array.of(1) },
  'throwing getter': Object.defineProperty({}, 'a', { enumerable: true, get: throwing }),
  'throwing toJSON': { toJSON: throwing },
  'toJSON without a value': { toJSON: () => undefined },
  '200 levels': JSON.parse('['.repeat(200) + ']'.repeat(200)) as unknown,
  '100,000 levels': deepArray(100_000),
  'above the limit of a value': 'v'.repeat(2 << 20),
  'above the limit of a frame': Buffer.alloc(20 << 20),
};
const NO_OPTIONS = {
  ...OF_NO_TYPE,
  text: 'user:',
  'unknown member': { tll: 5 },
  'deadlineMs of text': { deadlineMs: '5' },
  'deadlineMs 0': { deadlineMs: 0 },
  'deadlineMs NaN': { deadlineMs: NaN },
  'signal of no kind': { signal: {} },
  'signal null': { signal: null },
  'throwing getter': Object.defineProperty({}, 'deadlineMs', { enumerable: true, get: throwing }),
  '__proto__ member': JSON.parse('{"__proto__":1}') as unknown,
};
const NO_READ_OPTIONS = {
  ...NO_OPTIONS,
  'at -1': { at: -1 },
  'at of text': { at: '1' },
  consistency: { consistency: 'x' },
};
const NO_WRITE_OPTIONS = {
  ...NO_OPTIONS,
  ifRevision: { ifRevision: 1.5 },
  ifExists: { ifExists: 1 },
  ifAbsent: { ifAbsent: 'a' },
};
const NO_EXPIRIES = {
  'ttlSeconds 0': { ttlSeconds: 0 },
  'ttlSeconds of text': { ttlSeconds: '60' },
  'ttlSeconds null': { ttlSeconds: null },
  'expiresAt as a number': { expiresAt: 1 },
  'expiresAt of no time': { expiresAt: new Date(NaN) },
  'two expiries': { ttlSeconds: 1, expiresAt: new Date(1) },
};
const NO_PUT_OPTIONS = { ...NO_WRITE_OPTIONS, ...NO_EXPIRIES };
const NO_RANGE_OPTIONS = {
  ...NO_READ_OPTIONS,
  'limit -1': { limit: -1 },
  'limit Infinity': { limit: Infinity },
  pageItems: { pageItems: 0 },
  reverse: { reverse: 'yes' },
  prefix: { prefix: 42 },
  startKey: { startKey: null },
  endKey: { endKey: '\udc00' },
};
const NO_WATCH_OPTIONS = {
  ...NO_OPTIONS,
  undefined,
  'no keys': {},
  'key and prefix': { key: 'a', prefix: 'a' },
  'prefix and startKey': { prefix: 'a', startKey: 'a' },
  'no prefixes': { prefix: [] },
  'a prefix of no text': { prefix: ['a', 42] },
  endKey: { endKey: '\udc00' },
  'since -1': { prefix: 'a', since: -1 },
  'since as a time': { prefix: 'a', since: new Date(0) },
  'since and initial': { prefix: 'a', since: 5, initial: true },
  'previous and keysOnly': { prefix: 'a', previous: true, keysOnly: true },
  'initial of text': { prefix: 'a', initial: 'yes' },
};
const NO_OPERATIONS = {
  ...OF_NO_TYPE,
  text: 'a',
  'neither put nor delete': {},
  'put and delete': { put: 'a', value: 1, delete: 'a' },
  'value and bytes': { put: 'a', value: 1, bytes: Uint8Array.of(1) },
  'unknown member': { put: 'a', value: 1, tll: 5 },
  'no value': { put: 'a' },
  'bytes of text': { put: 'a', bytes: 'text' },
  'contentType of no text': { put: 'a', bytes: Uint8Array.of(1), contentType: 5 },
  'delete 42': { delete: 42 },
  ...Object.fromEntries(Object.entries(NO_EXPIRIES).map(([name, expiry]) => [name, { put: 'a', value: 1, ...expiry }])),
};

const NO_COMPARES = {
  ...OF_NO_TYPE,
  text: 'a',
  'key alone': { key: 'a' },
  'revision -1': { key: 'a', revision: -1 },
  'revision undefined': { key: 'a', revision: undefined },
  'exists 1': { key: 'a', exists: 1 },
  'exists undefined': { key: 'a', exists: undefined },
  'value NaN': { key: 'a', value: NaN },
  'op ==': { key: 'a', value: 1, op: '==' },
  'op toString': { key: 'a', value: 1, op: 'toString' },
  'path of no text': { key: 'a', value: 1, path: 5 },
  'no pointer': { key: 'a', value: 1, path: 'n' },
  'revision and value': { key: 'a', revision: 1, value: 1 },
  'empty key': { key: '', exists: true },
};
const NO_TXN_OPERATIONS = {
  ...NO_OPERATIONS,
  'get 42': { get: 42 },
  'get and delete': { get: 'a', delete: 'a' },
  'patch alone': { patch: 'a' },
  'patch of text': { patch: 'a', changes: 'b' },
  'patch with a ttl of text': { patch: 'a', changes: {}, ttlSeconds: '5' },
  'patch with upsert': { patch: 'a', changes: {}, upsert: true },
  'update alone': { update: 'a' },
  'update of text': { update: 'a', changes: 'b' },
  'update of a list': { update: 'a', changes: [] },
  'append without a counter': { append: '{a}', value: 1 },
  'append without a value': { append: '{a}', counter: '{a}' },
  'append to a number': { append: 5, counter: '{a}', value: 1 },
  'increment by 0.5': { increment: 'a', by: 0.5 },
  'increment by text': { increment: 'a', by: '1' },
  'touch without a ttl': { touch: 'a' },
  'increment with a ttl of 0': { increment: 'a', ttlSeconds: 0 },
  'increment, no path': { increment: 'a', path: 'n..' },
};

function deepArray(levels: number): unknown {
  let value: unknown = 1;
  for (let i = 0; i < levels; i++) value = [value];
  return value;
}

async function main(port: string): Promise<void> {
  const client = new CairnClient({ endpoints: [`127.0.0.1:${port}`], deadlineMs: 60_000 });
  const reports: Promise<CallReport>[] = [];
  const report = (call: string, run: () => Promise<unknown>): void => {
    let promise: Promise<unknown>;
    try {
      promise = run();
    } catch (error) {
      reports.push(Promise.resolve({ call, outcome: 'threw', error: textOf(error) }));
      return;
    }
    reports.push(
      promise.then(
        () => ({ call, outcome: 'resolved', error: '' }),
        (error: unknown) => ({ call, outcome: 'rejected', error: textOf(error) }),
      ),
    );
  };
  const each = <T>(method: string, argument: string, values: object, call: (value: T) => Promise<unknown>): void => {
    for (const [name, value] of Object.entries(values)) {
      report(`${method}, ${argument}: ${name}`, () => call(value as T));
    }
  };
  const next = (items: AsyncGenerator<unknown, void, undefined>): Promise<unknown> => items.next();
  const run = (): void => {
    each<string>('get', 'key', NO_KEYS, (key) => client.get(key));
    each<string>('getRaw', 'key', NO_KEYS, (key) => client.getRaw(key));
    each<string>('getMany', 'a key', NO_KEYS, (key) => client.getMany(['a', key]));
    each<string>('put', 'key', NO_KEYS, (key) => client.put(key, 1));
    each<string>('putRaw', 'key', NO_KEYS, (key) => client.putRaw(key, Uint8Array.of(1)));
    each<string>('delete', 'key', NO_KEYS, (key) => client.delete(key));
    each<string[]>('getMany', 'keys', { ...OF_NO_TYPE, text: 'abc', holes: HOLES }, (keys) => client.getMany(keys));

    each('put', 'value', NO_VALUES, (value) => client.put('a', value));
    each<Uint8Array>('putRaw', 'bytes', { ...OF_NO_TYPE, text: 'abc', undefined }, (bytes) =>
      client.putRaw('a', bytes),
    );
    each<BatchOperation>('batch', 'an operation', NO_OPERATIONS, (operation) => client.batch([operation]));
    each<BatchOperation[]>('batch', 'operations', { ...OF_NO_TYPE, holes: HOLES }, (all) => client.batch(all));
    each('batch', 'a value', NO_VALUES, (value) => client.batch([{ put: 'a', value }]));

    each<object>('get', 'options', NO_READ_OPTIONS, (options) => client.get('a', options));
    each<object>('getRaw', 'options', NO_READ_OPTIONS, (options) => client.getRaw('a', options));
    each<object>('getMany', 'options', NO_READ_OPTIONS, (options) => client.getMany(['a'], options));
    each<object>('put', 'options', NO_PUT_OPTIONS, (options) => client.put('a', 1, options));
    const rawOptions = { ...NO_PUT_OPTIONS, contentType: { contentType: '' }, 'contentType 1': { contentType: 1 } };
    each<object>('putRaw', 'options', rawOptions, (options) => client.putRaw('a', Uint8Array.of(1), options));
    each<object>('delete', 'options', NO_WRITE_OPTIONS, (options) => client.delete('a', options));
    each<object>('batch', 'options', NO_OPTIONS, (options) => client.batch([{ delete: 'a' }], options));
    const { boolean: _boolean, ...noFlags } = OF_NO_TYPE;
    each<object>('batch', 'atomic', { ...noFlags, text: 'yes' }, (atomic) =>
      client.batch([{ delete: 'a' }], { atomic } as object),
    );
    each<TxnCompare>('txn', 'a compare', NO_COMPARES, (compare) => client.txn({ compare: [compare] }));
    each<TxnOperation>('txn', 'an operation', NO_TXN_OPERATIONS, (operation) => client.txn({ success: [operation] }));
    const requests = {
      ...OF_NO_TYPE,
      'empty object': {},
      'unknown member': { otherwise: [] },
      'no list': { success: {} },
    };
    each<object>('txn', 'request', requests, (request) => client.txn(request));
    each<object>('txn', 'options', NO_OPTIONS, (options) => client.txn({ success: [{ delete: 'a' }] }, options));
    const { function: _function, ...noFunctions } = OF_NO_TYPE;
    each<() => void>('transaction', 'work', { ...noFunctions, throwing }, (work) => client.transaction(work));
    const attempts = { 'maxAttempts 0': { maxAttempts: 0 }, 'maxAttempts of text': { maxAttempts: '5' } };
    each<object>('transaction', 'options', { ...NO_OPTIONS, ...attempts }, (options) =>
      client.transaction((tx) => tx.delete('a'), options),
    );
    const within = (use: (tx: Transaction) => unknown): Promise<unknown> => client.transaction(async (tx) => use(tx));
    each<string>('tx.get', 'key', NO_KEYS, (key) => within((tx) => tx.get(key)));
    each<string[]>('tx.getMany', 'keys', OF_NO_TYPE, (keys) => within((tx) => tx.getMany(keys)));
    each<string>('tx.put', 'key', NO_KEYS, (key) => within((tx) => tx.put(key, 1)));
    each('tx.put', 'value', NO_VALUES, (value) => within((tx) => tx.put('a', value)));
    const putOptions = { ...NO_EXPIRIES, 'a condition': { ifRevision: 1 }, 'unknown member': { tll: 5 } };
    each<object>('tx.put', 'options', putOptions, (options) => within((tx) => tx.put('a', 1, options)));
    each<string>('tx.getRaw', 'key', NO_KEYS, (key) => within((tx) => tx.getRaw(key)));
    each<Uint8Array>('tx.putRaw', 'bytes', OF_NO_TYPE, (bytes) => within((tx) => tx.putRaw('a', bytes)));
    each<object>('tx.putRaw', 'options', putOptions, (options) =>
      within((tx) => tx.putRaw('a', Buffer.from('1'), options)),
    );
    each<object>('tx.range', 'options', { ...OF_NO_TYPE, 'a revision': { at: 1 } }, (options) =>
      within((tx) => next(tx.range(options))),
    );
    const increments = { ...NO_OPTIONS, ...NO_EXPIRIES, 'by 0.5': { by: 0.5 }, position: { path: 'a[0]' } };
    each<string>('increment', 'key', NO_KEYS, (key) => client.increment(key));
    each<object>('increment', 'options', increments, (options) => client.increment('a', options));
    const counter = '{a}';
    each<string>('append', 'prefix', NO_KEYS, (prefix) => client.append(prefix, 1, { counter }));
    each<string>('append', 'counter', NO_KEYS, (key) => client.append('{a}:', 1, { counter: key }));
    each<unknown>('append', 'value', NO_VALUES, (value) => client.append('{a}:', value, { counter }));
    each<never>('append', 'options', NO_OPTIONS, (options) => client.append('{a}:', 1, options));
    each<string>('tx.append', 'prefix', NO_KEYS, (prefix) => within((tx) => tx.append(prefix, 1, { counter })));
    each<string>('tx.append', 'counter', NO_KEYS, (key) => within((tx) => tx.append('{a}:', 1, { counter: key })));
    each<unknown>('tx.append', 'value', NO_VALUES, (value) => within((tx) => tx.append('{a}:', value, { counter })));
    each<never>('tx.append', 'options', NO_OPTIONS, (options) => within((tx) => tx.append('{a}:', 1, options)));
    each<object>('tx.increment', 'options', increments, (options) => within((tx) => tx.increment('a', options)));
    each<object>('tx.patch', 'options', NO_WRITE_OPTIONS, (options) => within((tx) => tx.patch('a', {}, options)));
    const pages = { ...NO_RANGE_OPTIONS, 'limit 0': { limit: 0 }, 'after 1': { after: 1 }, cursor: { cursor: 'a' } };
    each<object>('rangePage', 'options', pages, (options) => client.rangePage(options));
    each<{ prefix: string }>('queryPage', 'options', pages, (options) => client.queryPage(options));
    each<string>('waitForIndex', 'name', OF_NO_TYPE, (name) => client.waitForIndex(name));
    each<object>('waitForIndex', 'options', NO_OPTIONS, (options) => client.waitForIndex('a', options));
    each<object>('setSchema', 'options', { ...NO_OPTIONS, mode: { mode: 'x' } }, (options) =>
      client.setSchema('a', {}, options),
    );
    const lockOptions = {
      ...OF_NO_TYPE,
      'ttlSeconds 0.1': { ttlSeconds: 0.1 },
      'waitSeconds -1': { waitSeconds: -1 },
      'signal of no kind': { signal: {} },
    };
    const work = (): void => undefined;
    each<string>('lock', 'name', NO_KEYS, (name) => client.lock(name, {}, work));
    each<object>('lock', 'options', lockOptions, (options) => client.lock('a', options, work));
    each<() => void>('lock', 'work', noFunctions, (work) => client.lock('a', {}, work));
    each<string>('elect', 'name', NO_KEYS, (name) => next(client.elect(name, 1)));
    each('elect', 'value', NO_VALUES, (value) => next(client.elect('a', value)));
    each<string>('leader', 'name', NO_KEYS, (name) => client.leader(name));
    each<string>('leaders', 'name', NO_KEYS, (name) => next(client.leaders(name)));
    each<object>('ping', 'options', NO_OPTIONS, (options) => client.ping(options));
    each<number>('timeOf', 'revision', { '-1': -1, '1.5': 1.5, text: '1' }, (revision) => client.timeOf(revision));
    each<object>('timeOf', 'options', NO_OPTIONS, (options) => client.timeOf(1, options));
    each<string>('versions', 'key', NO_KEYS, (key) => next(client.versions(key)));
    const limits = { 'limit 0': { limit: 0 }, 'limit of text': { limit: '5' }, 'a revision': { at: 1 } };
    each<object>('versions', 'options', { ...NO_OPTIONS, ...limits }, (options) => next(client.versions('a', options)));
    each<WatchOptions>('watch', 'options', NO_WATCH_OPTIONS, (options) => next(client.watch(options)));
    each<WatchOptions>('watchRaw', 'options', NO_WATCH_OPTIONS, (options) => next(client.watchRaw(options)));
    each<string>('watch', 'key', NO_KEYS, (key) => next(client.watch({ key })));
    each<string>('touch', 'key', NO_KEYS, (key) => client.touch(key, { ttlSeconds: 5 }));
    const noTouches = { ...NO_WRITE_OPTIONS, 'no ttl': {}, 'ttlSeconds -1': { ttlSeconds: -1 } };
    each<TouchOptions>('touch', 'options', noTouches, (options) => client.touch('a', options));
    each<ListOptions>('list', 'options', { ...NO_READ_OPTIONS, 'no delimiter': { delimiter: '' } }, (options) =>
      next(client.list(options)),
    );
    each<CountOptions>('count', 'options', { ...NO_RANGE_OPTIONS, 'limit 5': { limit: 5 } }, (options) =>
      client.count(options),
    );
    const { 'deadlineMs 0': noTime, 'signal of no kind': noSignal } = NO_OPTIONS;
    const noDeletions = { ...OF_NO_TYPE, noTime, noSignal, 'no keys': {}, 'a limit': { prefix: 'a', limit: 5 } };
    each<DeleteRangeOptions>('deleteRange', 'options', noDeletions, (options) => client.deleteRange(options));
    each<RangeOptions>('range', 'options', NO_RANGE_OPTIONS, (options) => next(client.range(options)));
    each<RangeOptions>('rangeRaw', 'options', NO_RANGE_OPTIONS, (options) => next(client.rangeRaw(options)));
    each<RangeOptions>('rangeKeys', 'options', NO_RANGE_OPTIONS, (options) => next(client.rangeKeys(options)));
  };
  // First without a connection, so that requests are encoded later, then with one.
  run();
  await Promise.all(reports);
  run();
  const settled = await Promise.all(reports);
  await client.close();
  await client.close();
  run();
  process.stdout.write(JSON.stringify([...settled, ...(await Promise.all(reports.slice(settled.length)))]));
}

function textOf(error: unknown): string {
  return error instanceof Error ? `${error.name}: ${error.message}` : `no error but ${typeof error}`;
}

await main(process.argv[2]!);
