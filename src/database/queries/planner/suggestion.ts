// Proposes an index for a query: equalities first, then the sort or a range. The proposal then runs
// against the other plans as if it existed, with rows that are computed from sampled values. So the
// planner chooses a suggested index once it is ready.

import type { IndexDefinitionJson } from '../../../base/query-json.ts';
import { ARRAY_SUFFIX, Index } from '../../commands/index-rows.ts';
import { PathReader } from '../../../encoding/json/filter/path-reader.ts';
import type { Path } from '../../../encoding/json/filter/path.ts';
import type { AnyRequest } from '../../../encoding/json/query/request.ts';
import { MAX_INDEX_FIELDS, meaningOf } from '../../index-catalog/index-definitions.ts';
import { AccessPath, type Wanted } from './access-path.ts';
import { idealPath, rankPlans, rowsOfValues, type Contest } from './estimates.ts';
import type { RowCount, Sample, SampledValue } from './sample.ts';

const VALUES_AT_EACH_END = 1024;
/** The number of keys only scales the rows of the values, and needs no more precision. */
const MAX_COUNTED_KEYS = 65_536;
/** An index costs each write something, so it must save at least a fifth. */
const MAX_COST_SHARE = 0.8;
/** A path needs `[]` if it is an array in a larger share of the values. Fewer arrays are cheap as irregular values. */
const MAX_IRREGULAR_SHARE = 0.1;

/** `unready` are the competing access paths whose indexes are still being built, and so lack rows. */
export async function suggestIndex(
  { prefix, ordersTimes }: AnyRequest,
  wanted: Wanted,
  contest: Contest,
  unready: readonly AccessPath[],
  sample: Sample,
): Promise<IndexDefinitionJson | null> {
  if (idealPath(contest) !== undefined) return null;
  if (wanted.restrictions.length === 0 && !contest.isSorted) return null;
  const estimated = new HypotheticalRows();
  const arrays = await arrayPaths(wanted, await estimated.valuesOf(sample.wide ?? sample), sample);
  let best: { readonly fields: readonly string[]; readonly cost: number } | null = null;
  for (const fields of proposals(wanted, arrays)) {
    const proposal = new AccessPath(
      new Index({ name: '', id: 0, prefix, fields, ...(ordersTimes && { ordersTimes }) }),
      wanted,
    );
    const exists = contest.paths.some(({ index }) => meaningOf(index.definition) === meaningOf({ prefix, fields }));
    if (proposal.misfit !== null || exists) continue;
    const trial: Contest = {
      ...contest,
      paths: [...contest.paths, proposal],
      countRows: (within, path, max) =>
        path === proposal || unready.includes(path) ? estimated.count(within, path, max) : within.countRows(path, max),
    };
    if (idealPath(trial) === proposal) return { prefix, fields };
    const [winner, second] = await rankPlans(sample, trial);
    if (winner!.path !== proposal || winner!.cost >= MAX_COST_SHARE * second!.cost) continue;
    if (best === null || winner!.cost < best.cost) best = { fields, cost: winner!.cost };
  }
  return best === null ? null : { prefix, fields: best.fields };
}

/** Counts the rows that an index would have in a sample. */
class HypotheticalRows {
  /** By the scale of their sample. */
  readonly #values = new Map<number, readonly SampledValue[]>();

  async valuesOf(sample: Sample): Promise<readonly SampledValue[]> {
    if (!this.#values.has(sample.scale)) {
      const { first, last } = await sample.values(VALUES_AT_EACH_END);
      this.#values.set(sample.scale, [...first, ...last]);
    }
    return this.#values.get(sample.scale)!;
  }

  async count(sample: Sample, path: AccessPath, max: number): Promise<RowCount> {
    const values = await this.valuesOf(sample);
    const found = await rowsOfValues(path, values, sample.slice);
    const rows = found.irregular + found.regular;
    if (rows === 0) return found;
    const factor = (await sample.countKeys(MAX_COUNTED_KEYS)) / values.length;
    // The irregular rows are counted first.
    const irregular = Math.min(max, found.irregular * factor);
    const regular = Math.min(max - irregular, found.regular * factor);
    const admitted = regular === 0 ? 0 : (regular * found.admitted) / found.regular;
    const enough = admitted === 0 ? 0 : (admitted * found.enough) / found.admitted;
    return { irregular, regular, admitted, enough, isExact: rows * factor < max };
  }
}

/** The canonical paths of the query at which the values have arrays. */
async function arrayPaths(
  { restrictions, order }: Wanted,
  values: readonly SampledValue[],
  { slice }: Sample,
): Promise<Set<string>> {
  const reader = new PathReader();
  const paths = [...restrictions, ...(order ?? [])].map(({ path }) => ({
    path,
    found: reader.add(path),
    arrays: 0,
    others: 0,
  }));
  for (const { json } of values) {
    if (slice.step()) await slice.turn();
    if (json === null) continue;
    reader.read(json, 0, json.length);
    for (const each of paths) {
      if (each.found.hasArray) each.arrays++;
      else if (!each.found.isMissing) each.others++;
    }
  }
  const sampled = paths.filter(({ arrays, others }) => arrays > MAX_IRREGULAR_SHARE * (arrays + others));
  // Only an array can equal two values, as `$all` asks.
  const equal = restrictions.filter(({ kind, keys }) => kind === 'equality' && keys.points!.length === 1);
  const repeated = equal.filter(
    ({ path }, i) => equal.findIndex((other) => other.path.canonical === path.canonical) < i,
  );
  const elements = restrictions.filter(({ within }) => within !== undefined);
  return new Set([...sampled, ...repeated, ...elements].map(({ path }) => path.canonical));
}

/** Lists of fields, the most promising first. */
function proposals({ restrictions, order }: Wanted, arrays: ReadonlySet<string>): string[][] {
  const isPlain = ({ canonical, text }: Path): boolean => !arrays.has(canonical) && !text.endsWith(ARRAY_SUFFIX);
  const onArrays = restrictions.filter(({ path, kind }) => kind !== 'negation' && arrays.has(path.canonical));
  const element = (onArrays.find(({ kind }) => kind === 'equality') ?? onArrays[0])?.path;
  const usable = restrictions.filter(({ path }) => isPlain(path) || path === element);
  const equal = usable
    .filter(({ keys }) => keys.points !== null)
    .sort((a, b) => a.keys.points!.length - b.keys.points!.length)
    .map(({ path }) => path);
  const ranged = usable.filter(({ keys }) => keys.points === null).map(({ path }) => path);
  const sorted = order !== null && order.every(({ path }) => isPlain(path)) ? order.map(({ path }) => path) : [];
  const endings = [
    ...(sorted.length > 0 ? [sorted] : []),
    ...distinct(ranged)
      .slice(0, MAX_INDEX_FIELDS)
      .map((path) => [path]),
    [],
  ];
  return endings
    .map((ending) => {
      const own = distinct([...equal, ...ending]).slice(distinct(equal).length);
      return [...distinct(equal).slice(0, MAX_INDEX_FIELDS - own.length), ...own];
    })
    .filter((paths) => paths.length > 0)
    .map((paths) => paths.map((path) => (path === element ? path.text + ARRAY_SUFFIX : path.text)));
}

function distinct(paths: readonly Path[]): Path[] {
  return paths.filter(({ canonical }, i) => paths.findIndex((other) => other.canonical === canonical) === i);
}
