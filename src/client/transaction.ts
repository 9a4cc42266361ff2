import type { Key, PutOptions, RangeOptions } from './options.js';
import type { Entry, RangeItem } from './results.js';

/**
 * What the function of `cairn.transaction` reads and writes with. All reads show one snapshot, and
 * the transaction's own writes above it. Writes take effect when the function has ended.
 */
export interface Transaction {
  /** Works like `get` of the client. The revision of a value that this transaction has put is 0. */
  get<T = unknown>(key: Key): Promise<Entry<T> | null>;
  /** Reads many keys with one request. */
  getMany<T = unknown>(keys: readonly Key[]): Promise<(Entry<T> | null)[]>;
  /** Only a transaction that writes nothing may read ranges. */
  range<T = unknown>(options?: TransactionRangeOptions): AsyncGenerator<RangeItem<T>, void, undefined>;
  /** Throws a TypeError at once for what can't be stored. */
  put(key: Key, value: unknown, options?: TransactionPutOptions): void;
  delete(key: Key): void;
}

export type TransactionPutOptions = Pick<PutOptions, 'ttlSeconds' | 'expiresAt'>;
export type TransactionRangeOptions = Pick<
  RangeOptions,
  'prefix' | 'startKey' | 'endKey' | 'reverse' | 'limit' | 'pageItems'
>;
