// The cost model. Its unit is one key of a scan. It does no I/O: estimates.ts supplies the counts.

import type { AccessPath } from './access-path.ts';
import type { RowCount } from './sample.ts';

/** An index row, and the look-up of its value. */
const ROW_COST = 0.5;
const VALUE_COST = 2.5;
/** A row that an aggregate takes in place of its value waits in no batch. */
const ENOUGH_ROW_COST = 0.25;
/** An index over more keys than the query's also has their rows, which the planner may not count. */
const OTHER_KEYS_FACTOR = 1.25;
/** The rows of ties are read whole, and their number is not known. */
const PARTIAL_ORDER_FACTOR = 2;
/** Later ranges find the page full, and end early: 16 ranges cost less than four times one. */
const MAX_RANGES_FACTOR = 4;
/** With few keys all plans are fast, so the planner prefers the index that the user created for the query. */
export const SCAN_HANDICAP_KEYS = 50;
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

/** A plan that reads one access path for each branch of an `$or`. */
export interface Union {
  /** The position of the `$or` among the conjuncts of the filter. */
  readonly conjunct: number;
  readonly paths: readonly AccessPath[];
}

export interface Demand {
  readonly unions: readonly Union[];
  /** Infinity for an aggregate. */
  readonly limit: number;
  /** Whether a scan needs no sort. Null if a scan is not allowed. */
  readonly scanIsInOrder: boolean | null;
}

export interface PricedPlan {
  /** Null for a scan. For a union, the path of its first branch. */
  readonly path: AccessPath | null;
  readonly union?: Union | undefined;
  readonly cost: number;
  /** False if counting stopped early. The cost is then a lower bound. */
  readonly isExact: boolean;
}

/** The cost of reading all that was counted. */
export function rowsCost({ irregular, regular, admitted, enough }: RowCount): number {
  const values = irregular + admitted - enough;
  return (irregular + regular - enough) * ROW_COST + values * VALUE_COST + enough * ENOUGH_ROW_COST;
}

/** A single index or a union. `reads` are the positions of its access paths in the list of all paths. */
interface IndexedPlan {
  readonly reads: readonly number[];
  readonly union?: Union;
}

/** `paths` includes the paths of the unions. Each other path is a plan by itself. */
export function indexedPlans(paths: readonly AccessPath[], unions: readonly Union[]): IndexedPlan[] {
  const plans: IndexedPlan[] = [];
  for (const [i, path] of paths.entries()) {
    if (!unions.some((union) => union.paths.includes(path))) plans.push({ reads: [i] });
  }
  for (const union of unions) plans.push({ reads: union.paths.map((path) => paths.indexOf(path)), union });
  return plans;
}

export function sumOver({ reads }: IndexedPlan, amountOf: (path: number) => number): number {
  return reads.reduce((sum, path) => sum + amountOf(path), 0);
}

/** The cheapest plan comes first. `paths` includes the paths of the unions. */
export function priced(paths: readonly AccessPath[], counts: Counts, demand: Demand): PricedPlan[] {
  const { limit, scanIsInOrder, unions } = demand;
  const { scale, keys, areKeysExact, rows } = counts;
  const indexed = indexedPlans(paths, unions);
  const maxMatches = rows.map((each) => (each.isExact ? each.irregular + each.admitted : Infinity));
  const matches = Math.min(counts.matches, ...indexed.map((plan) => sumOver(plan, (i) => maxMatches[i]!)));
  // A plan that reads in the query's order stops when the page is full.
  const share = limit === Infinity ? 1 : Math.min(1, limit / (matches * scale));
  const plans = indexed.map((plan): PricedPlan => {
    const { reads, union } = plan;
    const ranges = sumOver(plan, (i) => paths[i]!.combinations);
    const cost = scale * sumOver(plan, (i) => pathCost(paths[i]!, rows[i]!, shareOf(paths[i]!, ranges, share)));
    return { path: paths[reads[0]!]!, union, cost, isExact: reads.every((i) => rows[i]!.isExact) };
  });
  if (scanIsInOrder !== null) {
    const cost = (keys * scale + SCAN_HANDICAP_KEYS) * (scanIsInOrder ? share : 1);
    plans.push({ path: null, cost, isExact: areKeysExact });
  }
  return plans.sort((a, b) => a.cost - b.cost || branchCount(a) - branchCount(b) || byPreference(a.path, b.path));
}

function branchCount({ union }: PricedPlan): number {
  return union?.paths.length ?? 1;
}

/** `share` is the part of the regular rows that is read. */
function pathCost({ meetsOtherKeys }: AccessPath, count: RowCount, share: number): number {
  const irregular = count.irregular * (ROW_COST + VALUE_COST);
  const regular = (rowsCost(count) - irregular) * share;
  return (irregular + regular) * (meetsOtherKeys ? OTHER_KEYS_FACTOR : 1);
}

function shareOf({ ordering }: AccessPath, ranges: number, share: number): number {
  if (ordering === 'none') return 1;
  const rangesFactor = Math.min(MAX_RANGES_FACTOR, Math.sqrt(Math.max(1, ranges)));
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
