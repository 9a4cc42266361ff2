// The path `loc.0` selects a member named "0". That is right for `{"loc":{"0":5}}`, but in `{"loc":[5]}` its author meant
// the first element, and would get a wrong result. So a query fails at the first value that shows this mistake.

import type { FilterNode } from '../filter/filter.js';
import type { PathReader } from '../filter/path-reader.js';
import type { PathValues } from '../filter/path-values.js';
import type { PathStep } from '../filter/path.js';
import { ambiguitiesOf, type Ambiguity } from '../filter/position-warnings.js';
import { invalidQuery } from '../filter/refusal.js';
import type { AnyRequest } from './request.js';

export class ArrayGuard {
  readonly #names: readonly { readonly array: PathValues; readonly member: PathValues; readonly warning: string }[];

  constructor(request: AnyRequest, reader: PathReader) {
    const ambiguities = ambiguitiesOfFilter(request.filter, []);
    const others = request.kind === 'query' ? request.sort : [...request.groupBy, ...request.compute];
    for (const { path } of others) ambiguities.push(...ambiguitiesOf(path, [], false));
    if (request.kind === 'query')
      for (const path of request.fields ?? []) ambiguities.push(...ambiguitiesOf(path, [], true));
    this.#names = ambiguities.map(({ array, member, warning }) => {
      return { array: reader.add({ steps: array }), member: reader.add({ steps: member }), warning };
    });
  }

  /** Checks the value that the reader has read last. Some languages write an empty map as `[]`, so that passes. */
  check(): void {
    for (let i = 0; i < this.#names.length; i++) {
      const { array, member, warning } = this.#names[i]!;
      if (array.endsInArray && array.count > 0 && member.count === 0 && !member.endsInArray)
        throw invalidQuery('', warning);
    }
  }
}

function ambiguitiesOfFilter(filter: FilterNode, outer: readonly PathStep[]): Ambiguity[] {
  if ('children' in filter) return filter.children.flatMap((child) => ambiguitiesOfFilter(child, outer));
  if (filter.op === '$not') return ambiguitiesOfFilter(filter.child, outer);
  const own = ambiguitiesOf(filter.path, outer, false);
  return filter.op === '$elemMatch'
    ? [...own, ...ambiguitiesOfFilter(filter.filter, [...outer, ...filter.path.steps])]
    : own;
}
