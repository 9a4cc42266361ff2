// A program that compiles with the types of release 0.1.0. The build checks it against today's.
// Do not change it to make it compile: that would be a break.
import {
  AuthError,
  CairnClient,
  ClientError,
  ConflictError,
  DeadlineError,
  HistoryGoneError,
  InvalidRequestError,
  UnavailableError,
  type BatchOperation,
  type BatchResult,
  type CallOptions,
  type ClientOptions,
  type Entry,
  type Key,
  type Outcome,
  type PutOptions,
  type PutRawOptions,
  type RangeItem,
  type RangeOptions,
  type RawEntry,
  type RawRangeItem,
  type ReadOptions,
  type WriteOptions,
} from '../../../src/client/index.js';

type Scalars = Readonly<Record<string, string | number | boolean>>;

interface Settings extends ClientOptions {
  readonly region: string;
}

export function connect(settings: Settings): [CairnClient, string | undefined, number] {
  const { endpoints, token = '' } = settings;
  const text: string | undefined = settings.token;
  const numbers = {
    deadlineMs: Infinity,
    connectTimeoutMs: 1,
    silenceMs: 1,
    maxAttempts: 1,
    backoffMs: 0,
    maxBackoffMs: 0,
  };
  const own: ClientOptions = { endpoints, token: token.trim(), clientName: 'a', routing: false, ...numbers };
  return [new CairnClient(text === undefined ? settings : own), text, token.length];
}

export function describe(error: ClientError, name: string): [string, Outcome, Scalars, number] {
  const extra: Scalars = error.extra;
  const one: string | number | boolean | undefined = error.extra[name];
  const all: (string | number | boolean)[] = Object.values(error.extra);
  const pairs: [string, string | number | boolean][] = Object.entries(error.extra);
  const copy: ClientError['extra'] = extra;
  if (error instanceof ConflictError) return [error.code, error.outcome, copy, error.currentRevision];
  if (error instanceof HistoryGoneError) return [error.code, error.outcome, { ...error.extra }, error.minRevision];
  return [String(one), error.outcome, extra, all.length + pairs.length];
}

export function errors(extra: Scalars): ClientError[] {
  const types = [AuthError, DeadlineError, InvalidRequestError, UnavailableError];
  return types.map((type) => new type('code', 'message', 'refused', { extra, cause: null }));
}

export async function use(cairn: CairnClient, key: Key, signal: AbortSignal): Promise<unknown[]> {
  const call: CallOptions = { deadlineMs: 1, signal };
  const read: ReadOptions = { ...call, at: 1, consistency: 'stale' };
  const write: WriteOptions = { ...call, ifRevision: 1, ifExists: true, ifAbsent: false };
  const put: PutOptions = { ...write, ttlSeconds: 0 };
  const raw: PutRawOptions = { ...put, contentType: '' };
  const range: RangeOptions = {
    ...read,
    prefix: key,
    startKey: key,
    endKey: key,
    reverse: true,
    limit: 1,
    pageItems: 0,
  };
  const operations: readonly BatchOperation[] = [
    { put: key, value: 1, ttlSeconds: 0 },
    { put: key, bytes: new Uint8Array(1), contentType: 'a/b', ttlSeconds: 1 },
    { delete: key },
  ];
  const entry: Entry<number> | null = await cairn.get<number>(key, read);
  const bytes: RawEntry | null = await cairn.getRaw(key, put);
  const many: (Entry<string> | null)[] = await cairn.getMany<string>([key], range);
  const written: { revision: number }[] = [
    await cairn.put(key, 1, raw),
    await cairn.putRaw(key, new Uint8Array(1), raw),
  ];
  const deleted: { deleted: boolean; revision: number } = await cairn.delete(key, put);
  const results: BatchResult[] = await cairn.batch(operations, call);
  const revisions: number[] = results.map((result) => (result.error === undefined ? result.revision : 0));
  const items: AsyncGenerator<RangeItem<number>, void, undefined> = cairn.range<number>(range);
  const rawItems: AsyncGenerator<RawRangeItem, void, undefined> = cairn.rangeRaw(range);
  const keys: AsyncIterable<{ keyBytes: Uint8Array; revision: number }> = cairn.rangeKeys(range);
  const ms: number = await cairn.ping(call);
  await cairn.close();
  return [entry?.expiresAt, bytes?.stalenessMs, many, written, deleted, revisions, items, rawItems, keys, ms];
}
