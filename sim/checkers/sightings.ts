import type { Operation } from './operation.ts';
import type { Scan, ScanItem } from './scan.ts';
import type { Sighting } from './sighting.ts';
import type { StaleRead } from './stale-reads.ts';
import type { Transaction } from './transaction.ts';

export interface Answers {
  readonly operations: readonly Operation[];
  readonly scans: readonly Pick<Scan, 'items' | 'returned'>[];
  readonly transactions?: readonly Transaction[];
  readonly staleReads?: readonly StaleRead[];
}

/** By value. */
export function sightingsOf({ operations, scans, transactions = [], staleReads = [] }: Answers): Map<string, Sighting> {
  const first = new Map<string, Sighting>();
  const see = ({ value, revision }: Pick<ScanItem, 'value' | 'revision'>, returned: number): void => {
    if (returned < (first.get(value)?.returned ?? Infinity)) first.set(value, { revision, returned });
  };
  for (const { outcome, returned } of operations) if (outcome.kind === 'found') see(outcome, returned);
  for (const { items, returned } of scans) for (const item of items) see(item, returned);
  for (const { outcome, returned } of transactions) {
    if ('items' in outcome) for (const item of outcome.items) see(item, returned);
  }
  for (const { found, returned } of staleReads) if (found !== null) see(found, returned);
  return first;
}
