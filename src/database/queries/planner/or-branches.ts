// Splits a filter at one `$or`, so that each branch can be read with its own index. Every node derives the branches
// from the request, so changing this derivation requires a new cluster version.

import { allOf, conjuncts, type FilterNode } from '../../../encoding/json/filter/filter.ts';

export interface OrBranch {
  /** The conditions inside the `$or`. */
  readonly own: FilterNode;
  /** These conditions, together with all conditions outside the `$or`. */
  readonly filter: FilterNode;
}

/** A value matches the filter exactly if it matches some branch. Other conjuncts than `$or` have no branches. */
export function branchesOf(filter: FilterNode, conjunct: number): OrBranch[] {
  const parts = conjuncts(filter);
  const or = parts[conjunct];
  if (or?.op !== '$or') return [];
  return disjuncts(or).map((own) => ({ own, filter: allOf(parts.with(conjunct, own)) }));
}

/** Matches the values for which this branch is the first matching branch of the `$or`. */
export function firstMatchFilter(branches: readonly OrBranch[], branch: number): FilterNode {
  const earlier = branches.slice(0, branch).map(({ own }): FilterNode => ({ op: '$not', child: own }));
  return allOf([branches[branch]!.filter, ...earlier]);
}

function disjuncts(filter: FilterNode): FilterNode[] {
  return filter.op === '$or' ? filter.children.flatMap(disjuncts) : [filter];
}
