import type { CallOptions, TxnRequest, WatchOptions } from '../options.ts';
import type { TxnAnswer, TxnResult, WatchEvent } from '../results.ts';

/** The client calls that locks use. */
export interface LockCalls {
  /** No call will succeed any more. */
  isClosed(): boolean;
  /** Aborts when the client leaves the cluster that it has now. */
  clusterLeft(): AbortSignal;
  txn(request: TxnRequest, options: CallOptions): Promise<TxnAnswer<TxnResult>>;
  /** The last key in [startKey, endKey), and the revision that was read. */
  lastKey(startKey: string, endKey: string): Promise<{ readonly key: string | null; readonly revision: number }>;
  watch(options: WatchOptions): AsyncIterable<WatchEvent>;
}

/** The options of one request for a lock. */
export interface LockRequest {
  readonly ttlMs: number;
  /** Infinity: as long as it takes. */
  readonly waitMs: number;
  readonly signal: AbortSignal | undefined;
  /** Tells others who has the lock. */
  readonly holder: string;
  readonly onWait: ((holder: string | null) => void) | undefined;
  /** The value of a candidate in an election. */
  readonly value?: unknown;
}

/** The result of acquiring a lock. */
export interface Grant {
  readonly token: number;
  /** When the last successful request to acquire or renew the lock was sent. */
  readonly sentMs: number;
}

/** The value of a lock's key. */
export interface StoredHolder {
  /** The random id of the contender. */
  readonly id: string;
  readonly holder: string;
  readonly ttlSeconds: number;
  readonly value?: unknown;
}

/**
 * How long the server keeps the key `renewal`. Others take the lock after the ttl, by their own
 * clocks. So this only has to be longer, whatever the clocks of nodes do.
 */
export function renewalSeconds(ttlMs: number): number {
  return (2 * ttlMs) / 1000 + 5;
}
