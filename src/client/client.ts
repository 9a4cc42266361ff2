// A program wants to call a key/value store, and not to think of leaders, connections and retries.
// This file has the public methods, which check their arguments and encode a request. `Calls` sends
// it to the leader of the key's partition, and repeats it until its deadline. A repeated write is
// idempotent: it has a session slot by which a node recognises it.

import type { FilteredWriteResult } from '../base/filtered-write-json.ts';
import type { ExplanationJson, IndexDefinitionJson, IndexJson } from '../base/query-json.ts';
import { encodeRequestFrame, type ResponseFields } from '../encoding/codec/client-protocol.ts';
import { sendBatch, throwIfFailed } from './batch.ts';
import { CALLS_OF, Calls, NO_OPTIONS, closedError } from './calls.ts';
import * as catalog from './catalog.ts';
import { sendChange } from './changes.ts';
import { CALL_OPTIONS, checkedCopy, checkMembers, type RuleSet } from './check-options.ts';
import { readTimeOf } from './clock-steps.ts';
import { LINEARIZABLE_FIELDS, type ConsistencyFields } from './consistency.ts';
import { append, increment } from './counters.ts';
import type { Channels } from './connection/pool.ts';
import { atCaller, HistoryGoneError, withNameOf } from './errors.ts';
import {
  BYTES_TYPE,
  binaryOf,
  bytesOf,
  checkKeyCount,
  conditionMember,
  expiryFields,
  givenBytes,
  keyListOf,
  namedItem,
  parsed,
  parsedEntry,
  parsedItem,
  patchFields,
  updateFields,
  rawEntry,
  wanted,
  wireType,
} from './fields.ts';
import { found } from './found.ts';
import { iterate, mapItems } from './iteration.ts';
import { jsonBytes, parseJson } from './json-value.ts';
import { pagedVersions, parsedVersion } from './key-versions.ts';
import { keyedResult } from './keyed-result.ts';
import type { LockCalls } from './locks/lock-calls.ts';
import { Locks } from './locks/locks.ts';
import type {
  AppendOptions,
  BatchOperation,
  BatchOptions,
  CallOptions,
  ClientOptions,
  CountOptions,
  DeleteRangeOptions,
  ElectionOptions,
  FieldsOptions,
  GetOptions,
  IncrementOptions,
  Key,
  KeyList,
  ListOptions,
  LockOptions,
  PatchOptions,
  UpdateOptions,
  PutOptions,
  PutRawOptions,
  RangeOptions,
  RangePageOptions,
  SchemaOptions,
  TouchOptions,
  TransactionOptions,
  TxnRequest,
  VersionsOptions,
  WatchOptions,
  WriteOptions,
} from './options.ts';
import { encodeGet, encodePlainPut } from './hot-frames.ts';
import type { ClientPorts } from './client-ports.ts';
import { deleteMany, patchMany, updateMany, updateOne } from './filtered-write.ts';
import type {
  AggregateOptions,
  AggregateResult,
  DeleteManyOptions,
  FilteredCountOptions,
  KeyItem,
  PatchManyOptions,
  QueryOptions,
  QueryPageOptions,
  FilteredWatchOptions,
} from './query-types.ts';
import type { Projected } from './typed-query.ts';
import { queryPage, rangePage } from './pages.ts';
import { checkNodeProjects, wireFieldsOf } from './projected-fields.ts';
import { parsedPage, rawPage } from './query-page.ts';
import { aggregateAnswer, countMatches, explanationOf, queryItems } from './query.ts';
import { versionOfKey } from './pending-writes.ts';
import { deleteRange } from './range-deletion.ts';
import { boundsOf, listEntries, pagesOf, rangeItems, uncheckedRangeItems } from './range.ts';
import type {
  AcquiredLock,
  Appended,
  BatchSuccess,
  Entry,
  HeldLock,
  KeyVersion,
  Leader,
  ListEntry,
  Page,
  RangeItem,
  RawEntry,
  RawKeyVersion,
  RawRangeItem,
  RawTxnResult,
  RawFilteredWatchEvent,
  RawWatchEvent,
  FilteredWatchEvent,
  Rights,
  SchemaChange,
  SchemaEntry,
  TxnAnswer,
  TxnResult,
  WatchEvent,
  WithValue,
} from './results.ts';
import { readRights } from './rights.ts';
import { runTransaction } from './transactions/run-transaction.ts';
import {
  conflictOf,
  type ReadEntries,
  type TransactionCalls,
  type Conflict,
  type TransactionChanges,
} from './transactions/transaction-attempt.ts';
import { TransactionQueues } from './transactions/transaction-turn.ts';
import type { Transaction } from './transactions/transaction.ts';
import { parsedAnswer, sendTxn, txnRequestFields } from './transactions/txn.ts';
import type { UpdateManyOptions, UpdateOf, UpdateOneOptions } from './typed-update.ts';
import type { Patch } from './update-types.ts';
import { parsedEvent, watchOf } from './watch.ts';

/**
 * A client of the binary protocol. It pipelines calls over one connection to each node, and reconnects automatically.
 * If a response is lost, the client retries the call. A retried write takes effect only once.
 *
 * Every error, including an invalid argument, rejects the promise of its own call.
 */
export class BinaryClient {
  readonly #calls: Calls;
  readonly #locks: Locks;
  readonly #transactionQueues = new TransactionQueues();
  #disconnected: Promise<void> | null = null;

