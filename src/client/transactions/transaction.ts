import type {
  AppendOptions,
  IncrementOptions,
  Key,
  KeyList,
  PatchOptions,
  PutOptions,
  PutRawOptions,
  RangeOptions,
  UpdateOptions,
} from '../options.ts';
import type { Appended, Entry, RangeItem, RawEntry } from '../results.ts';
import type { UpdateOf } from '../typed-update.ts';
import type { Patch } from '../update-types.ts';

/**
 * The argument of the function passed to `cairn.transaction`. All reads show one snapshot, together with the
 * transaction's own writes. Writes are buffered, and commit when the function returns.
 */
export interface Transaction {
  /**
   * Works like `get` of the client. A value that this transaction has put has the revision 0. A ttl that it has set
   * appears as `expiresAt`, counted from now on the client's clock.
   */
  get<T = unknown>(key: Key): Promise<Entry<T> | null>;
  /** Works like `get`, but returns the stored bytes. */
  getRaw(key: Key): Promise<RawEntry | null>;
  /** Reads many keys with one request. */
  getMany<T = unknown>(keys: KeyList): Promise<(Entry<T> | null)[]>;
  /**
   * Works like `range` of the client, and includes the writes that were made before this call. The function runs again
   * if a key is added, changed, deleted or expires in the part of the range that the function has seen.
   */
  range<T = unknown>(options?: TransactionRangeOptions): AsyncGenerator<RangeItem<T>, void, undefined>;
  /** Buffers a write. Throws a TypeError immediately if the value can't be stored. */
  put(key: Key, value: unknown, options?: TransactionPutOptions): void;
  /** Works like `put`, but stores bytes with a content type. */
  putRaw(key: Key, bytes: Uint8Array, options?: TransactionPutRawOptions): void;
  /** Buffers a patch, which the node applies at the commit. It causes no conflict unless the function reads the key. */
  patch(key: Key, patch: Patch, options?: TransactionPatchOptions): void;
  /** Buffers an update with operators, like `patch`. */
  update<T = unknown>(key: Key, operators: NoInfer<UpdateOf<T>> | Uint8Array, options?: TransactionUpdateOptions): void;
  /** Buffers an increment, like `patch`. To learn the new number, `get` the key afterwards. */
  increment(key: Key, options?: TransactionIncrementOptions): void;
  /**
   * Buffers an append, which takes its number at the commit, and so causes no conflict. The members of the result can be
   * read only after the commit, so return it from the function. All appends of a transaction need the same hash tag.
   *
   * @example
   * const { key, number } = await cairn.transaction((tx) => {
   *   tx.increment('stock:tea', { by: -1 });
   *   return tx.append('invoice:{shop}:', { product: 'tea' }, { counter: 'last-invoice:{shop}' });
   * });
   */
  append(prefix: string, value: unknown, options: TransactionAppendOptions): Appended;
  delete(key: Key): void;
}

export type TransactionPutOptions = Pick<PutOptions, 'ttlSeconds' | 'expiresAt'>;
export type TransactionPutRawOptions = Pick<PutRawOptions, 'ttlSeconds' | 'expiresAt' | 'contentType'>;
export type TransactionPatchOptions = Pick<PatchOptions, 'ttlSeconds'>;
export type TransactionUpdateOptions = Pick<UpdateOptions, 'ttlSeconds' | 'upsert' | 'arrayFilters'>;
export type TransactionIncrementOptions = Pick<IncrementOptions, 'by' | 'path' | 'ttlSeconds'>;
export type TransactionAppendOptions = Pick<AppendOptions, 'counter' | 'ttlSeconds' | 'expiresAt'>;
export type TransactionRangeOptions = Pick<
  RangeOptions,
  'prefix' | 'startKey' | 'endKey' | 'reverse' | 'limit' | 'pageItems'
>;
