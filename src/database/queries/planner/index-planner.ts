// Chooses between a scan and the indexes that fit a query, and says why (README.md has the steps).
// It only ever names indexes whose prefix overlaps that of the query, which the user may read.

import { prefixRange } from '../../../base/key-ranges.ts';
import { startsWith } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import type { IndexDefinitionJson } from '../../../base/query-json.ts';
import { conjuncts } from '../../../encoding/json/filter/filter.ts';
import type { Path } from '../../../encoding/json/filter/path.ts';
import type { Index } from '../../commands/index-rows.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import type { Indexes } from '../../indexes/indexes.ts';
import { indexNotFound } from '../../index-catalog/index-definitions.ts';
import type { IndexCandidatesOptions } from '../index-reads/index-candidates.ts';
import { openIndex } from '../index-reads/partition-candidates.ts';
import { UnionCandidates } from '../index-reads/union-candidates.ts';
import {
  scanPlanOf,
  type Candidates,
  type ExplainedPlan,
  type IndexPlan,
  type Plan,
  type Planner,
  type Planning,
  type PlanRead,
} from '../plan.ts';
import { unlessDamaged } from '../../../replication/groups/damage-refusal.ts';
import { AccessPath, agreesWith, wantedOf, type Wanted } from './access-path.ts';
import type { PricedPlan, Union } from './costs.ts';
import { contestOf, hasFewRows, idealPath, rankPlans } from './estimates.ts';
import { irregularWarnings } from './irregular-values.ts';
import { Sample } from './sample.ts';
import { suggestIndex } from './suggestion.ts';
import { findUnions, type UnionSearch } from './unions.ts';

export interface IndexPlannerOptions extends IndexCandidatesOptions {
  readonly indexes: Pick<Indexes, 'known' | 'latest' | 'isWhole' | 'list' | 'ordersTimesFrom'>;
  readonly engine: Pick<Engine, 'scan'>;
}

interface Choice extends Pick<PricedPlan, 'path' | 'union'> {
  /** Why each other index over these keys was not chosen. Only `explain` and errors need the words. */
  readonly rejected: ReadonlyMap<Index, () => string>;
}

export class IndexPlanner implements Planner {
  readonly #options: IndexPlannerOptions;

  constructor(options: IndexPlannerOptions) {
    this.#options = options;
  }

  async choose(planning: Planning): Promise<Plan> {
    return this.#planToRead(await this.#chooseOrRefuse(planning), planning);
  }

