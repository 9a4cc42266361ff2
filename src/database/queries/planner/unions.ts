// A union answers an `$or` by reading one index for each branch. This file finds the possible unions of a query. They
// then compete with the scan and the single indexes (estimates.ts).

import { conjuncts } from '../../../encoding/json/filter/filter.ts';
import type { Index } from '../../commands/index-rows.ts';
import type { Planning } from '../plan.ts';
import { AccessPath, wantedOf } from './access-path.ts';
import type { Union } from './costs.ts';
import { contestOf, idealPath, rankPlans } from './estimates.ts';
import { branchesOf, type OrBranch } from './or-branches.ts';
import { restrictionsOf } from './restrictions.ts';
import type { Sample } from './sample.ts';

/** Each branch is planned separately, and costs seeks in every partition. */
export const MAX_UNION_BRANCHES = 32;

export interface UnionSearch {
  readonly unions: readonly Union[];
  /** For each index that fits some branch, why that branch may not be read with it. */
  readonly reasons: ReadonlyMap<Index, string>;
}

/** The indexes must be ready, and must cover the query's prefix. */
export async function findUnions(indexes: readonly Index[], planning: Planning, sample: Sample): Promise<UnionSearch> {
  const { filter } = planning.request;
  const unions: Union[] = [];
  const reasons = new Map<Index, string>();
  for (const conjunct of conjuncts(filter).keys()) {
    const branches = branchesOf(filter, conjunct);
    if (branches.length === 0) continue;
    const usable: AccessPath[][] = [];
    for (const branch of branches.slice(0, MAX_UNION_BRANCHES)) {
      if (sample.slice.step()) await sample.slice.turn();
      usable.push(usablePaths(indexes, branch, planning));
    }
    const obstacle = obstacleOf(branches.length, usable);
    for (const { index } of usable.flat()) {
      reasons.set(index, `it fits a branch of the $or, but ${obstacle ?? 'another index fits at least as well'}`);
    }
    if (obstacle !== null) continue;
    const paths: AccessPath[] = [];
    for (const [i, branch] of branches.entries()) paths.push(await cheapestPath(usable[i]!, branch, planning, sample));
    unions.push({ conjunct, paths });
  }
  return { unions, reasons };
}

/** An index must use a condition of the branch itself. Otherwise it serves the whole filter equally well. */
function usablePaths(indexes: readonly Index[], { own, filter }: OrBranch, { request, order }: Planning): AccessPath[] {
  const restricted = new Set(restrictionsOf(own, request.ordersTimes === true).map(({ path }) => path.canonical));
  // The branches need a common order, so a query without `sort` is ordered by key.
  const wanted = wantedOf(Buffer.from(request.prefix), { ...request, filter }, order ?? []);
  return indexes
    .filter(({ paths }) => paths.some(({ canonical }) => restricted.has(canonical)))
    .flatMap((index) => AccessPath.all(index, { ...wanted, aggregate: null }))
    .filter(({ misfit, allowed }) => misfit === null && allowed[0] !== null);
}

function obstacleOf(branches: number, usable: readonly (readonly AccessPath[])[]): string | null {
  if (branches > MAX_UNION_BRANCHES) return `the $or has more than ${MAX_UNION_BRANCHES} branches`;
  const unindexed = usable.findIndex((paths) => paths.length === 0);
  return unindexed < 0 ? null : `branch ${unindexed + 1} of ${branches} has no usable index`;
}

async function cheapestPath(
  paths: readonly AccessPath[],
  { filter }: OrBranch,
  planning: Planning,
  sample: Sample,
): Promise<AccessPath> {
  if (paths.length === 1) return paths[0]!;
  const contest = { ...contestOf(paths, planning, false), filter };
  return idealPath(contest) ?? (await rankPlans(sample, contest))[0]!.path!;
}
