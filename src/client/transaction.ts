import type { IncrementOptions, Key, PatchOptions, PutOptions, RangeOptions } from './options.js';
import type { Entry, RangeItem } from './results.js';

/**
 * The argument of the function passed to `cairn.transaction`. All reads show one snapshot, together with the
 * transaction's own writes. Writes are buffered, and commit when the function returns.
 */
export interface Transaction {
  /** Works like `get` of the client. The revision of a value that this transaction has put is 0. */
  get<T = unknown>(key: Key): Promise<Entry<T> | null>;
  /** Reads many keys with one request. */
  getMany<T = unknown>(keys: readonly Key[]): Promise<(Entry<T> | null)[]>;
  /** Only a transaction that writes nothing may read ranges. */
  range<T = unknown>(options?: TransactionRangeOptions): AsyncGenerator<RangeItem<T>, void, undefined>;
  /** Buffers a write. Throws a TypeError immediately if the value can't be stored. */
  put(key: Key, value: unknown, options?: TransactionPutOptions): void;
  /** Buffers a patch, which the node applies at the commit. It causes no conflict unless the function reads the key. */
  patch(key: Key, patch: object, options?: TransactionPatchOptions): void;
  /** Buffers an increment, like `patch`. To learn the new number, `get` the key afterwards. */
  increment(key: Key, options?: TransactionIncrementOptions): void;
  delete(key: Key): void;
}

export type TransactionPutOptions = Pick<PutOptions, 'ttlSeconds' | 'expiresAt'>;
export type TransactionPatchOptions = Pick<PatchOptions, 'ttlSeconds'>;
export type TransactionIncrementOptions = Pick<IncrementOptions, 'by' | 'path' | 'ttlSeconds'>;
export type TransactionRangeOptions = Pick<
  RangeOptions,
  'prefix' | 'startKey' | 'endKey' | 'reverse' | 'limit' | 'pageItems'
>;
