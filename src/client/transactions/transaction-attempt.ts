import { appendedRange } from '../../base/appended-key.ts';
import { copyBytes } from '../../base/bytes.ts';
import type { WantedKeys } from '../../base/key-latches.ts';
import { contains, disjoint, immediateSuccessor, type KeyRange } from '../../base/key-ranges.ts';
import { rangeText } from '../../base/key-text.ts';
import { MAX_CHECKED_KEYS, tooManyCheckedKeys } from '../../base/txn-lengths.ts';
import { storedType } from '../../encoding/codec/stored-type.ts';
import { sleep } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import { BufferedAppends, type BufferedWrite } from './buffered-appends.ts';
import { updatedEntry, withTtl, type BufferedUpdate } from './buffered-updates.ts';
import { CALL_OPTIONS, checkedCopy, checkMembers } from '../check-options.ts';
import { counterPointer } from '../counter-path.ts';
import { ClientError, clientError, ConflictError, HistoryGoneError, InvalidRequestError } from '../errors.ts';
import {
  BYTES_TYPE,
  JSON_TYPE,
  binaryOf,
  bytesOf,
  givenBytes,
  keyListOf,
  namedItem,
  parsed,
  epochMsOf,
  patchFields,
  updateFields,
} from '../fields.ts';
import { found } from '../found.ts';
import { jsonBytes } from '../json-value.ts';
import type { FieldsOptions, PutOrDelete, CallOptions, Key, KeyList, RangeOptions, ReadOptions } from '../options.ts';
import type { Appended, Entry, RangeItem, RawEntry, RawRangeItem, RawTxnResult } from '../results.ts';
import { TransactionRange, type OwnWrite } from './transaction-range.ts';
import { NO_TAG, tagOfKeys, tagOfRange, TransactionTimestamp, type Tag } from './transaction-timestamp.ts';
import type {
  Transaction,
  TransactionAppendOptions,
  TransactionIncrementOptions,
  TransactionPatchOptions,
  TransactionPutOptions,
  TransactionPutRawOptions,
  TransactionRangeOptions,
  TransactionUpdateOptions,
} from './transaction.ts';

/** The client calls that a transaction uses. */
export interface TransactionCalls {
  /** `everywhere`: as in MultiGet of proto/client.proto. */
  read(keys: readonly Uint8Array[], options: ReadOptions & { everywhere?: boolean }): Promise<ReadEntries>;
  /** `onTimestamp` gets the revision that the range shows, also when it is empty. */
  range(
    options: RangeOptions,
    fields: { readonly keysOnly: boolean; readonly everywhere: boolean },
    onTimestamp: (revision: number) => void,
  ): AsyncGenerator<RawRangeItem, void, undefined>;
  boundsOf(options: TransactionRangeOptions): KeyRange;
  /** Resolves with a conflict, and writes nothing, if a key or a range has changed since it was read. */
  commit(changes: TransactionChanges, options: CallOptions): Promise<Conflict | null>;
}

export interface AttemptPlan {
  /**
   * An earlier attempt has needed a read timestamp of all partitions. Then the first read chooses such a timestamp, so
   * that a transaction that only reads never has to run a third time.
   */
  readonly readsInSteps: boolean;
  /** No further attempt may follow. */
  readonly isLast: boolean;
}

/** The key or the range that has changed. Both are absent if the history is gone. */
export interface Conflict {
  readonly key?: Uint8Array | undefined;
  readonly range?: KeyRange;
}

type ComparedRead =
  /** The revision is 0 for an absent key. */
  | { readonly key: Uint8Array; readonly revision: number }
  | { readonly startKey: Uint8Array; readonly endKey?: Uint8Array; readonly unchangedSince: number };

export function conflictOf(read: ComparedRead | undefined): Conflict {
  if (read === undefined) return {};
  return 'key' in read ? { key: read.key } : { range: { startKey: read.startKey, endKey: read.endKey ?? null } };
}

export interface TransactionChanges {
  readonly reads: readonly ComparedRead[];
  readonly writes: readonly BufferedWrite[];
  /** Gets the result of each write, if the transaction commits. */
  readonly onCommit: (results: readonly (RawTxnResult | null)[]) => void;
}

