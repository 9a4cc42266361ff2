// Finds the cheapest plan with as little counting as it can:
//
// 1. An index that has both the order and the whole filter reads only the page. Nothing is counted.
// 2. The rows of each index are counted in the sample up to a limit, and the keys as far as a scan
//    could still win. A count that ends early gives a lower bound. If the cheapest plan was counted
//    to its end, it wins.
// 3. Otherwise some values tell which share of the keys each plan reads. If the query is expensive
//    even so, more counting is cheap beside it, and 2 is repeated with a higher limit.
// 4. An index in the order of a sort costs the same for any number of keys, whereas the other plans
//    grow with the keys. So the keys are counted up to the number at which such an index wins.
//
// The rows of a shared index may not be counted. If all indexes are shared, a short scan therefore wins
// without a comparison of costs: before 2 if it soon fills the page, and after 2 if the prefix is tiny.

import { errorOrThrow } from '../../../base/errors.ts';
import { IndexRows } from '../../commands/index-rows.ts';
import type { FilterNode } from '../../../encoding/json/filter/filter.ts';
import { Matcher } from '../../../encoding/json/filter/matcher.ts';
import type { TimeSlice } from '../../../ports/slice.ts';
import type { Planning } from '../plan.ts';
import type { AccessPath } from './access-path.ts';
import {
  byPreference,
  FEW_ROWS,
  indexedPlans,
  priced,
  rowsCost,
  SCAN_HANDICAP_KEYS,
  sumOver,
  type Counts,
  type Demand,
  type PricedPlan,
} from './costs.ts';
import type { RowCount, Sample, SampledValue, SampledValues } from './sample.ts';

const FIRST_MAX_ROWS = 200;
const MAX_ROWS_GROWTH = 8;
const LAST_MAX_ROWS = 12_800;
/** Counting continues while the query costs at least this many times the next count limit. */
const COST_PER_COUNTED_ROW = 4;
/** If only one index applies, and it has next to no rows, so many keys show that it is better than a scan. */
const KEYS_BESIDE_FEW_ROWS = 8;
/** A partition with fewer keys under the prefix is too small as a sample. */
const MIN_SAMPLE_KEYS = 64;
/** With fewer rows, one partition is too small as a sample to compare two indexes. */
const MIN_SAMPLE_ROWS = 4;
const VALUES_AT_EACH_END = 32;
const MIN_SAMPLE_MATCHES = 3;
/** A scan of this size costs about as much as estimating and opening a shared index. */
const MAX_SHORT_SCAN_KEYS = 640;
const MAX_SHORT_SCAN_BYTES = 256 << 10;
/** Step 4 gives up on an index that needs more keys than this to win. */
const MAX_BREAK_EVEN_KEYS = 1 << 20;

const NO_INDEXES = { paths: [], unions: [] };

export interface Contest extends Demand {
  readonly paths: readonly AccessPath[];
  readonly filter: FilterNode;
  /** Whether the query has a `sort`, or a cursor with one. */
  readonly isSorted: boolean;
  /** Counts the rows of an access path. They may be those of an index that does not exist yet. */
  readonly countRows: (sample: Sample, path: AccessPath, max: number) => Promise<RowCount>;
}

export function contestOf(paths: readonly AccessPath[], { request, order }: Planning, mayScan: boolean): Contest {
  const isSorted = order !== null && order.length > 0;
  return {
    paths,
    unions: [],
    filter: request.filter,
    isSorted,
    limit: request.kind === 'query' ? request.limit : Infinity,
    scanIsInOrder: mayScan ? !isSorted : null,
    countRows: (sample, path, max) => sample.countRows(path, max),
  };
}

/** The index that reads nothing but the page, if there is one. */
export function idealPath({ paths, isSorted }: Pick<Contest, 'paths' | 'isSorted'>): AccessPath | undefined {
  if (!isSorted) return undefined;
  return paths
    .filter((path) => path.isTight && path.ordering === 'whole' && !path.meetsOtherKeys)
    .sort(byPreference)[0];
}

/**
 * Whether the only applicable index has so few rows in all partitions that `rankPlans` would choose it,
 * whatever the keys are.
 */
