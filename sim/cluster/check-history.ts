import { checkAccess } from '../checkers/access.ts';
import { checkDurability, type FinalValue } from '../checkers/durability.ts';
import { expiriesOf, type ReachedAt } from '../checkers/expiries.ts';
import { checkLinearizable } from '../checkers/linearizability.ts';
import { looksOf } from '../checkers/scan.ts';
import { checkSchemas } from '../checkers/schemas.ts';
import { checkSerializable } from '../checkers/serializability.ts';
import { checkStaleReads, provenBy } from '../checkers/stale-reads.ts';
import { checkWatches } from '../checkers/watches.ts';
import type { ClientHistory } from './client-history.ts';

/** The history violates a guarantee to users. */
export class HistoryViolation extends Error {
  override readonly name = 'HistoryViolation';
  readonly promise:
    | 'linearizability'
    | 'serializability'
    | 'durability'
    | 'staleness'
    | 'schema'
    | 'access'
    | 'watch'
    | 'backup'
    | 'feed';

  constructor(promise: HistoryViolation['promise'], message: string) {
    super(`${promise}: ${message}`);
    this.promise = promise;
  }
}

/**
 * Throws a `HistoryViolation` for the first promise that the history breaks. `final` is what was
 * read of each key at the end, once all was healed and quiet; undefined when the run did not get
 * there. `clockSlack`: as in `checkStaleReads`; `reachedAt`: as in `expiriesOf`.
 * `authMaxAgeMs`: as in `checkAccess`; `laggedAt`: as in `checkSerializable`.
 */
export function checkHistory(
  history: ClientHistory,
  final: ReadonlyMap<string, FinalValue | null> | undefined,
  clockSlack = 1,
  reachedAt?: ReachedAt,
  authMaxAgeMs = Infinity,
  laggedAt: readonly number[] = [],
): void {
  const { operations: told, transactions, scans, staleReads, watches, keys, shown } = history;
  const all = [...told, ...expiriesOf(told, shown, reachedAt)];
  const lag = checkStaleReads(all, staleReads, clockSlack);
  if (lag !== null) throw new HistoryViolation('staleness', lag.message);
  const operations = provenBy(shown, all);
  // The simple, fast checkers run first, because their messages are clearer.
  if (final !== undefined) {
    const [lost] = checkDurability(operations, final);
    if (lost !== undefined) throw new HistoryViolation('durability', lost.message);
  }
  const unchecked = checkSchemas(history.schemaChanges, told, transactions);
  if (unchecked !== null) throw new HistoryViolation('schema', unchecked);
  const unguarded = checkAccess(history.accessChanges, history.accessCalls, authMaxAgeMs * 1000);
  if (unguarded !== null) throw new HistoryViolation('access', unguarded);
  const untold = checkWatches(watches, operations, scans, transactions);
  if (untold !== null) throw new HistoryViolation('watch', untold);
  const torn = checkSerializable(operations, scans, transactions, laggedAt);
  if (torn !== null) throw new HistoryViolation('serializability', `${torn.rule}: ${torn.message}`);
  const looks = scans.flatMap((scan) => looksOf(scan, keys));
  const disorder = checkLinearizable([...operations, ...looks]);
  if (disorder !== null) throw new HistoryViolation('linearizability', disorder.message);
}
