import type { Condition, Outcome } from '../checkers/operation.ts';
import type { ScanItem } from '../checkers/scan.ts';
import type { TransactionCall, TransactionOutcome } from '../checkers/transaction.ts';

export interface BatchEntry {
  readonly key: string;
  readonly value: string;
}

export interface ScanRange {
  readonly startKey: string;
  /** Null for a range without an upper bound. */
  readonly endKey: string | null;
  /** A revision to read at; null for an instant that the cluster chooses. */
  readonly at: number | null;
  /** The maximum number of items in a page. */
  readonly pageLimit: number;
}

export type ScanOutcome =
  /**
   * All pages were read at one revision. `coveredTo` is the end of the range. If later pages failed, it is the
   * exclusive end of the pages that were read.
   */
  | {
      readonly kind: 'snapshot';
      readonly at: number;
      readonly items: readonly ScanItem[];
      readonly coveredTo: string | null;
    }
  | { readonly kind: 'failed' };

export type StaleOutcome =
  | {
      readonly kind: 'found';
      readonly value: string;
      readonly revision: number;
      readonly stalenessMs: number;
    }
  | { readonly kind: 'absent'; readonly stalenessMs: number; readonly historyFloorMs?: number }
  | { readonly kind: 'failed' };

/**
 * One client of a simulated cluster or of real processes. It never rejects. An error is the outcome
 * 'failed' if the operation certainly did not take place. Otherwise it is 'unknown', also after a
 * time-out.
 */
export interface ClusterClient {
  put(key: string, value: string, condition: Condition | null, ttlSeconds?: number): Promise<Outcome>;
  delete(key: string, condition: Condition | null): Promise<Outcome>;
  /**
   * Deletes a key as a range delete does. Resolves with null if that certainly deleted nothing.
   * `upTo` is a revision that the key has had.
   */
  deleteUnchanged?(key: string, upTo: number): Promise<Outcome | null>;
  get(key: string): Promise<Outcome>;
  /** A read that may lag. */
  staleGet(key: string): Promise<StaleOutcome>;
  /** The outcome of each entry, in their order. */
  batch(entries: readonly BatchEntry[]): Promise<readonly Outcome[]>;
  scan(range: ScanRange): Promise<ScanOutcome>;
  /** Missing where the protocol has no transactions yet. */
  transact?(call: TransactionCall): Promise<TransactionOutcome>;
}