export async function hasFewRows(narrow: Sample, path: AccessPath): Promise<boolean> {
  const sample = narrow.wide ?? narrow;
  const isOneRange = path.ranges.length === 2 && path.ranges[1]!.fixed === path.allowed.length;
  if (!isOneRange || path.ordering !== 'whole' || path.meetsOtherKeys || sample.scale > 1) return false;
  const { irregular, isExact } = await sample.countRows(path, FEW_ROWS + 1);
  return isExact && irregular === 0;
}

/** All plans, the cheapest first. */
export async function rankPlans(narrow: Sample, rivals: Contest): Promise<PricedPlan[]> {
  // The branches of unions are counted like single indexes.
  const paths = [...rivals.paths, ...rivals.unions.flatMap((union) => union.paths)];
  const contest = { ...rivals, paths };
  const hasRivalIndexes = rivals.paths.length + rivals.unions.length > 1;
  if (mayPreferScan(contest) && (await fillsPageSoon(narrow, contest))) return scanFirst(paths);
  let sample = narrow;
  let maxRows = FIRST_MAX_ROWS;
  let counts = await count(sample, contest, maxRows);
  const isSmall = counts.areKeysExact && counts.keys < MIN_SAMPLE_KEYS;
  const wide = isSmall || (hasRivalIndexes && hasRareRivals(paths, counts)) ? narrow.wide : null;
  if (wide !== null) {
    sample = wide;
    if (isSmall) maxRows *= MAX_ROWS_GROWTH;
    counts = await count(sample, contest, maxRows);
  }
  if (mayPreferScan(contest) && isTinyPrefix(sample, counts)) return scanFirst(paths);
  return rankByCost(sample, contest, counts, maxRows);
}

/** `counts` were counted in the sample up to `maxRows`. */
async function rankByCost(sample: Sample, contest: Contest, counts: Counts, maxRows: number): Promise<PricedPlan[]> {
  const { paths } = contest;
  for (let shares: Shares | null = null; ; counts = await count(sample, contest, maxRows)) {
    const bounded = priced(paths, counts, contest);
    if (bounded[0]!.isExact) return bounded;
    shares ??= await sharesOf(await sample.values(VALUES_AT_EACH_END), contest, sample.slice);
    const { path, cost } = priced(paths, extrapolated(counts, shares), contest)[0]!;
    maxRows *= MAX_ROWS_GROWTH;
    if (maxRows > LAST_MAX_ROWS || cost < COST_PER_COUNTED_ROW * maxRows || path?.meetsOtherKeys === true) {
      return priced(paths, extrapolated(await countToBreakEven(sample, contest, counts, shares), shares), contest);
    }
  }
}

/** Raises a lower bound of the keys to the number at which an index in the order of the sort wins, if they exist. */
async function countToBreakEven(sample: Sample, contest: Contest, counts: Counts, shares: Shares): Promise<Counts> {
  if (counts.areKeysExact || !contest.isSorted) return counts;
  const winnerAt = (keys: number): AccessPath | null =>
    priced(contest.paths, extrapolated({ ...counts, keys }, shares), contest)[0]!.path;
  for (let keys = counts.keys; keys <= MAX_BREAK_EVEN_KEYS; keys *= 2) {
    const path = winnerAt(keys);
    if (path === null || path.ordering === 'none') continue;
    // A read gives up a shared index if the scan is cheaper, so that choice needs no count.
    if (path.meetsOtherKeys && winnerAt(counts.keys) === null) return { ...counts, keys };
    // Without a match in the sample, the page may never fill.
    if (keys === counts.keys || shares.matches === 0) break;
    const counted = await sample.countKeys(keys);
    return { ...counts, keys: counted, areKeysExact: counted < keys };
  }
  return counts;
}

/**
 * A short scan wins against shared indexes, whose cost is unknown. A `$regex` keeps its index, because it may fail on a
 * value that the index omits.
 */
function mayPreferScan({ paths, filter, scanIsInOrder }: Contest): boolean {
  const areShared = paths.every(({ meetsOtherKeys }) => meetsOtherKeys);
  return areShared && scanIsInOrder !== null && !hasRegex(filter);
}

function hasRegex(filter: FilterNode): boolean {
  if ('children' in filter) return filter.children.some(hasRegex);
  if (filter.op === '$not') return hasRegex(filter.child);
  return filter.op === '$elemMatch' ? hasRegex(filter.filter) : filter.op === '$regex';
}

