import { InvariantViolation } from '../invariant-violation.js';
import { modelMatches } from './filter-model.js';
import { asBytes, type LiveRow, type RowHistory } from './row-history.js';

/** One patch or delete by a filter. Keys have the form of `asBytes`. */
export interface FilteredRun {
  readonly prefix: string;
  readonly filter: object;
  readonly attempted: Set<string>;
  readonly written: { readonly key: string; readonly revision: number }[];
  /** All queries of the run lie between these revisions. Null if the run was cut off. */
  span: { readonly from: number; readonly to: number } | null;
}

/** Checks the rule filtered-writes-match against the committed versions of all keys. */
export function checkFilteredRun({ prefix, filter, attempted, written, span }: FilteredRun, values: RowHistory): void {
  const violation = (problem: string): InvariantViolation =>
    new InvariantViolation('filtered-writes-match', `the run ${JSON.stringify({ prefix, filter })} ${problem}`);
  const matches = (row: LiveRow | null): boolean =>
    row !== null && row.isJson && row.key.startsWith(asBytes(prefix)) && modelMatches(filter, row.payload);
  const seen = new Set<string>();
  for (const { key, revision } of written) {
    if (seen.has(key)) throw violation(`wrote ${key} twice`);
    seen.add(key);
    const before = values.find(key, revision - 1);
    if (!matches(before)) throw violation(`wrote ${key} @${revision}, whose value was ${before?.payload ?? 'absent'}`);
  }
  if (span === null) return;
  for (const row of values.liveUnder(asBytes(prefix), span.from)) {
    const isUnchanged = values.find(row.key, span.to) === row;
    if (isUnchanged && matches(row) && !attempted.has(row.key)) throw violation(`missed ${row.key}`);
  }
}
