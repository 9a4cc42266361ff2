// A program that compiles with the types of release 0.1.1. The build checks it against today's.
// Do not change it to make it compile: that would be a break.
import {
  CairnClient,
  ClientError,
  LockHeldError,
  LockLostError,
  PatchError,
  SchemaError,
  type BatchOptions,
  type ClientOptions,
  type CompareOperator,
  type CountOptions,
  type DeleteRangeOptions,
  type ElectionOptions,
  type HeldLock,
  type KeyVersion,
  type Leader,
  type ListEntry,
  type ListOptions,
  type LockOptions,
  type PatchOptions,
  type RawKeyVersion,
  type RawTxnResult,
  type RawWatchEvent,
  type TlsFiles,
  type TouchOptions,
  type Transaction,
  type TransactionOptions,
  type TransactionPutOptions,
  type TransactionRangeOptions,
  type TxnAnswer,
  type TxnCompare,
  type TxnOperation,
  type TxnRequest,
  type TxnResult,
  type VersionsOptions,
  type WatchEvent,
  type WatchOptions,
} from '../../../src/client/index.js';
import { KeyvCairn } from '../../../src/client/keyv.js';
import cairnDriver, { type CairnDriver, type CairnDriverOptions } from '../../../src/client/unstorage.js';

type Violations = SchemaError['violations'];

export async function connect(given: ClientOptions, tls: TlsFiles): Promise<[CairnClient, string | undefined]> {
  const token: ClientOptions['token'] = async () => 'token';
  const options: ClientOptions = { endpoints: ['a:1'], tls, token };
  const text: string | undefined = typeof given.token === 'function' ? await given.token() : given.token;
  // @ts-expect-error A token is no number.
  await new CairnClient({ endpoints: ['a:1'], token: 5 }).close();
  return [new CairnClient(options), text];
}

export function describe(error: ClientError, violations: Violations): unknown[] {
  const extra: Readonly<Record<string, string | number | boolean | Violations>> = error.extra;
  const listed = error.extra['violations'];
  const found: Violations = typeof listed === 'object' ? listed : [];
  const own = new SchemaError('schema_violation', 'message', 'refused', { extra: { violations, prefix: 'a' } });
  const copy = new ClientError(error.code, error.message, error.outcome, { extra });
  const holder: string | null = error instanceof LockHeldError ? error.holder : null;
  const isKnown = error instanceof PatchError || error instanceof LockLostError;
  return [found, error.extra['violations'] as Violations, own.violations, copy, holder, isKnown];
}

export async function write(cairn: CairnClient, op: CompareOperator): Promise<unknown[]> {
  const patch: PatchOptions = { ttlSeconds: 0, ifUnchangedSince: 1 };
  const touch: TouchOptions = { ttlSeconds: 1 };
  const batch: BatchOptions = { atomic: true };
  const deletion: DeleteRangeOptions = { prefix: 'a', revision: 1, onProgress: (deleted) => deleted.toFixed() };
  const compare: TxnCompare[] = [
    { key: 'a', revision: 0, op },
    { key: 'a', exists: true },
    { key: 'a', value: 1, path: '' },
  ];
  const success: TxnOperation[] = [{ get: 'a' }, { patch: 'a', changes: {} }, { increment: 'a', by: 2 }];
  const request: TxnRequest = { compare, success, failure: [{ put: 'a', value: 1, expiresAt: new Date() }] };
  const [limits, expiry, range]: [TransactionOptions, TransactionPutOptions, TransactionRangeOptions] = [
    { maxAttempts: 3 },
    { ttlSeconds: 1 },
    { prefix: 'a' },
  ];
  const sum: number = await cairn.transaction(async (tx: Transaction) => {
    for await (const { key } of tx.range(range)) tx.delete(key);
    tx.put('a', await tx.getMany<number>(['b']), expiry);
    return (await tx.get<number>('a'))?.value ?? 0;
  }, limits);
  const written: { revision: number }[] = [await cairn.patch('a', {}, patch), await cairn.touch('a', touch)];
  const answers: [TxnAnswer<TxnResult>, TxnAnswer<RawTxnResult>] = [
    await cairn.txn(request),
    await cairn.txnRaw(request),
  ];
  const deleted: { deleted: number; revision: number } = await cairn.deleteRange(deletion);
  return [sum, written, answers, deleted, await cairn.batch([], batch)];
}

export async function read(cairn: CairnClient, list: ListOptions, count: CountOptions): Promise<unknown[]> {
  const versions: VersionsOptions = { limit: 1 };
  const watch: WatchOptions = { prefix: ['a'], initial: true, previous: true, progress: true };
  const streams: [
    AsyncIterable<ListEntry>,
    AsyncIterable<KeyVersion<number>>,
    AsyncGenerator<RawKeyVersion, number, undefined>,
    AsyncIterable<WatchEvent<number>>,
    AsyncIterable<RawWatchEvent>,
  ] = [
    cairn.list(list),
    cairn.versions<number>('a', versions),
    cairn.versionsRaw('a'),
    cairn.watch<number>(watch),
    cairn.watchRaw(watch),
  ];
  const counted: { count: number; revision: number } = await cairn.count(count);
  const connected: { clusterId: string } = await cairn.connect();
  return [streams, counted, connected];
}

export async function lead(cairn: CairnClient, election: ElectionOptions): Promise<unknown[]> {
  const lock: LockOptions = { ...election, waitSeconds: 0, onWait: (holder) => holder?.length };
  const token: number = await cairn.lock('a', lock, (held: HeldLock) => held.token);
  const turns: AsyncIterable<HeldLock> = cairn.elect('a', 1, election);
  const leader: Leader<number> | null = await cairn.leader<number>('a');
  const leaders: AsyncIterable<Leader<number> | null> = cairn.leaders<number>('a');
  return [token, turns, leader, leaders];
}

export async function adapt(cairn: CairnClient, options: ClientOptions): Promise<unknown[]> {
  const driverOptions: CairnDriverOptions = { ...options, base: 'app', ttl: 1, token: () => 'token' };
  const driver: CairnDriver = cairnDriver(driverOptions);
  const store = new KeyvCairn(options.routing === false ? cairn : options).on();
  store.namespace = 'app';
  const text = await store.get('a');
  const texts: (string | undefined)[] = await store.getMany(['a']);
  const stored: Promise<void> = store.setMany([{ key: 'a', value: '1', ttl: 1 }]);
  const flags: boolean[] = [await store.set('a', '1', 1), await store.deleteMany(['a']), await store.has('a')];
  const entries: AsyncIterable<[string, string]> = store.iterator('app');
  return [driver, text?.length, texts, await stored, flags, entries];
}

export class UpperCaseStore extends KeyvCairn {
  override on(): this {
    return this;
  }

  override async get(key: string): Promise<string | undefined> {
    return key.toUpperCase();
  }

  override getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    return super.getMany(keys);
  }

  override set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    return super.set(key, value, ttl);
  }

  override async setMany(entries: readonly { key: string; value: unknown }[]): Promise<void> {
    await super.setMany(entries);
  }

  override async deleteMany(keys: readonly string[]): Promise<boolean> {
    return super.deleteMany(keys);
  }
}