export interface ReadEntries {
  readonly revision: number;
  readonly entries: readonly (RawEntry | null)[];
}

interface Read {
  readonly key: Uint8Array;
  readonly entry: RawEntry | null;
}

/** A put or a delete. */
interface Replacement {
  readonly operation: PutOrDelete;
  /** What a later read of this transaction finds. */
  readonly entry: RawEntry | null;
  readonly ttlSeconds?: number | undefined;
}

/** The writes to one key. */
interface Write {
  readonly key: Uint8Array;
  /** Null if the updates apply to the stored value. */
  readonly replacement: Replacement | null;
  /** The patches, updates and increments after the replacement, and the appends that use the key as their counter. */
  readonly updates: BufferedUpdate[];
}

const NO_OPTIONS = {};
/** The delay between retries while a node's clock is behind a read timestamp that another node has chosen. */
const CLOCK_PAUSE_MS = 5;

/** One run of a transaction's function. Keeps what it has read and what it wants to write. */
export class TransactionAttempt implements Transaction {
  /** A read has followed the first one, so it needed a read timestamp of all partitions. */
  hasReadInSteps = false;
  /** Set if a key or a range has changed between two reads. */
  conflict: Conflict | null = null;
  readonly #calls: TransactionCalls;
  readonly #options: CallOptions;
  readonly #clock: Clock;
  readonly #plan: AttemptPlan;
  readonly #timestamp = new TransactionTimestamp();
  // By the bytes of the key, so that a key is the same as text and as bytes.
  readonly #reads = new Map<string, Read>();
  readonly #writes = new Map<string, Write>();
  readonly #ranges: TransactionRange[] = [];
  /** The parts of `#ranges` that were read, by their names. They are known when the attempt has ended. */
  readonly #readParts = new Map<string, KeyRange>();
  /** Null until the function appends. */
  #appends: BufferedAppends | null = null;
  #readsUnderWay = 0;
  /** The reads can't show one snapshot any more. */
  #mustRepeat = false;
  #hasEnded = false;

  constructor(calls: TransactionCalls, options: CallOptions, clock: Clock, plan: AttemptPlan) {
    this.#plan = plan;
    this.#calls = calls;
    this.#options = options;
    this.#clock = clock;
  }