  constructor(options: ClientOptions, ports: ClientPorts) {
    this.#calls = new Calls(options, ports);
    this.#locks = new Locks(this.#lockCalls(), ports);
    CALLS_OF.set(this, this.#calls);
  }

  /** With `fields` the value has only the listed members, so every member of `T` becomes optional. */
  get<T = unknown>(key: Key, options: GetOptions & Required<FieldsOptions>): Promise<Entry<Projected<T>> | null>;
  /**
   * Returns the entry of a key, or null if the key does not exist. A JSON value is parsed, and an integer that a number
   * would change becomes a bigint. A value of another content type is returned as a Uint8Array.
   *
   * @example
   * const entry = await cairn.get<User>('user:1'); // { value: { name: 'Ada' }, revision: ... }
   */
  get<T = unknown>(key: Key, options?: GetOptions): Promise<Entry<T> | null>;
  async get<T>(key: Key, options: GetOptions = NO_OPTIONS): Promise<Entry<T> | null> {
    return await this.#get(key, options, parsedEntryOf<T>);
  }

  /** Works like `get`, but returns the stored bytes. JSON text is not parsed, so numbers keep every digit. */
  async getRaw(key: Key, options: GetOptions = NO_OPTIONS): Promise<RawEntry | null> {
    return await this.#get(key, options, entryOf);
  }

  #get<T>(key: Key, options: GetOptions, decode: (response: ResponseFields) => T): Promise<T> {
    const keyBytes = bytesOf(key, 'key');
    checkOptions(options, CALL_OPTIONS.read);
    const { at = 0 } = options;
    const consistency = this.#calls.consistency.fieldsOf(options);
    if (consistency !== LINEARIZABLE_FIELDS) {
      // A stale read needs no leader: the connected node answers it.
      const { pool } = this.#calls;
      const { onStaleness } = options;
      if (onStaleness === undefined) return this.#getFrom(pool, keyBytes, options, consistency, decode);
      return this.#getFrom(pool, keyBytes, options, consistency, (response) => ({
        entry: decode(response),
        stalenessMs: response.get?.stalenessMs ?? 0,
      })).then(({ entry, stalenessMs }) => {
        onStaleness(stalenessMs);
        return entry;
      });
    }
    const route = at === 0 ? this.#calls.routeOfGet(keyBytes) : this.#calls.routeTo(keyBytes);
    if (at !== 0 || options.fields !== undefined) return this.#getFrom(route, keyBytes, options, consistency, decode);
    return this.#calls.unary(options, route, { isRead: true, encode: (id) => encodeGet(id, keyBytes), decode });
  }

  /** Sends a get that has more than its key. */
  #getFrom<T>(
    route: Channels,
    key: Uint8Array,
    options: GetOptions,
    consistency: ConsistencyFields,
    decode: (response: ResponseFields) => T,
  ): Promise<T> {
    const get = { key, at: options.at ?? 0, ...consistency, ...wireFieldsOf(options) };
    return this.#calls.unary(options, route, {
      isRead: true,
      check: (channel) => checkNodeProjects(get, channel),
      encode: (id) => encodeRequestFrame({ id, get }),
      decode,
    });
  }

  /** With `fields` the values have only the listed members. */
  getMany<T = unknown>(
    keys: KeyList,
    options: GetOptions & Required<FieldsOptions>,
  ): Promise<(Entry<Projected<T>> | null)[]>;
  /** Reads many keys from one snapshot. The entries are in the order of `keys`, with null for a missing key. */
  getMany<T = unknown>(keys: KeyList, options?: GetOptions): Promise<(Entry<T> | null)[]>;
  async getMany<T>(keys: KeyList, options: GetOptions = NO_OPTIONS): Promise<(Entry<T> | null)[]> {
    return (await this.#getMany(keys, options)).map((raw) => (raw === null ? null : parsed<T>(raw)));
  }

  /** Works like `getMany`, but returns the stored bytes. */
  async getManyRaw(keys: KeyList, options: GetOptions = NO_OPTIONS): Promise<(RawEntry | null)[]> {
    return [...(await this.#getMany(keys, options))];
  }

  async #getMany(keys: KeyList, options: GetOptions): Promise<ReadEntries['entries']> {
    checkOptions(options, CALL_OPTIONS.read);
    const keyBytes = keyListOf(keys);
    const onStaleness = this.#calls.consistency.fieldsOf(options) === LINEARIZABLE_FIELDS ? null : options.onStaleness;
    const { entries, stalenessMs } = await this.#readMany(keyBytes, options);
    onStaleness?.call(options, stalenessMs);
    return entries;
  }

  #readMany(
    keys: readonly Uint8Array[],
    { everywhere = false, ...options }: GetOptions & { everywhere?: boolean },
  ): Promise<ReadEntries & { readonly stalenessMs: number }> {
    const multiGet = {
      keys: [...keys],
      at: options.at ?? 0,
      everywhere,
      ...this.#calls.consistency.fieldsOf(options),
      ...wireFieldsOf(options),
    };
    return this.#calls.unary(options, this.#calls.pool, {
      isRead: true,
      check: (channel) => {
        checkKeyCount(keys.length);
        checkNodeProjects(multiGet, channel);
      },
      encode: (id) => encodeRequestFrame({ id, multiGet }),
      decode: (response) => {
        const { revision, versions, stalenessMs } = wanted(response.multiGet, response);
        const entries = (versions ?? []).map((version) => rawEntry({ ...version, stalenessMs: stalenessMs ?? 0 }));
        return { revision: revision ?? 0, entries, stalenessMs: stalenessMs ?? 0 };
      },
    });
  }

  /**
   * Stores a value as JSON. A typed array or an ArrayBuffer is stored as bytes. The promise resolves when the write is
   * synced to disk, in a cluster on a majority of the key's replicas.
   *
   * @throws ConflictError if a condition such as `ifRevision` does not hold.
   * @throws TypeError if JSON can't represent the value, for example NaN, a Map, or undefined in an array.
   * @example
   * await cairn.put('session:1', { user: 'ada' }, { ttlSeconds: 3600, ifAbsent: true });
   */
  async put(key: Key, value: unknown, options: PutOptions = NO_OPTIONS): Promise<{ revision: number }> {
    const keyBytes = bytesOf(key, 'key');
    checkOptions(options, CALL_OPTIONS.put);
    const bytes = binaryOf(value);
    return bytes === null
      ? await this.#put(keyBytes, jsonBytes(value, 'value'), '', options)
      : await this.#put(keyBytes, bytes, BYTES_TYPE, options);
  }

  /** Stores bytes with a content type. */
  async putRaw(key: Key, bytes: Uint8Array, options: PutRawOptions = NO_OPTIONS): Promise<{ revision: number }> {
    const keyBytes = bytesOf(key, 'key');
    checkOptions(options, CALL_OPTIONS.putRaw);
    return this.#put(keyBytes, givenBytes(bytes, 'bytes'), wireType(options.contentType ?? BYTES_TYPE), options);
  }

  /** With `returnValue` the result has the value that this patch has stored. */
  patch<T = unknown>(key: Key, patch: Patch, options: PatchOptions & { readonly returnValue: true }): Promise<Entry<T>>;
  /**
   * Changes parts of a JSON value, and leaves the text of the other parts unchanged. Without `ttlSeconds` the key keeps
   * its expiry.
   *
   * @param patch An object is a merge patch (RFC 7396), which creates a missing key. An array is a JSON patch (RFC 6902).
   * A Uint8Array holds either as JSON text, in which numbers keep every digit. For operators such as `$inc`, call `update`.
   * @example
   * await cairn.patch('user:1', { city: 'Oslo', phone: null }); // sets city, removes phone
   */
  patch(key: Key, patch: Patch, options?: PatchOptions): Promise<{ revision: number }>;
  async patch(key: Key, patch: Patch, options: PatchOptions = NO_OPTIONS): Promise<{ revision: number }> {
    const keyBytes = bytesOf(key, 'key');
    checkOptions(options, CALL_OPTIONS.patch);
    return sendChange(this.#calls, keyBytes, patchFields(patch, options, 'patch'), options);
  }

  /**
   * With `returnValue` the result has the value that this update has stored.
   *
   * @example
   * const { value } = await cairn.update<Room>('room:7', { $inc: { joins: 1 } }, { returnValue: true });
   */
  update<T = unknown>(
    key: Key,
    operators: NoInfer<UpdateOf<T>> | Uint8Array,
    options: UpdateOptions & { readonly returnValue: true },
  ): Promise<Entry<T>>;
  /**
   * Applies MongoDB's update operators to a JSON value, atomically. A missing key is created only with `upsert`. Without
   * `ttlSeconds` the key keeps its expiry. With a type argument, the compiler checks the paths and operands.
   *
   * @param operators A member that is not an operator is refused. A Uint8Array holds the operators as JSON text.
   * @example
   * await cairn.update('room:7', { $addToSet: { members: 'ann' }, $inc: { joins: 1 } }, { upsert: true });
   */
  update<T = unknown>(
    key: Key,
    operators: NoInfer<UpdateOf<T>> | Uint8Array,
    options?: UpdateOptions,
  ): Promise<{ revision: number }>;
  async update(key: Key, operators: object, options: UpdateOptions = NO_OPTIONS): Promise<{ revision: number }> {
    const keyBytes = bytesOf(key, 'key');
    checkOptions(options, CALL_OPTIONS.update);
    return sendChange(this.#calls, keyBytes, updateFields(operators, options, 'operators'), options);
  }

  /**
   * Sets a new time to live, or removes the expiry with `ttlSeconds: 0`. The value is unchanged, but gets a new
   * revision. Throws a ClientError with the code `key_not_found` if the key does not exist.
   */
  async touch(key: Key, options: TouchOptions): Promise<{ revision: number }> {
    checkMembers(options, CALL_OPTIONS.touch, 'options');
    // Without a ttl the empty patch would change nothing.
    if (options.ttlSeconds === undefined) {
      throw new TypeError('options.ttlSeconds is required: pass the seconds until the key expires, or 0 for never');
    }
    return this.patch(key, [], options);
  }

  /**
   * Adds to an integer, and returns the new number. A missing key or member starts at 0, and missing parents are created.
   * The node computes the sum, so concurrent increments are never lost.
   *
   * @throws PatchError if the value at `path` is not an integer.
   * @example
   * const isAllowed = (await cairn.increment('calls:ann', { ttlSeconds: 60 })) <= 100;
   */
  async increment(key: Key, options: IncrementOptions = NO_OPTIONS): Promise<number> {
    return increment(this.#calls, key, options);
  }

  /**
   * Increments a counter, and stores the value under the prefix and the new number, in one atomic step. The numbers have
   * no gaps, and follow the order of the commits. The prefix and the counter need the same hash tag.
   *
   * @throws PatchError if the key exists, because the counter was reset, or if the counter is not an integer.
   * @example
   * const { key, number } = await cairn.append('room:{7}:message:', { text: 'Hi' }, { counter: 'room:{7}:last' });
   */
  async append(prefix: string, value: unknown, options: AppendOptions): Promise<Appended> {
    return append(this.#calls, prefix, value, options);
  }

  /** Deletes a key. `deleted` is false if the key did not exist. */
  async delete(key: Key, options: WriteOptions = NO_OPTIONS): Promise<{ deleted: boolean; revision: number }> {
    checkOptions(options, CALL_OPTIONS.write);
    const fields = { key: bytesOf(key, 'key'), ...conditionMember(options) };
    return this.#calls.unary(options, this.#calls.routeTo(fields.key), {
      isRead: false,
      place: this.#calls.order.begin(() => [fields.key]),
      encode: (id, session) => encodeRequestFrame({ id, delete: fields, session }),
      decode: (response) => {
        const answer = wanted(response.delete, response);
        return { deleted: answer.deleted ?? false, revision: answer.revision ?? 0 };
      },
    });
  }

  /**
   * Puts, deletes, patches and updates many keys, each at most once. An operation may have `ifRevision`. The operations on
   * one partition become visible together, with one revision. If the user lacks a right for one key, nothing is written.
   *
   * With `atomic`, either all operations take effect together, or none takes effect and the call rejects.
   *
   * @throws BatchError if an operation has failed. That does not stop the others, and `results` has the result of each.
   * @example
   * await cairn.batch([{ put: 'a', value: 1, ifRevision: 7 }, { delete: 'b' }, { update: 'c', changes: { $inc: { n: 1 } } }]);
   */
  async batch(operations: readonly BatchOperation[], options: BatchOptions = NO_OPTIONS): Promise<BatchSuccess[]> {
    return throwIfFailed(await sendBatch(this.#calls, operations, options, 'client'));
  }

  /**
   * Runs `work` as an optimistic transaction, and resolves with its result. All reads through `tx` show one snapshot.
   * The writes commit together when `work` returns. If a key or a range that `work` has read was changed meanwhile, `work` runs
   * again, so it should have no side effects. If `work` throws, nothing is written.
   *
   * @throws ConflictError after `maxAttempts`, or if conflicts last until the deadline.
   * @example
   * await cairn.transaction(async (tx) => {
   *   const visits = await tx.get<number>('visits');
   *   tx.put('visits', (visits?.value ?? 0) + 1);
   * });
   */
  async transaction<T>(
    work: (tx: Transaction) => Promise<T> | T,
    options: TransactionOptions = NO_OPTIONS,
  ): Promise<T> {
    checkOptions(options, CALL_OPTIONS.transaction);
    if (typeof work !== 'function') throw new TypeError(`work: expected a function, found ${found(work)}`);
    const limits = { ...this.#calls.limitsOf(options), maxAttempts: options.maxAttempts };
    const calls: TransactionCalls = {
      read: (keys, read) => this.#readMany(keys, { ...read, consistency: 'linearizable' }),
      range: (range, fields, onTimestamp) =>
        uncheckedRangeItems(this.#calls, { ...range, consistency: 'linearizable' }, fields, onTimestamp),
      boundsOf,
      commit: this.#commit.bind(this),
    };
    return runTransaction(work, limits, calls, this.#transactionQueues, this.#calls.ports);
  }

  async #commit({ reads, writes, onCommit }: TransactionChanges, options: CallOptions): Promise<Conflict | null> {
    try {
      const fields = txnRequestFields({ compare: reads, success: writes }, true);
      const { succeeded, results, failedCompare = -1 } = await sendTxn(this.#calls, fields, options);
      if (succeeded) onCommit(results);
      return succeeded ? null : conflictOf(reads.length === 1 ? reads[0] : reads[failedCompare]);
    } catch (error) {
      // The ranges can no longer be compared, so the function must read them again.
      if (error instanceof HistoryGoneError && error.outcome !== 'unknown') return conflictOf(undefined);
      throw withNameOf(error, (position) => {
        const write = writes[position]!;
        if ('append' in write) return `the append to ${found(write.append)}`;
        return `the key ${found(Buffer.from(writtenKey(write)).toString())}`;
      });
    }
  }

  /**
   * Evaluates comparisons, and then executes one of two lists of operations, all in one atomic step. Use `transaction`
   * if your program has to compute the values that it writes.
   *
   * @example
   * const { succeeded } = await cairn.txn({ compare: [{ key: 'a', exists: true }], success: [{ increment: 'b' }] });
   */
  async txn(request: TxnRequest, options: CallOptions = NO_OPTIONS): Promise<TxnAnswer<TxnResult>> {
    return parsedAnswer(await this.txnRaw(request, options));
  }

  /** Works like `txn`, but returns the stored bytes. */
  async txnRaw(request: TxnRequest, options: CallOptions = NO_OPTIONS): Promise<TxnAnswer<RawTxnResult>> {
    checkOptions(options, CALL_OPTIONS.call);
    return sendTxn(this.#calls, txnRequestFields(request), options);
  }

  /** With `fields` the values have only the listed members. */
  range<T = unknown>(
    options: RangeOptions & Required<FieldsOptions>,
  ): AsyncGenerator<RangeItem<Projected<T>>, void, undefined>;
  /**
   * Yields the entries of a range from one snapshot, in the byte order of their keys. Leaving the loop ends the scan.
   *
   * @example
   * for await (const { key, value } of cairn.range({ prefix: 'user:', limit: 100 })) console.log(key, value);
   */
  range<T = unknown>(options?: RangeOptions): AsyncGenerator<RangeItem<T>, void, undefined>;
  range<T>(options: RangeOptions = NO_OPTIONS): AsyncGenerator<RangeItem<T>, void, undefined> {
    return mapItems(rangeItems(this.#calls, options, false), namedItem<T>);
  }

  /** Works like `range`, but yields the stored bytes. */
  rangeRaw(options: RangeOptions = NO_OPTIONS): AsyncGenerator<RawRangeItem, void, undefined> {
    return rangeItems(this.#calls, options, false);
  }

  /** Works like `range`, but yields no values. */
  rangeKeys(
    options: RangeOptions = NO_OPTIONS,
  ): AsyncGenerator<
    { readonly key: string; readonly keyBytes: Uint8Array; readonly revision: number },
    void,
    undefined
  > {
    return mapItems(rangeItems(this.#calls, options, true), ({ keyBytes, revision }) =>
      keyedResult({ key: Buffer.from(keyBytes).toString(), keyBytes, revision }),
    );
  }

  /** With `fields` the values have only the listed members. */
  rangePage<T = unknown>(options: RangePageOptions & Required<FieldsOptions>): Promise<Page<RangeItem<Projected<T>>>>;
  /**
   * Returns one page of a range. The next page continues after the last item, and shows the data of that later time.
   *
   * @throws InvalidRequestError with the code `invalid_cursor` if `after` is no cursor of this range.
   * @example
   * const { items, cursor } = await cairn.rangePage({ prefix: 'user:', limit: 20, after: url.searchParams.get('after') });
   */
  rangePage<T = unknown>(options?: RangePageOptions): Promise<Page<RangeItem<T>>>;
  async rangePage<T>(options: RangePageOptions = NO_OPTIONS): Promise<Page<RangeItem<T>>> {
    return await rangePage(this.#calls, options, parsedItem<T>);
  }

  /**
   * Lists keys as a directory lists files and subdirectories. Keys that are equal up to the first delimiter after the
   * prefix appear once, as a group. Nodes skip the other keys of a group.
   */
  list(options: ListOptions = NO_OPTIONS): AsyncGenerator<ListEntry, void, undefined> {
    return iterate(() => listEntries(this.#calls, checkedCopy(options, CALL_OPTIONS.list)));
  }

  /**
   * Counts the keys of a range in one snapshot. The nodes do the counting, so no key is sent to the client. A `filter`
   * can be combined with `prefix`, but not with `startKey` or `endKey`.
   */
  async count(
    options: CountOptions | FilteredCountOptions = NO_OPTIONS,
  ): Promise<{ count: number; revision: number; stalenessMs?: number }> {
    const filtered = options as FilteredCountOptions | null;
    if (filtered?.filter !== undefined) return countMatches(this.#calls, filtered);
    checkOptions(options, CALL_OPTIONS.count);
    let [count, revision, stalenessMs] = [0, 0, 0];
    for await (const page of pagesOf(this.#calls, options, { keysOnly: true, countOnly: true })) {
      ({ revision, stalenessMs } = page);
      for (const item of page.items) count += item.count || 1;
    }
    return { count, revision, ...(stalenessMs > 0 && { stalenessMs }) };
  }

  /** With `keysOnly` the items of a query have no values. */
  query(options: QueryOptions & { readonly keysOnly: true }): AsyncGenerator<KeyItem, void, undefined>;
  /** With `fields` the values have only the listed members, so every member of `T` becomes optional. */
  query<T = unknown>(
    options: QueryOptions & { readonly fields: readonly string[] },
  ): AsyncGenerator<RangeItem<Projected<T>>, void, undefined>;
  /**
   * Yields the JSON values under a prefix that match a filter, all from one snapshot. A query works without an index,
   * and uses an index if that is faster.
   *
   * @example
   * const filter = { status: 'open', total: { $gt: 100 } };
   * for await (const { key, value } of cairn.query<Order>({ prefix: 'order:', filter, sort: ['-createdAt'] })) {
   *   console.log(key, value.total);
   * }
   */
  query<T = unknown>(options: QueryOptions): AsyncGenerator<RangeItem<T>, void, undefined>;
  query<T>(options: QueryOptions): AsyncGenerator<RangeItem<T> | KeyItem, void, undefined> {
    return iterate(() => queryItems(this.#calls, options, parsedPage<T>));
  }

  /** With `keysOnly` the items have no values. */
  queryPage(options: QueryPageOptions & { readonly keysOnly: true }): Promise<Page<KeyItem>>;
  /** With `fields` the values have only the listed members. */
  queryPage<T = unknown>(
    options: QueryPageOptions & { readonly fields: readonly string[] },
  ): Promise<Page<RangeItem<Projected<T>>>>;
  /**
   * Works like `rangePage`, for a query. All pages need the same `prefix`, `filter` and `sort`. A full page always has a
   * cursor, so the last page may be empty.
   */
  queryPage<T = unknown>(options: QueryPageOptions): Promise<Page<RangeItem<T>>>;
  queryPage<T>(options: QueryPageOptions): Promise<Page<RangeItem<T> | KeyItem>> {
    return queryPage(this.#calls, options, parsedPage<T>);
  }

  /** Works like `query`, but yields the stored bytes. With `keysOnly` they are empty. */
  queryRaw(options: QueryOptions): AsyncGenerator<RawRangeItem, void, undefined> {
    return iterate(() => queryItems(this.#calls, options, rawPage));
  }

  /**
   * Counts, sums and groups the JSON values under a prefix that match a filter, at one read
   * timestamp. The nodes do that, so no value is sent.
   *
   * @example
   * const compute = { revenue: { $sum: 'total' } };
   * const { groups } = await cairn.aggregate({ prefix: 'order:', groupBy: ['status'], compute });
   * // [{ by: ['open'], count: 2, values: { revenue: 20.3 } }, ...]
   */
  async aggregate(options: AggregateOptions): Promise<AggregateResult & { readonly stalenessMs?: number }> {
    const { json, stalenessMs } = await aggregateAnswer(this.#calls, options);
    return { ...(parseJson(json) as AggregateResult), ...(stalenessMs > 0 && { stalenessMs }) };
  }

  /** Works like `aggregate`, but returns the result as JSON text, in which numbers keep every digit. */
  async aggregateRaw(options: AggregateOptions): Promise<Uint8Array> {
    return Uint8Array.prototype.slice.call((await aggregateAnswer(this.#calls, options)).json);
  }

  /**
   * The plan of a query, or of an aggregate if there is `groupBy` or `compute`. For an administrator, a query
   * under an index with a shorter prefix runs for up to a second, and the plan reports what was read.
   *
   * @example
   * const { plan, suggestedIndex } = await cairn.explain({ prefix: 'order:', filter: { status: 'open' } });
   */
  async explain(options: QueryOptions | AggregateOptions): Promise<ExplanationJson> {
    return explanationOf(this.#calls, options);
  }

  /**
   * Deletes the keys of a range, except those written after the call began, or after `revision`. The deletion is not
   * atomic: after an error, call `deleteRange` again to delete the remaining keys. If the user may not write one of the
   * keys, nothing is deleted. This client's own writes count in the order of their calls, even if they are not awaited.
   */
  async deleteRange(options: DeleteRangeOptions): Promise<{ deleted: number; revision: number }> {
    return deleteRange(this.#calls, checkedCopy(options, CALL_OPTIONS.deleteRange), (key, call) =>
      this.delete(key, call),
    );
  }

  /**
   * Patches the JSON values under a prefix that match a filter. Each key changes atomically, and only if it still
   * matches. The call is not a transaction. No key is patched twice, even if a node fails during the call.
   *
   * @throws FilteredWriteError after the run, if a key was rejected, for example because it would violate a schema.
   * @example
   * await cairn.patchMany({ prefix: 'order:', filter: { status: 'open' }, patch: { status: 'late' } });
   */
  async patchMany(options: PatchManyOptions): Promise<FilteredWriteResult> {
    return patchMany(this.#calls, options);
  }

  /**
   * Works like `patchMany`, with the operators of `update`. A type argument checks the filter and the update.
   *
   * @example
   * await cairn.updateMany({ prefix: 'order:', filter: { status: 'late' }, update: { $inc: { reminders: 1 } } });
   */
  async updateMany<T = unknown>(options: NoInfer<UpdateManyOptions<T>>): Promise<FilteredWriteResult> {
    return updateMany(this.#calls, options as UpdateManyOptions);
  }

  /**
   * Updates the first JSON value under a prefix that matches a filter, like MongoDB's `findOneAndUpdate`. The key changes
   * only if it still matches, and otherwise the next match does. A call changes at most one key, even if a node fails.
   *
   * @returns The key with its new value, or null if no key matches.
   * @example
   * const now = Date.now();
   * const job = await cairn.updateOne({
   *   prefix: 'job:',
   *   filter: { due: { $lte: now } },
   *   sort: ['due'],
   *   update: { $set: { due: now + 60_000 } },
   * });
   */
  async updateOne<T = unknown>(options: NoInfer<UpdateOneOptions<T>>): Promise<RangeItem<T> | null> {
    return updateOne(this.#calls, options as UpdateOneOptions, parsedItem<T>);
  }

  /**
   * Deletes the keys under a prefix whose JSON values match a filter. A key is deleted only if it still matches. The
   * call is not a transaction: after an error, call it again to delete the remaining keys.
   *
   * @throws FilteredWriteError after the run, if a key was rejected.
   * @example
   * const { changed } = await cairn.deleteMany({ prefix: 'order:', filter: { status: 'cancelled' } });
   */
  async deleteMany(options: DeleteManyOptions): Promise<FilteredWriteResult> {
    return deleteMany(this.#calls, options);
  }

  /**
   * Creates an index, which the nodes build in the background. Creating the same index again changes nothing, so a
   * program can do so at every start. That needs only the right to read the prefix. A new index needs `admin`.
   *
   * @throws QueryError with the code `index_refused` if an index of this name has another definition.
   * @example
   * await cairn.createIndex('by-status', { prefix: 'order:', fields: ['status', 'createdAt'] });
   * await cairn.waitForIndex('by-status');
   */
  async createIndex(
    name: string,
    definition: IndexDefinitionJson,
    options: CallOptions = NO_OPTIONS,
  ): Promise<IndexJson> {
    return catalog.createIndex(this.#calls, name, definition, options);
  }

  /** Resolves when queries can use the index. The wait has no time limit, unless you pass `deadlineMs`. */
  async waitForIndex(name: string, options: CallOptions = NO_OPTIONS): Promise<IndexJson> {
    return catalog.waitForIndex(this.#calls, name, options);
  }

  /** Returns the indexes over keys that the user may read, sorted by name. */
  async listIndexes(options: CallOptions = NO_OPTIONS): Promise<IndexJson[]> {
    return catalog.listIndexes(this.#calls, options);
  }

  /** `deleted` is false if the index did not exist. The call is not retried after a lost response. */
  async deleteIndex(name: string, options: CallOptions = NO_OPTIONS): Promise<{ deleted: boolean }> {
    return catalog.deleteIndex(this.#calls, name, options);
  }

  /**
   * Sets the JSON Schema that values under a prefix must fit from now on. Setting the same schema again changes nothing.
   * Only a change needs the right `admin`.
   * A Uint8Array holds the schema as JSON text. Convert a Zod schema first, with `z.toJSONSchema`.
   */
  async setSchema(
    prefix: string,
    schema: object | boolean,
    options: SchemaOptions = NO_OPTIONS,
  ): Promise<SchemaChange> {
    return catalog.setSchema(this.#calls, prefix, schema, options);
  }

  /** Returns the schemas of the prefixes under which the user may read or write, sorted by prefix. */
  async listSchemas(options: CallOptions = NO_OPTIONS): Promise<SchemaEntry[]> {
    return catalog.listSchemas(this.#calls, options);
  }

  /** `deleted` is false if the prefix had no schema. The call is not retried after a lost response. */
  async deleteSchema(prefix: string, options: CallOptions = NO_OPTIONS): Promise<SchemaChange & { deleted: boolean }> {
    return catalog.deleteSchema(this.#calls, prefix, options);
  }

  /** Returns the user's current rights. With nodes of protocol 1.7 or earlier, the result always has all rights. */
  async rights(options: CallOptions = NO_OPTIONS): Promise<Rights> {
    checkOptions(options, CALL_OPTIONS.call);
    return readRights(this.#calls, options);
  }

  /**
   * Yields the versions of a key, newest first, as far back as the nodes keep them (`--history-window`). Yields nothing
   * if the key did not exist during that time.
   */
  versions<T = unknown>(
    key: Key,
    options: VersionsOptions = NO_OPTIONS,
  ): AsyncGenerator<KeyVersion<T>, void, undefined> {
    return mapItems(this.versionsRaw(key, options), parsedVersion<T>);
  }

  /**
   * Works like `versions`, but yields the stored bytes. Returns the revision at which the history
   * begins.
   */
  versionsRaw(key: Key, options: VersionsOptions = NO_OPTIONS): AsyncGenerator<RawKeyVersion, number, undefined> {
    return iterate(() => pagedVersions(this.#calls, bytesOf(key, 'key'), checkedCopy(options, CALL_OPTIONS.versions)));
  }

  /** With `fields` the values have only the listed members. The filter sees the whole values. */
  watch<T = unknown>(
    options: FilteredWatchOptions & Required<FieldsOptions>,
  ): AsyncGenerator<WithValue<FilteredWatchEvent<Projected<T>>, Projected<T>>, void, undefined>;
  /** With `fields` the values have only the listed members. */
  watch<T = unknown>(
    options: WatchOptions & Required<FieldsOptions>,
  ): AsyncGenerator<WithValue<WatchEvent<Projected<T>>, Projected<T>>, void, undefined>;
  /**
   * Watches the values that match a filter. A `leave` event reports that a value no longer matches.
   *
   * @example
   * for await (const event of cairn.watch({ prefix: 'order:', filter: { status: 'open' } })) show(event);
   */
  watch<T = unknown>(
    options: FilteredWatchOptions & { readonly keysOnly?: false },
  ): AsyncGenerator<WithValue<FilteredWatchEvent<T>, T>, void, undefined>;
  /** With `keysOnly` no event has a value. */
  watch<T = unknown>(options: FilteredWatchOptions): AsyncGenerator<FilteredWatchEvent<T>, void, undefined>;
  /**
   * Yields each change of the watched keys once, in one order across all keys, until you leave the loop or the signal
   * aborts. The watch resumes automatically after a lost connection.
   *
   * @throws HistoryGoneError if the watch has missed changes that no node keeps any more. In that case start a new
   * watch, preferably with `initial`.
   * @example
   * for await (const { type, key, value } of cairn.watch({ prefix: 'config:', initial: true })) show(type, key, value);
   */
  watch<T = unknown>(
    options: WatchOptions & { readonly keysOnly?: false },
  ): AsyncGenerator<WithValue<WatchEvent<T>, T>, void, undefined>;
  /** With `keysOnly` no event has a value. */
  watch<T = unknown>(options: WatchOptions): AsyncGenerator<WatchEvent<T>, void, undefined>;
  watch<T>(options: WatchOptions): AsyncGenerator<FilteredWatchEvent<T>, void, undefined> {
    return this.#watch(options, parsedEvent<T>);
  }

  /** Works like `watch`, but yields the stored bytes. */
  watchRaw(options: FilteredWatchOptions): AsyncGenerator<RawFilteredWatchEvent, void, undefined>;
  /** Works like `watch`, but yields the stored bytes. */
  watchRaw(options: WatchOptions): AsyncGenerator<RawWatchEvent, void, undefined>;
  watchRaw(options: Partial<FilteredWatchOptions>): AsyncGenerator<RawFilteredWatchEvent, void, undefined> {
    return this.#watch(options, (event) => event);
  }

  #watch<Event>(
    options: Partial<FilteredWatchOptions>,
    map: (event: RawFilteredWatchEvent) => Event,
  ): AsyncGenerator<Event, void, undefined> {
    return iterate(() => watchOf(this.#calls, options, this.#calls.consistency.fieldsOf(NO_OPTIONS), map));
  }

  /**
   * Acquires a distributed lock, and renews it until its `await using` block ends, or until `release`. Stop your work
   * when `lock.signal` aborts.
   *
   * @example
   * await using lock = await cairn.lock('report', { waitSeconds: 30 });
   */
  lock(name: string, options?: LockOptions): Promise<AcquiredLock>;
  /**
   * Acquires a distributed lock, runs `work`, and resolves with its result. The lock is released when `work` returns or
   * throws. At most one caller holds the lock, and waiting callers get it in order of arrival. `work` must stop when
   * `lock.signal` aborts, because another caller may soon get the lock.
   *
   * @throws LockHeldError if the lock was not acquired within `waitSeconds`.
   * @example
   * await cairn.lock('report', { waitSeconds: 30 }, ({ signal }) => buildReport(signal));
   */
  lock<T>(name: string, options: LockOptions, work: (lock: HeldLock) => Promise<T> | T): Promise<T>;
  async lock(name: string, options: LockOptions = NO_OPTIONS, ...rest: [work?: unknown]): Promise<unknown> {
    checkMembers(options, CALL_OPTIONS.lock, 'options');
    // A function that is undefined by mistake must not leave a lock that nobody releases.
    if (rest.length === 0) return this.#locks.take(name, options);
    const [work] = rest;
    if (typeof work !== 'function') throw new TypeError(`work: expected a function, found ${found(work)}`);
    return this.#locks.run(name, options, work as (lock: HeldLock) => unknown);
  }

  /**
   * Takes part in a leader election. The loop body runs each time this program becomes the leader. The leadership lasts
   * until the body ends or its signal aborts, and then the program is a candidate again. Leave the loop to resign.
   * Other programs read `value` with `leader`.
   *
   * @example
   * for await (const { signal } of cairn.elect('scheduler', { host })) await runScheduler(signal);
   */
  elect(
    name: string,
    value: unknown,
    options: ElectionOptions = NO_OPTIONS,
  ): AsyncGenerator<HeldLock, void, undefined> {
    return iterate(() => {
      const election = checkedCopy(options, CALL_OPTIONS.election);
      return this.#locks.elect(name, parseJson(jsonBytes(value, 'value')), election);
    });
  }

  /** Returns the current leader of an election, or null if there is no leader. */
  async leader<T = unknown>(name: string, options: CallOptions = NO_OPTIONS): Promise<Leader<T> | null> {
    checkOptions(options, CALL_OPTIONS.call);
    return this.#locks.leader<T>(name, options);
  }

  /** Yields the current leader and then each new one, or null for none, until the loop ends or the signal aborts. */
  leaders<T = unknown>(
    name: string,
    options: CallOptions = NO_OPTIONS,
  ): AsyncGenerator<Leader<T> | null, void, undefined> {
    return iterate(() => this.#locks.leaders<T>(name, checkedCopy(options, CALL_OPTIONS.call)));
  }

  #lockCalls(): LockCalls {
    return {
      isClosed: () => this.#calls.isClosed,
      clusterLeft: () => this.#calls.pool.cluster.left,
      txn: async (request, options) =>
        parsedAnswer(await sendTxn(this.#calls, txnRequestFields(request), options, true)),
      lastKey: async (startKey, endKey) => {
        let revision = 0;
        let key: string | null = null;
        const options = { startKey, endKey, reverse: true, limit: 1, consistency: 'linearizable' } as const;
        const items = uncheckedRangeItems(this.#calls, options, { keysOnly: true }, (at) => (revision = at));
        for await (const { keyBytes } of items) key = Buffer.from(keyBytes).toString('utf8');
        return { key, revision };
      },
      // Without a filter there is no event `leave`.
      watch: (options) => watchOf(this.#calls, options, LINEARIZABLE_FIELDS, (raw) => parsedEvent(raw) as WatchEvent),
    };
  }

  /**
   * Connects now, and resolves with the id of the cluster. This is optional, because every call connects on demand.
   * `connect` rejects after one attempt at each endpoint, whereas other calls retry until their deadline.
   */
  async connect(): Promise<{ clusterId: string }> {
    if (this.#calls.isClosed) throw closedError();
    try {
      const { ready } = this.#calls.pool;
      const { server } = ready ?? (await this.#calls.pool.connect());
      // The node may be gone before the first call, which then needs the other members.
      if (ready === null) this.#calls.refreshMap();
      return { clusterId: server.clusterId ?? '' };
    } catch (error) {
      throw atCaller(error);
    }
  }

  /** Returns what the cluster's wall clock showed at a revision, even if that clock was set back. */
  async timeOf(revision: number, options: CallOptions = NO_OPTIONS): Promise<Date> {
    checkOptions(options, CALL_OPTIONS.call);
    return readTimeOf(this.#calls, revision, options);
  }

  /** Resolves with the milliseconds that a node took to answer. */
  async ping(options: CallOptions = NO_OPTIONS): Promise<number> {
    checkOptions(options, CALL_OPTIONS.call);
    const startMs = this.#calls.ports.clock.monotonicMs();
    await this.#calls.unary(options, this.#calls.pool, {
      isRead: true,
      encode: (id) => encodeRequestFrame({ id, ping: {} }),
      decode: () => undefined,
    });
    return this.#calls.ports.clock.monotonicMs() - startMs;
  }

  /**
   * Rejects new calls, waits for the calls in flight, and then disconnects. Unfinished ranges, running transaction
   * functions and waits for a lock end with an UnavailableError. The signals of held locks abort, and `close` waits up
   * to 2 seconds for those locks to be released.
   */
  async close(): Promise<void> {
    this.#disconnected ??= this.#calls.close(() => this.#locks.close(closedError()));
    await this.#disconnected;
    this.#locks.stopRenewals();
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #put(key: Uint8Array, value: Uint8Array, contentType: string, options: PutOptions): Promise<{ revision: number }> {
    const condition = conditionMember(options);
    const isPlain =
      contentType === '' &&
      options.ttlSeconds === undefined &&
      options.expiresAt === undefined &&
      condition.condition === undefined;
    const expiry = expiryFields(options);
    return this.#calls.unary(options, this.#calls.routeTo(key), {
      isRead: false,
      versionsOf: versionOfKey(key),
      place: this.#calls.order.begin(() => [key]),
      encode: (id, session) =>
        isPlain
          ? encodePlainPut(id, key, value, session)
          : encodeRequestFrame({ id, put: { key, value, contentType, ...expiry, ...condition }, session }),
      decode: (response) => ({ revision: wanted(response.put, response).revision ?? 0 }),
    });
  }
}

/** Costs nothing for a call without options. */
function checkOptions(options: object, rules: RuleSet): void {
  if (options !== NO_OPTIONS) checkMembers(options, rules, 'options');
}

function writtenKey(write: Exclude<TransactionChanges['writes'][number], { append: string }>): Key {
  if ('delete' in write) return write.delete;
  if ('patch' in write) return write.patch;
  if ('update' in write) return write.update;
  return 'put' in write ? write.put : write.increment;
}

function parsedEntryOf<T>(response: ResponseFields): Entry<T> | null {
  return parsedEntry<T>(wanted(response.get, response));
}

function entryOf(response: ResponseFields): RawEntry | null {
  return rawEntry(wanted(response.get, response));
}
