// The cost model. Its unit is one key of a scan. It does no I/O: estimates.ts supplies the counts.

import type { AccessPath } from './access-path.js';
import type { RowCount } from './sample.js';

/** An index row, and the look-up of its value. */
const ROW_COST = 0.5;
const VALUE_COST = 2.5;
/** An index over more keys than the query's also has their rows, which the planner may not count. */
const OTHER_KEYS_FACTOR = 1.25;
/** The rows of ties are read whole, and their number is not known. */
const PARTIAL_ORDER_FACTOR = 2;
/** Later ranges find the page full, and end early: 16 ranges cost less than four times one. */
const MAX_RANGES_FACTOR = 4;
/** With few keys all plans are fast, so the planner prefers the index that the user created for the query. */
const SCAN_HANDICAP_KEYS = 50;
/** An index in the order of the query with at most this many rows beats a scan of any number of keys. */
export const FEW_ROWS = Math.floor(SCAN_HANDICAP_KEYS / (ROW_COST + VALUE_COST));

export interface Counts {
  /** The ratio of the full data to the sample that was counted. */
  readonly scale: number;
  readonly keys: number;
  readonly areKeysExact: boolean;
  /** For each access path. */
  readonly rows: readonly RowCount[];
  /** An upper bound of the matching keys. The row counts may give a lower estimate. */
  readonly matches: number;
}

export interface Demand {
  /** Infinity for an aggregate. */
  readonly limit: number;
  /** Whether a scan needs no sort. Null if a scan is not allowed. */
  readonly scanIsInOrder: boolean | null;
}

export interface PricedPlan {
  /** Null for a scan. */
  readonly path: AccessPath | null;
  readonly cost: number;
  /** False if counting stopped early. The cost is then a lower bound. */
  readonly isExact: boolean;
}

/** The cost of reading all that was counted. */
export function rowsCost({ irregular, regular, admitted }: RowCount): number {
  return (irregular + regular) * ROW_COST + (irregular + admitted) * VALUE_COST;
}

/** The cheapest plan comes first. */
export function priced(paths: readonly AccessPath[], counts: Counts, { limit, scanIsInOrder }: Demand): PricedPlan[] {
  const { scale, keys, areKeysExact, rows } = counts;
  const matches = Math.min(
    counts.matches,
    ...rows.map((each) => (each.isExact ? each.irregular + each.admitted : Infinity)),
  );
  // A plan that reads in the query's order stops when the page is full.
  const share = limit === Infinity ? 1 : Math.min(1, limit / (matches * scale));
  const plans = paths.map((path, i): PricedPlan => {
    const count = rows[i]!;
    const irregular = count.irregular * (ROW_COST + VALUE_COST);
    const regular = (rowsCost(count) - irregular) * shareOf(path, share);
    const cost = (irregular + regular) * scale * (path.meetsOtherKeys ? OTHER_KEYS_FACTOR : 1);
    return { path, cost, isExact: count.isExact };
  });
  if (scanIsInOrder !== null) {
    const cost = (keys * scale + SCAN_HANDICAP_KEYS) * (scanIsInOrder ? share : 1);
    plans.push({ path: null, cost, isExact: areKeysExact });
  }
  return plans.sort((a, b) => a.cost - b.cost || byPreference(a.path, b.path));
}

function shareOf({ ordering, combinations }: AccessPath, share: number): number {
  if (ordering === 'none') return 1;
  const rangesFactor = Math.min(MAX_RANGES_FACTOR, Math.sqrt(Math.max(1, combinations)));
  return Math.min(1, share * rangesFactor * (ordering === 'partial' ? PARTIAL_ORDER_FACTOR : 1));
}

/** Among plans of equal cost, prefers the plan that would win on more data. Names break the remaining ties. */
export function byPreference(a: AccessPath | null, b: AccessPath | null): number {
  if (a === null || b === null) return Number(a === null) - Number(b === null);
  const restricted = ({ allowed }: AccessPath): number => allowed.filter((keys) => keys !== null).length;
  return (
    Number(b.isTight) - Number(a.isTight) ||
    restricted(b) - restricted(a) ||
    Number(b.ordering === 'whole') - Number(a.ordering === 'whole') ||
    b.index.prefix.length - a.index.prefix.length ||
    a.allowed.length - b.allowed.length
  );
}