  #planToRead(choice: Choice, planning: Planning): Plan {
    const plan = planOf(choice, planning);
    const isShared = pathsOf(choice).some(({ meetsOtherKeys }) => meetsOtherKeys);
    return isShared && planning.request.index === null ? { ...plan, isTentative: true } : plan;
  }

  async explain(planning: Planning): Promise<ExplainedPlan> {
    const { indexes } = this.#options;
    // An explained query is never planned again, so an index that only looks ready from here is excluded at once.
    const building = (await indexes.list()).filter(({ state }) => state === 'building').map(({ name }) => name);
    const hasAll = planning.groups.length === planning.partitions.length;
    const choice = await this.#chooseOrRefuse(hasAll ? planning : { ...planning, unreadable: new Set(building) });
    const suggestedIndex = await this.suggest(planning);
    const fitting = this.#fittingPaths(planning, choice).filter((path) => path.choice === 0);
    const warnings = await irregularWarnings(fitting, this.#sampleOf(planning));
    return {
      plan: this.#planToRead(choice, planning),
      rejected: Array.from(choice.rejected, ([{ name }, reason]) => ({ index: name, reason: reason() })).sort((a, b) =>
        a.index < b.index ? -1 : 1,
      ),
      ...(suggestedIndex !== null && { suggestedIndex }),
      ...(warnings.length > 0 && { warnings }),
    };
  }

  /** Treats an index that is still being built as ready, and gives no preference to an index that the request names. */
  async suggest(planning: Planning): Promise<IndexDefinitionJson | null> {
    const wanted = wantedBy(planning);
    const paths = this.#fittingPaths(planning, null);
    const unready: AccessPath[] = [];
    for (const path of paths) if (!(await this.#isReady(path.index, planning))) unready.push(path);
    const unions = mayUseUnion(planning) ? (await this.#findUnions(planning, null)).unions : [];
    const contest = { ...contestOf(paths, planning, true), unions };
    return suggestIndex(planning.request, wanted, contest, unready, this.#sampleOf(planning));
  }

  /** The indexes that could serve the request by themselves, and those that `choice` reads. */
  #fittingPaths(planning: Planning, choice: Choice | null): AccessPath[] {
    const wanted = wantedBy(planning);
    const chosen = new Set(choice === null ? [] : pathsOf(choice).map(({ index }) => index));
    return this.#indexesFor(planning)
      .filter(({ prefix }) => startsWith(wanted.prefix, prefix))
      .flatMap((index) => AccessPath.all(index, wanted))
      .filter(({ misfit, index }) => misfit === null || chosen.has(index));
  }

  open(index: IndexPlan, read: PlanRead): Candidates {
    if (index.union !== undefined) return new UnionCandidates(this.#options, index.union, read);
    return openIndex(this.#options, index, read, index instanceof LocalIndexPlan ? index.path : null);
  }

  async #chooseOrRefuse(planning: Planning): Promise<Choice> {
    const demand = planning.request.index;
    let choice = await this.#choose(planning);
    if (choice.path !== null || demand === null || demand === false) return choice;
    // This node may not have heard of an index that the client has seen ready.
    const known = await this.#options.indexes.latest();
    choice = await this.#choose(planning);
    if (choice.path !== null || this.#awaitsConversion(planning)) return choice;
    throw demand === true ? noneFits(choice) : refusal(demand, known, choice, planning);
  }

  /** Whether a demanded index is of no use until the switch. A scan then serves the request (rule switch-after-successors). */
  #awaitsConversion({ request, revision }: Planning): boolean {
    const { known, ordersTimesFrom } = this.#options.indexes;
    const isDemanded = ({ name, prefix }: Index): boolean =>
      (request.index === true || request.index === name) && startsWith(Buffer.from(request.prefix), prefix);
    const isUseless = (index: Index): boolean => !index.ordersTimes && isDemanded(index) && !agreesWith(index, request);
    return (revision < ordersTimesFrom || !request.ordersTimes) && known.some(isUseless);
  }

  #indexesFor({ request }: Planning): Index[] {
    return this.#options.indexes.known.filter((index) => agreesWith(index, request));
  }

  async #choose(planning: Planning): Promise<Choice> {
    const known = this.#indexesFor(planning);
    const demand = planning.request.index;
    const rejected = new Map<Index, () => string>();
    const paths: AccessPath[] = [];
    if (known.length === 0) return { path: null, rejected };
    const wanted = wantedBy(planning);
    for (const index of known) {
      if (!startsWith(wanted.prefix, index.prefix) && !startsWith(index.prefix, wanted.prefix)) continue;
      const own = accessOrReason(index, wanted, demand);
      if (typeof own === 'function') rejected.set(index, own);
      else if (await this.#isReady(index, planning)) paths.push(...own);
      else rejected.set(index, () => `it is not ready in all partitions at revision ${planning.revision}`);
    }
    if (demand !== false && mayUseUnion(planning)) {
      const { unions, reasons } = await this.#findUnions(planning, typeof demand === 'string' ? demand : null);
      for (const [index, reason] of reasons) if (rejected.has(index)) rejected.set(index, () => reason);
      if (unions.length > 0) {
        const contest = { ...contestOf(paths, planning, demand === null), unions };
        return choiceOf(await rankPlans(this.#sampleOf(planning), contest), rejected);
      }
    }
    if (paths.length === 0 || (paths.length === 1 && demand !== null)) return { path: paths[0] ?? null, rejected };
    const contest = contestOf(paths, planning, demand === null);
    const ideal = idealPath(contest);
    if (ideal !== undefined) {
      const reason = (): string =>
        `index "${ideal.index.name}" provides the sort order, and reads only keys that match`;
      for (const path of paths) if (path.index !== ideal.index) rejected.set(path.index, reason);
      return { path: ideal, rejected };
    }
    const sample = this.#sampleOf(planning);
    const mayHaveFewRows = paths.length === 1 && !planning.hasTooManyRows;
    if (mayHaveFewRows && (await hasFewRows(sample, paths[0]!))) return { path: paths[0]!, rejected };
    return choiceOf(await rankPlans(sample, contest), rejected);
  }

  /** `onlyName` restricts all branches to one index. */
  async #findUnions(planning: Planning, onlyName: string | null): Promise<UnionSearch> {
    const prefix = Buffer.from(planning.request.prefix);
    const ready: Index[] = [];
    for (const index of this.#indexesFor(planning)) {
      const isAllowed = onlyName === null || onlyName === index.name;
      if (isAllowed && startsWith(prefix, index.prefix) && (await this.#isReady(index, planning))) ready.push(index);
    }
    return findUnions(ready, planning, this.#sampleOf(planning));
  }

  /** As far as this node can tell. Each replica checks it again before it is read. */
  #isReady({ id, name }: Index, { groups, revision, unreadable }: Planning): boolean | Promise<boolean> {
    const isReady = !unreadable.has(name) && this.#options.indexes.isWhole(groups, id, revision);
    return typeof isReady === 'boolean' ? isReady : unlessDamaged(groups, isReady, true);
  }

  #sampleOf({ request, groups, partitions, revision, slice }: Planning): Sample {
    const { engine } = this.#options;
    return new Sample({
      engine,
      groups,
      partitions: partitions.length,
      revision,
      range: prefixRange(request.prefix),
      slice,
    });
  }
}

function mayUseUnion({ request }: Planning): boolean {
  return conjuncts(request.filter).some(({ op }) => op === '$or');
}

function wantedBy({ request, order }: Planning): Wanted {
  return wantedOf(Buffer.from(request.prefix), request, order);
}

function accessOrReason(index: Index, wanted: Wanted, demand: string | boolean | null): AccessPath[] | (() => string) {
  if (demand === false) return () => 'the request demands a scan';
  if (typeof demand === 'string' && demand !== index.name) return () => `the request demands index "${demand}"`;
  if (!startsWith(wanted.prefix, index.prefix)) return () => hasOtherKeys(index);
  const misfit = (): string => new AccessPath(index, wanted).misfit!;
  // Most indexes have nothing to do with a query, and their access paths would cost more than the rest of its planning.
  const isFirstField = ({ path }: { readonly path: Path }): boolean => path.canonical === index.paths[0]!.canonical;
  const { restrictions, order, aggregate } = wanted;
  if (![restrictions, order, aggregate?.groupBy, aggregate?.compute].some((uses) => uses?.some(isFirstField)))
    return misfit;
  const paths = AccessPath.all(index, wanted);
  return paths[0]!.misfit === null ? paths : misfit;
}

function hasOtherKeys({ definition }: Index): string {
  return `it has only the keys that begin with ${JSON.stringify(definition.prefix)}, and the query has others`;
}

/** Takes the cheapest plan, and records in `rejected` why the indexes of the other plans are not read. */
function choiceOf([winner, ...losers]: readonly PricedPlan[], rejected: Map<Index, () => string>): Choice {
  for (const loser of losers) {
    for (const { index } of pathsOf(loser)) rejected.set(index, () => whyCostlier(loser, winner!));
  }
  for (const { index } of pathsOf(winner!)) rejected.delete(index);
  return { path: winner!.path, union: winner!.union, rejected };
}

function pathsOf({ path, union }: PricedPlan | Choice): readonly AccessPath[] {
  return union?.paths ?? (path === null ? [] : [path]);
}

/** Saves the read on this node from deriving the access path again. The JSON for other nodes has no access path. */
class LocalIndexPlan implements IndexPlan {
  readonly name: string;
  readonly id: number;
  readonly choice: number;
  readonly #path: AccessPath;

  constructor(path: AccessPath) {
    this.name = path.index.name;
    this.id = path.index.id;
    this.choice = path.choice;
    this.#path = path;
  }

  get path(): AccessPath {
    return this.#path;
  }
}

function planOf({ path, union }: Choice, { order }: Planning): Plan {
  if (union !== undefined) return unionPlanOf(union);
  if (path === null) return scanPlanOf(order ?? []);
  return { index: new LocalIndexPlan(path), order: path.order, sortsInMemory: path.ordering !== 'whole' };
}

function unionPlanOf({ conjunct, paths }: Union): Plan {
  const indexes = paths.map(({ index: { name, id }, choice }) => ({ name, id, choice }));
  return {
    index: { ...indexes[0]!, union: { conjunct, indexes } },
    order: paths[0]!.order,
    sortsInMemory: paths.some(({ ordering }) => ordering !== 'whole'),
  };
}

function describePlan({ path, union }: PricedPlan): string {
  if (union !== undefined) return 'an index for each branch of the $or';
  return path === null ? 'a scan' : `index "${path.index.name}"`;
}

function whyCostlier(loser: PricedPlan, winner: PricedPlan): string {
  if (loser.cost === Infinity) return 'it also covers other prefixes, and a scan reads few keys';
  const other = describePlan(winner);
  if (loser.cost === winner.cost) return `${other} costs no more, and fits the query at least as well`;
  const costs = `${loser.isExact ? 'about' : 'at least'} ${Math.ceil(loser.cost)} against ${Math.floor(winner.cost)}`;
  return (
    `it would read too many keys: ${other} is cheaper (a cost of ${costs}, ` +
    'where a scanned key costs 1 and an index lookup 3)'
  );
}

function refusal(
  name: string,
  known: readonly Index[],
  { rejected }: Choice,
  { maySee, request }: Planning,
): CairnError {
  const index = known.find((each) => each.name === name);
  const reason = Array.from(rejected).find(([each]) => each.name === name)?.[1]();
  if (index === undefined || (reason === undefined && maySee?.(index.prefix) === false)) return indexNotFound(name);
  const covers = startsWith(Buffer.from(request.prefix), index.prefix);
  const why =
    reason ?? (covers ? 'the index and the request lie on different sides of a conversion' : hasOtherKeys(index));
  const text = `index "${name}" can't serve this request: ${why}`;
  return new CairnError('index_refused', `${text}. Leave out "index" to let the planner choose`, {
    extra: { index: name },
  });
}

function noneFits({ rejected }: Choice): CairnError {
  const reasons = Array.from(rejected, ([{ name }, reason]) => `"${name}": ${reason()}`);
  const why = reasons.length === 0 ? 'no index covers its prefix' : reasons.join('; ');
  return new CairnError(
    'index_refused',
    `no index can serve this request: ${why}. ` +
      'Repeat the request with "explain" and without "index" to see whether an index is suggested',
  );
}