function isTinyPrefix({ scale, itemBytes }: Sample, { keys }: Counts): boolean {
  return scale === 1 && keys < MIN_SAMPLE_KEYS && isShortScan(keys, itemBytes);
}

function isShortScan(keys: number, itemBytes: number): boolean {
  return keys > 0 && keys <= MAX_SHORT_SCAN_KEYS && keys * itemBytes <= MAX_SHORT_SCAN_BYTES;
}

function scanFirst(paths: readonly AccessPath[]): PricedPlan[] {
  return [{ path: null, cost: 0, isExact: true }, ...paths.map((path) => ({ path, cost: Infinity, isExact: false }))];
}

/** Whether so many keys match that a scan in key order soon fills the page. */
async function fillsPageSoon(sample: Sample, contest: Contest): Promise<boolean> {
  if (contest.scanIsInOrder !== true || contest.limit === Infinity) return false;
  const ends = await sample.values(VALUES_AT_EACH_END);
  const valueBytes = ends.first.reduce((sum, { json }) => sum + (json?.length ?? 0), 0) / ends.first.length;
  if (ends.last.length === 0 && sample.scale === 1) return isShortScan(ends.first.length, valueBytes);
  const { values, matches } = await sharesOf(ends, { ...contest, ...NO_INDEXES }, sample.slice);
  if (matches < MIN_SAMPLE_MATCHES) return false;
  // A few matches at the very ends, such as the oldest and the newest jobs, say nothing about the keys between them.
  const outer = values >> 2;
  if (matches <= outer) {
    const inner = { first: ends.first.slice(outer), last: ends.last.slice(outer) };
    if ((await sharesOf(inner, { ...contest, ...NO_INDEXES }, sample.slice)).matches === 0) return false;
  }
  const scanned = (contest.limit * values) / matches;
  if (isShortScan(scanned, valueBytes)) return true;
  if (contest.paths.some(({ ordering }) => ordering !== 'none')) return false;
  // An index in another order reads all matches for each page, so it loses if the prefix has enough keys.
  const costPerKey = rowsCost({ ...noRows(true), regular: matches, admitted: matches }) / values;
  const enough = Math.ceil(scanned / costPerKey / sample.scale);
  return enough <= LAST_MAX_ROWS && (await sample.countKeys(enough)) === enough;
}

async function count(sample: Sample, { paths, unions, countRows }: Contest, maxRows: number): Promise<Counts> {
  const rows: RowCount[] = [];
  for (const path of paths) rows.push(path.meetsOtherKeys ? noRows(false) : await countRows(sample, path, maxRows));
  const costOf = (i: number): number => (paths[i]!.meetsOtherKeys ? maxRows : rowsCost(rows[i]!));
  const leastCost = Math.min(...indexedPlans(paths, unions).map((plan) => sumOver(plan, costOf)));
  const isClear = paths.length === 1 && (leastCost === 0 || beatsAnyScan(paths[0]!, rows[0]!, sample.scale));
  const maxKeys = isClear ? KEYS_BESIDE_FEW_ROWS : Math.max(MIN_SAMPLE_KEYS, Math.floor(leastCost) + 1);
  const keys = await sample.countKeys(maxKeys);
  const areKeysExact = keys < maxKeys;
  return { scale: sample.scale, keys, areKeysExact, rows, matches: areKeysExact ? keys : Infinity };
}

/** A full page saves one range in order as large a share of its cost as it saves a scan. */
function beatsAnyScan({ ordering, combinations }: AccessPath, rows: RowCount, scale: number): boolean {
  const isOneRun = ordering === 'whole' && combinations === 1 && rows.irregular === 0;
  return isOneRun && rows.isExact && rowsCost(rows) * scale <= SCAN_HANDICAP_KEYS;
}

function hasRareRivals(paths: readonly AccessPath[], { rows }: Counts): boolean {
  const rare = paths.filter((_, i) => rows[i]!.isExact && rows[i]!.irregular + rows[i]!.regular < MIN_SAMPLE_ROWS);
  return rare.some(({ index }) => index.paths[0]!.canonical !== rare[0]!.index.paths[0]!.canonical);
}

