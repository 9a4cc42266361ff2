import { InvariantViolation } from '../invariant-violation.ts';
import { modelMatches } from './filter-model.ts';
import { asBytes, type LiveRow, type RowHistory } from './row-history.ts';

/** One patch or delete by a filter. Keys have the form of `asBytes`. */
export interface FilteredRun {
  readonly prefix: string;
  readonly filter: object;
  /** The text of the patch, or null for a delete. */
  readonly patch: string | null;
  /** A step may have ordered times as text. It then misses the values that match only by their instants. */
  mayOrderText: boolean;
  readonly attempted: Set<string>;
  readonly written: { readonly key: string; readonly revision: number }[];
  /**
   * All queries of the run lie between these revisions. Null if the run was cut off. With `isFinal`, no attempt of the
   * run may write above `to`.
   */
  span: { readonly from: number; readonly to: number; readonly isFinal: boolean } | null;
}

/** Checks the rules filtered-writes-match and returned-call-changes-nothing against the committed versions of all keys. */
export function checkFilteredRun(
  { prefix, filter, patch, mayOrderText, attempted, written, span }: FilteredRun,
  values: RowHistory,
): void {
  const violation = (problem: string, rule = 'filtered-writes-match'): InvariantViolation =>
    new InvariantViolation(rule, `the run ${JSON.stringify({ prefix, filter })} ${problem}`);
  const matches = (row: LiveRow | null): boolean =>
    row !== null &&
    row.isJson &&
    row.key.startsWith(asBytes(prefix)) &&
    modelMatches(filter, row.payload) &&
    (patch === null || patch === '{}' || !discards(JSON.parse(patch), JSON.parse(row.payload)));
  const seen = new Set<string>();
  for (const { key, revision } of written) {
    if (span?.isFinal === true && revision > span.to) {
      throw violation(`wrote ${key} @${revision}, after it had returned @${span.to}`, 'returned-call-changes-nothing');
    }
    if (seen.has(key)) throw violation(`wrote ${key} twice`);
    seen.add(key);
    const before = values.find(key, revision - 1);
    if (!matches(before)) throw violation(`wrote ${key} @${revision}, whose value was ${before?.payload ?? 'absent'}`);
  }
  if (span === null) return;
  for (const row of values.liveUnder(asBytes(prefix), span.from)) {
    const isUnchanged = values.find(row.key, span.to) === row;
    if (!isUnchanged || !matches(row) || attempted.has(row.key)) continue;
    if (!mayOrderText || modelMatches(filter, row.payload, 'text')) throw violation(`missed ${row.key}`);
  }
}

/** Whether a merge patch would replace an array or a scalar with an object. */
function discards(patch: unknown, value: unknown): boolean {
  if (!isObject(patch)) return false;
  if (!isObject(value)) return true;
  return Object.entries(value).some(([name, member]) => member !== null && discards(patch[name], member));
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