  /** Returns null if the reads can't show one snapshot. Then `work` must run again, even if it caught the error. */
  async run<T>(work: (tx: Transaction) => Promise<T> | T): Promise<{ readonly result: T } | null> {
    try {
      const result = await work(this);
      if (this.#mustRepeat) return null;
      if (this.#readsUnderWay === 0) return { result };
    } catch (error) {
      if (this.#mustRepeat) return null;
      throw error;
    }
    throw new TypeError("the transaction's function returned while a read was still running; await every read");
  }

  /** From now on the function can't use the transaction any more. */
  end(): void {
    this.#hasEnded = true;
    if (this.#ranges.length === 0 || this.#writes.size === 0) return;
    for (const part of disjoint(this.#ranges.flatMap(({ readPart }) => readPart ?? [])))
      this.#readParts.set(nameOfRange(part), part);
  }

  /** Null when nothing was written. Throws if the commit would have to check too many keys. */
  get changes(): TransactionChanges | null {
    if (this.#writes.size === 0) return null;
    // Ranges may overlap, so only the nodes can tell whether they exceed the limit together.
    if (this.#ranges.some(({ storedKeys }) => storedKeys > MAX_CHECKED_KEYS)) throw clientError(tooManyCheckedKeys());
    // Ranges come first, so that a node which knows that a range has changed need not compare the keys.
    const reads: ComparedRead[] = [];
    for (const { startKey, endKey } of this.#readParts.values()) {
      reads.push({ startKey, unchangedSince: this.#timestamp.revision, ...(endKey && { endKey }) });
    }
    for (const { key, entry } of this.#reads.values()) reads.push({ key, revision: revisionOf(entry) });
    const buffered = [...this.#writes.values()].flatMap(operationsOf);
    const writes = this.#appends?.inOrderWith(buffered) ?? buffered;
    return { reads, writes, onCommit: (results) => this.#appends?.committed(results) };
  }

  /** The names of the keys and ranges on which the attempt can meet a conflict, and whether it writes them too. */
  get readKeys(): WantedKeys {
    const keys = new Map<string, boolean>();
    for (const name of this.#reads.keys()) keys.set(name, this.#writes.has(name));
    for (const [name, part] of this.#readParts) {
      keys.set(name, this.#writesIn(part).length > 0 || this.#appends?.mayWriteIn(part) === true);
    }
    return keys;
  }

  /** True while the attempt waits for a node, rather than for the application's function. */
  get isReading(): boolean {
    return this.#readsUnderWay > 0;
  }

  /** The revision that the attempt has read: 0 for an absent key, and the read timestamp for a range. */
  revisionOf(name: string): number {
    return this.#readParts.has(name) ? this.#timestamp.revision : revisionOf(this.#reads.get(name)?.entry);
  }

  conflictOn(name: string): Conflict {
    const range = this.#readParts.get(name);
    return range === undefined ? { key: this.#reads.get(name)?.key } : { range };
  }

  puts(name: string): boolean {
    const range = this.#readParts.get(name);
    return range === undefined ? leavesValue(this.#writes.get(name)) : this.#writesIn(range).some(leavesValue);
  }

  async get<T>(key: Key, options?: FieldsOptions): Promise<Entry<T> | null> {
    refuseFields(options);
    const [raw] = await this.#find([bytesOf(key, 'key')]);
    return raw ? parsed<T>(raw) : null;
  }

  async getRaw(key: Key, options?: FieldsOptions): Promise<RawEntry | null> {
    refuseFields(options);
    return (await this.#find([bytesOf(key, 'key')]))[0] ?? null;
  }

  async getMany<T>(keys: KeyList, options?: FieldsOptions): Promise<(Entry<T> | null)[]> {
    refuseFields(options);
    const entries = await this.#find(keyListOf(keys));
    return entries.map((raw) => (raw === null ? null : parsed<T>(raw)));
  }

  range<T>(given: TransactionRangeOptions = NO_OPTIONS): AsyncGenerator<RangeItem<T>, void, undefined> {
    this.#checkOpen();
    if (Object.hasOwn(given ?? {}, 'filter')) throw noQueries('a filter');
    const options = checkedCopy(given, CALL_OPTIONS.transactionRange);
    const bounds = this.#calls.boundsOf(options);
    this.#appends?.checkReadable(bounds);
    const writes = this.#writesIn(bounds).map((write) => asOfNow(write, this.#clock));
    const range = new TransactionRange(bounds, writes, options.reverse === true, options.limit ?? Infinity);
    this.#ranges.push(range);
    return this.#scan<T>(range, options, this.#tagOf(tagOfRange(bounds)));
  }

  // The interface lacks these four methods. Without them, a program would be tempted to query beside its transaction.

  query(): never {
    throw noQueries('tx.query');
  }

  queryPage(): never {
    throw noQueries('tx.queryPage');
  }

  count(): never {
    throw noQueries('tx.count');
  }

  aggregate(): never {
    throw noQueries('tx.aggregate');
  }

  put(key: Key, value: unknown, options: TransactionPutOptions = NO_OPTIONS): void {
    checkMembers(options, CALL_OPTIONS.transactionPut, 'options');
    this.#put(key, contentOf(value), options);
  }

  putRaw(key: Key, bytes: Uint8Array, options: TransactionPutRawOptions = NO_OPTIONS): void {
    checkMembers(options, CALL_OPTIONS.transactionPutRaw, 'options');
    const { contentType = BYTES_TYPE, ...expiry } = options;
    const given = givenBytes(bytes, 'bytes');
    // The transaction's own reads must see the type that the node will store.
    this.#put(key, { bytes: given, contentType: storedType(contentType, given) || JSON_TYPE }, expiry);
  }

  #put(key: Key, content: Pick<RawEntry, 'bytes' | 'contentType'>, options: TransactionPutOptions): void {
    const { expiresAt, ttlSeconds } = options;
    const put = this.#writableKey(key);
    const expiry = expiresAt && { expiresAt: new Date(epochMsOf(expiresAt)) };
    const entry = { ...content, revision: 0, ...expiry };
    this.#replace(put, { operation: { put, ...content, ...options, ...expiry }, entry, ttlSeconds });
  }

  patch(key: Key, patch: object, options: TransactionPatchOptions = NO_OPTIONS): void {
    checkMembers(options, CALL_OPTIONS.transactionPatch, 'options');
    const changes = patchFields(patch, options, 'patch').patch;
    const own = this.#writableKey(key);
    this.#update(own, { patch: own, changes, ...options });
  }

  update(key: Key, operators: object, options: TransactionUpdateOptions = NO_OPTIONS): void {
    checkMembers(options, CALL_OPTIONS.transactionUpdate, 'options');
    const changes = updateFields(operators, options, 'operators').patch;
    const own = this.#writableKey(key);
    // The changes contain the array filters.
    this.#update(own, { update: own, changes, ...options, arrayFilters: [] });
  }

  increment(key: Key, options: TransactionIncrementOptions = NO_OPTIONS): void {
    checkMembers(options, CALL_OPTIONS.transactionIncrement, 'options');
    const own = this.#writableKey(key);
    this.#update(own, {
      increment: own,
      ...options,
      path: counterPointer(options.path, 'options.path'),
      by: options.by ?? 1,
      createParents: true,
    });
  }

  append(prefix: string, value: unknown, options: TransactionAppendOptions): Appended {
    if (typeof prefix !== 'string') throw new TypeError(`prefix: expected a string, found ${found(prefix)}`);
    checkMembers(options, CALL_OPTIONS.transactionAppend, 'options');
    const range = appendedRange(bytesOf(prefix, 'prefix'));
    const counter = this.#writableKey(options.counter, 'options.counter');
    const expiry = options.expiresAt && { expiresAt: new Date(epochMsOf(options.expiresAt)) };
    const append = { append: prefix, ...contentOf(value), ...options, ...expiry, counter };
    const earlier = this.#writesIn(range)
      .concat(this.#writes.get(nameOf(counter)) ?? [])
      .flatMap(operationsOf);
    this.#update(counter, append);
    return (this.#appends ??= new BufferedAppends()).add(append, range, earlier);
  }

  delete(key: Key): void {
    const own = this.#writableKey(key);
    this.#replace(own, { operation: { delete: own }, entry: null });
  }

  #writableKey(key: Key, where = 'key'): Uint8Array {
    this.#checkOpen();
    return bytesOf(key, where);
  }

  #writesIn(range: KeyRange): Write[] {
    return [...this.#writes.values()].filter(({ key }) => contains(range, key));
  }

  #replace(key: Uint8Array, replacement: Replacement): void {
    this.#writes.set(nameOf(key), { key, replacement, updates: [] });
  }

  #update(key: Uint8Array, update: BufferedUpdate): void {
    const write = this.#writes.get(nameOf(key));
    if (write === undefined) this.#writes.set(nameOf(key), { key, replacement: null, updates: [update] });
    else write.updates.push(update);
  }

  #checkOpen(): void {
    if (!this.#hasEnded) return;
    throw new TypeError(
      'the transaction has ended: use tx only inside of its function, and await everything that uses it',
    );
  }

  /** Sees the transaction's own writes as of this call, even if more writes follow before the read returns. */
  async #find(keys: readonly Uint8Array[]): Promise<(RawEntry | null)[]> {
    this.#checkOpen();
    const wanted = keys.map((key) => {
      this.#appends?.checkReadable({ startKey: key, endKey: immediateSuccessor(key) });
      const name = nameOf(key);
      const write = this.#writes.get(name);
      return { name, key, replacement: write?.replacement, updates: write?.updates.slice() ?? [] };
    });
    const unread = new Map<string, Uint8Array>();
    for (const { name, key, replacement } of wanted) {
      if (!replacement && !this.#reads.has(name)) unread.set(name, key);
    }
    if (unread.size > 0) await this.#read([...unread.values()]);
    return wanted.map(({ name, replacement, updates }) =>
      entryAfter(replacement ?? this.#reads.get(name)!, updates, this.#clock.wallMs()),
    );
  }

  /** Fills in `#reads` for these keys. */
  async #read(keys: readonly Uint8Array[]): Promise<void> {
    this.#readsUnderWay++;
    try {
      const tag = this.#tagOf(tagOfKeys(keys));
      for (let at = await this.#timestamp.take(tag); at !== 0; at = await this.#timestamp.take(tag)) {
        if (keys.length === 0) return;
        const { entries } = await this.#readAt(keys, at);
        // A read that has left the hash tag meanwhile has not verified these entries.
        if (this.#timestamp.isCurrent(at)) return this.#keep(keys, entries);
      }
      await this.#readFirst(keys, tag);
    } catch (error) {
      throw this.#noted(error);
    } finally {
      this.#readsUnderWay--;
    }
  }

  /** Leaving a hash tag may need another attempt. */
  #tagOf(tag: Tag): Tag {
    return this.#plan.readsInSteps || this.#plan.isLast ? NO_TAG : tag;
  }

  get #hasRead(): boolean {
    return this.#reads.size > 0 || this.#timestamp.revision !== 0;
  }

  /**
   * Chooses the read timestamp. An earlier timestamp was valid only for some partitions, and other partitions may have
   * acknowledged writes above it. So the keys and ranges that were already read are read again.
   */
  async #readFirst(keys: readonly Uint8Array[], tag: Tag): Promise<void> {
    const before = [...this.#reads.values()];
    const everywhere = this.#plan.readsInSteps || this.#hasRead;
    this.hasReadInSteps ||= everywhere;
    let choice: { revision: number; tag: Tag } | undefined;
    try {
      const all = [...before.map(({ key }) => key), ...keys];
      const { revision, entries } = await this.#calls.read(all, { ...this.#options, everywhere });
      const changed = before.find(({ entry }, i) => revisionOf(entry) !== revisionOf(entries[i]));
      if (changed !== undefined) throw this.#changed(changed);
      for (const range of this.#ranges) await this.#verify(range, revision);
      this.#keep(keys, entries.slice(before.length));
      if (everywhere || tag !== NO_TAG) choice = { revision, tag: everywhere ? NO_TAG : tag };
    } catch (error) {
      // All reads within a hash tag may not fit one request. The next attempt need not read them twice.
      const hasLeftTag = this.#timestamp.revision !== 0;
      this.#mustRepeat ||= hasLeftTag && error instanceof ClientError && error.code === 'too_large';
      throw error;
    } finally {
      this.#timestamp.endChoice(choice);
    }
  }

  /** A range is unchanged if it has as many keys as before, and none of them was written since. */
  async #verify({ fetchedPart, fetchedKeys }: TransactionRange, at: number): Promise<void> {
    if (fetchedPart === null) return;
    const { startKey, endKey } = fetchedPart;
    const request = { ...this.#options, startKey, ...(endKey && { endKey }), limit: fetchedKeys + 1, at };
    let unchangedKeys = 0;
    for await (const { revision } of this.#calls.range(request, { keysOnly: true, everywhere: false }, () => {})) {
      if (revision > this.#timestamp.revision) throw this.#changed({ range: fetchedPart });
      unchangedKeys++;
    }
    if (unchangedKeys !== fetchedKeys) throw this.#changed({ range: fetchedPart });
  }

  #changed(conflict: Conflict): ConflictError {
    this.#mustRepeat = true;
    this.conflict = conflict;
    const key = conflict.key && Buffer.from(conflict.key).toString();
    const what = conflict.range ? `the range of ${rangeText(conflict.range)}` : `the key ${JSON.stringify(key)}`;
    const problem = `another client changed ${what}, which the transaction had read`;
    return new ConflictError('precondition_failed', problem, 'refused', { extra: key === undefined ? {} : { key } });
  }

  #keep(keys: readonly Uint8Array[], entries: ReadEntries['entries']): void {
    for (const [i, key] of keys.entries()) this.#reads.set(nameOf(key), { key, entry: entries[i] ?? null });
  }

  async #readAt(keys: readonly Uint8Array[], at: number): Promise<ReadEntries> {
    for (;;) {
      try {
        return await this.#calls.read(keys, { ...this.#options, at });
      } catch (error) {
        // The node that reads now may have a clock a little behind the one that chose the read
        // timestamp.
        const isFuture = error instanceof InvalidRequestError && error.extra['currentRevision'] !== undefined;
        if (at === 0 || !isFuture) throw error;
        await sleep(this.#clock, CLOCK_PAUSE_MS);
      }
    }
  }

  /** The function may leave the hash tag between two items. The rest of the range is then read at the new timestamp. */
  async *#scan<T>(
    range: TransactionRange,
    options: TransactionRangeOptions,
    tag: Tag,
  ): AsyncGenerator<RangeItem<T>, void, undefined> {
    while (!range.isAtLimit) {
      let at = await this.#timestampOfRange(tag);
      const onTimestamp = (revision: number): void => {
        if (at === 0) this.#timestamp.endChoice({ revision: (at = revision), tag });
      };
      try {
        const limit = options.limit !== undefined && { limit: range.maxStoredKeys };
        const request = { ...options, ...range.unfetchedBound, ...this.#options, ...limit, at };
        const fields = { keysOnly: false, everywhere: tag === NO_TAG };
        for await (const stored of this.#calls.range(request, fields, onTimestamp)) {
          this.#checkOpen();
          if (!this.#timestamp.isCurrent(at)) break;
          for (const item of range.upTo(stored)) yield namedItem<T>(item);
          if (range.isAtLimit) return;
        }
        if (!this.#timestamp.isCurrent(at)) continue;
        for (const item of range.upTo(null)) yield namedItem<T>(item);
        return;
      } catch (error) {
        throw this.#noted(error);
      } finally {
        if (at === 0) this.#timestamp.endChoice();
      }
    }
  }

  /** Resolves with 0 if the range is the first read, and chooses the timestamp. */
  async #timestampOfRange(tag: Tag): Promise<number> {
    let at = await this.#timestamp.take(tag);
    // What was read before, also while this call has waited, must be read again at a timestamp of all partitions.
    while (at === 0 && this.#hasRead) {
      this.#timestamp.endChoice();
      await this.#read([]);
      at = await this.#timestamp.take(tag);
    }
    return at;
  }

  #noted(error: unknown): unknown {
    this.#mustRepeat ||= error instanceof HistoryGoneError;
    return error;
  }
}

function contentOf(value: unknown): Pick<RawEntry, 'bytes' | 'contentType'> {
  const bytes = binaryOf(value);
  return bytes === null
    ? { bytes: jsonBytes(value, 'value'), contentType: JSON_TYPE }
    : { bytes, contentType: BYTES_TYPE };
}

function operationsOf({ replacement, updates }: Write): readonly BufferedWrite[] {
  return replacement === null ? updates : [replacement.operation, ...updates];
}

function revisionOf(entry: RawEntry | null | undefined): number {
  return entry?.revision ?? 0;
}

/** Returns a copy, as the caller may change the bytes and the date that it gets. */
function entryAfter(
  before: Omit<Replacement, 'operation'>,
  updates: readonly BufferedUpdate[],
  nowMs: number,
): RawEntry | null {
  let entry = before.entry && withTtl(before.entry, before.ttlSeconds, nowMs);
  for (const update of updates) entry = updatedEntry(entry, update, nowMs);
  if (entry === null) return null;
  return { ...entry, bytes: copyBytes(entry.bytes), ...(entry.expiresAt && { expiresAt: new Date(entry.expiresAt) }) };
}

/** Leaves out the updates that the function makes later. */
function asOfNow({ key, replacement, updates }: Write, clock: Clock): OwnWrite {
  const earlier = updates.slice();
  return { key, apply: (stored) => entryAfter(replacement ?? { entry: stored }, earlier, clock.wallMs()) };
}

function leavesValue(write: Write | undefined): boolean {
  return write !== undefined && (write.updates.length > 0 || Boolean(write.replacement?.entry));
}

function noQueries(what: string): TypeError {
  return new TypeError(
    `a transaction cannot use ${what}. Read the keys with tx.range, and filter or count them in the function. ` +
      'The commit does not check the result of a query that runs outside of the transaction',
  );
}

/** No key has such a name. */
function nameOfRange({ startKey, endKey }: KeyRange): string {
  return JSON.stringify([nameOf(startKey), endKey && nameOf(endKey)]);
}

function nameOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1');
}

function refuseFields(options: FieldsOptions | undefined): void {
  if (options?.fields !== undefined) throw new TypeError('options.fields: a transaction reads only whole values');
}