function noRows(isExact: boolean): RowCount {
  return { irregular: 0, regular: 0, admitted: 0, enough: 0, isExact };
}

/** Scratch, used within one call. */
const ownRows = new IndexRows();

/** The rows that an access path would read for these values. */
export async function rowsOfValues(
  path: AccessPath,
  values: readonly SampledValue[],
  slice: TimeSlice,
): Promise<RowCount> {
  const count = noRows(true);
  for (const { key, json } of values) {
    if (slice.step()) await slice.turn();
    if (json === null) continue;
    const { bytes, count: rows, isIrregular } = ownRows.fill(path.index, key, json, 0, json.length);
    if (isIrregular) count.irregular++;
    for (let i = 0; i < rows && !isIrregular; i++) {
      const start = ownRows.start(i);
      if (!path.reaches(bytes, start)) continue;
      count.regular++;
      if (!path.admits(bytes, start)) continue;
      count.admitted++;
      if (path.fields?.read(bytes, start)) count.enough++;
    }
  }
  return count;
}

/** What was found among `values` values. */
interface Shares {
  readonly values: number;
  readonly isAll: boolean;
  readonly rows: readonly RowCount[];
  readonly matches: number;
}

/**
 * Values often grow with their keys, so all matches may be at one end of the prefix. The end with fewer
 * matches is used: a wrongly chosen index costs three times a scan, but a wrongly chosen scan can cost any
 * multiple.
 */
async function sharesOf(
  { first, last }: SampledValues,
  { paths, unions, filter }: Contest,
  slice: TimeSlice,
): Promise<Shares> {
  const isAll = last.length === 0;
  const values = isAll ? first.length : Math.min(first.length, last.length);
  const ends = isAll ? [first] : [first.slice(0, values), last.slice(0, values)];
  const rows: RowCount[] = [];
  for (const path of paths) {
    const counts: RowCount[] = [];
    for (const end of ends)
      if (counts.every((each) => rowsCost(each) > 0)) counts.push(await rowsOfValues(path, end, slice));
    rows.push(counts.reduce((a, b) => (rowsCost(b) < rowsCost(a) ? b : a)));
  }
  // No value matches without a row, which saves a selective query from matching the sample.
  const isRare = indexedPlans(paths, unions).some((plan) => sumOver(plan, (i) => rowsCost(rows[i]!)) === 0);
  if (isRare) return { values, isAll, rows, matches: 0 };
  const matcher = new Matcher(filter);
  let matches = Infinity;
  for (const end of ends) matches = Math.min(matches, await countMatches(matcher, end, slice));
  return { values, isAll, rows, matches };
}

async function countMatches(matcher: Matcher, values: readonly SampledValue[], slice: TimeSlice): Promise<number> {
  let matches = 0;
  for (const { json } of values) {
    if (slice.step()) await slice.turn();
    try {
      if (json !== null && matcher.matches(json, 0, json.length)) matches++;
    } catch (error) {
      // A `$regex` was too slow for this value, which the query itself may never read.
      errorOrThrow(error);
    }
  }
  return matches;
}

/** Replaces the lower bounds by estimates. */
function extrapolated(counts: Counts, { values, isAll, rows: found, matches }: Shares): Counts {
  if (isAll) return { ...counts, keys: values, areKeysExact: true, rows: found, matches };
  // An index with many rows and a small share of the values shows that there are many keys.
  const implied = counts.rows.map(
    (count, i) => ((count.irregular + count.regular) * values) / (found[i]!.irregular + found[i]!.regular + 1),
  );
  const keys = counts.areKeysExact ? counts.keys : Math.max(counts.keys, ...implied);
  const rows = counts.rows.map((count, i): RowCount => {
    if (count.isExact) return count;
    const estimate = (kind: 'irregular' | 'regular' | 'admitted' | 'enough'): number =>
      Math.max(count[kind], (found[i]![kind] * keys) / values);
    return {
      irregular: estimate('irregular'),
      regular: estimate('regular'),
      admitted: estimate('admitted'),
      enough: estimate('enough'),
      isExact: true,
    };
  });
  // Half a match is added, because a sample without matches does not prove that there are none.
  return { ...counts, keys, rows, matches: ((matches + 0.5) * keys) / values };
}
