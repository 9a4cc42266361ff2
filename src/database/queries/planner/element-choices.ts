// A field with `[]` has a row for each element, and each condition may hold for another element. So an access path can
// use only one condition on that field, or the ranges of one `$elemMatch`. This file lists these choices. The planner
// compares their costs, and the plan tells the other nodes the number of its choice.

import { compareBytes } from '../../../base/bytes.ts';
import { ENDS_IN_INNER_ARRAY, PASSES_INNER_ARRAY } from '../../../encoding/json/filter/order-key.ts';
import { behind, intersection, keysBetween } from './allowed-keys.ts';
import type { Restriction } from './restrictions.ts';
import { outermostEdge } from './text-bounds.ts';

/** The planner counts rows for each choice. */
const MAX_CHOICES = 4;

/** `own` are the restrictions of the field. The equalities come first, as they are likely to be narrow. */
export function elementChoices(own: readonly Restriction[], ordersTimes: boolean): Restriction[] {
  const equalities = own
    .filter(({ kind }) => kind === 'equality')
    .sort((a, b) => a.keys.points!.length - b.keys.points!.length);
  if (!ordersTimes) return equalities.slice(0, 1);
  const ranges = own.filter(({ kind }) => kind === 'range').map(inAnySpelling);
  const groups = Map.groupBy(ranges, (each) => each.within?.node ?? each).values();
  const combined = groups.map((group) => (group.length === 1 ? group[0]! : ofOneElement(group)));
  return [...equalities, ...combined].slice(0, MAX_CHOICES);
}

/** Elements have no spelled rows, so a text bound is widened to the instants at which any spelling can meet it. */
function inAnySpelling({ textBounds, ...restriction }: Restriction): Restriction {
  if (textBounds === undefined) return restriction;
  const edges = [...restriction.keys.edges, ...textBounds.map(outermostEdge)].sort(compareBytes);
  return { ...restriction, keys: keysBetween(edges[0]!, edges.at(-1)!) };
}

/**
 * The member of one element may be an array too: `[{"n":[0,3]}]` has an element whose `n` is above 1 and below 2. Such a
 * value has no row between the bounds, so its marker row is read as well.
 */
function ofOneElement(group: readonly Restriction[]): Restriction {
  const { steps } = group[0]!.within!;
  const { edges } = group.map(({ keys }) => keys).reduce(intersection);
  const markers =
    steps === 0 ? [] : [ENDS_IN_INNER_ARRAY, behind(steps === 1 ? ENDS_IN_INNER_ARRAY : PASSES_INNER_ARRAY)];
  return { ...group[0]!, keys: { edges: [...edges, ...markers], points: null } };
}
