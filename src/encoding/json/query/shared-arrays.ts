// An aggregate does not unwind arrays: a stored value joins each of its groups as a whole. That is right for the total
// of an order by its tags. But grouping by `items.sku` would add every `items.count` of an order to each of its groups,
// and would pair each `items.sku` with every `items.color`. Only a value shows whether `items` is an array, so such an
// aggregate fails at the first value for which its result would be wrong.

import type { PathReader } from '../filter/path-reader.ts';
import type { PathValues } from '../filter/path-values.ts';
import { positionOfStep, type Path } from '../filter/path.ts';
import { invalidQuery } from '../filter/refusal.ts';
import { shortened } from '../pointer.ts';
import type { AggregateRequest } from './request.ts';

interface SharedParent {
  /** The positions in `groupBy` that must each have several values for the result to be wrong. */
  readonly parts: readonly number[];
  readonly paths: readonly Path[];
  /** The values at the steps that both paths begin with. */
  readonly values: PathValues;
  /** The values at each next step of digits. Such a step enters all elements only if it names a member of theirs. */
  readonly numerals: readonly PathValues[];
}

export class SharedArrays {
  readonly #parents: SharedParent[] = [];

  constructor({ groupBy, compute }: AggregateRequest, reader: PathReader) {
    const add = (parts: readonly number[], a: Path, b: Path): void => {
      const depth = sharedDepthOf(a, b);
      if (depth < 0) return;
      const numerals = [a, b]
        .filter(({ steps }) => depth < steps.length && positionOfStep(steps[depth]!) !== null)
        .map(({ steps }) => reader.add({ steps: steps.slice(0, depth + 1) }));
      this.#parents.push({ parts, paths: [a, b], values: reader.add({ steps: a.steps.slice(0, depth) }), numerals });
    };
    for (const [i, { path }] of groupBy.entries()) {
      for (const result of compute) add([i], path, result.path);
      // Grouping twice by one path asks for the pairs of elements that occur together.
      for (const [j, other] of groupBy.entries())
        if (j > i && other.path.canonical !== path.canonical) add([i, j], path, other.path);
    }
  }

  /** `choices` are the distinct values at each path of `groupBy`, in the value that the reader has read last. */
  check(choices: readonly (readonly string[])[]): void {
    for (const { parts, paths, values, numerals } of this.#parents) {
      if (values.count <= 1 || parts.some((part) => choices[part]!.length === 1)) continue;
      if (!numerals.every((numeral) => numeral.hasArrayOnWay)) continue;
      const names = paths.map(({ text }) => JSON.stringify(shortened(text))).join(' and ');
      throw invalidQuery(
        `/groupBy/${parts[0]}`,
        `${names} lead into the same array, so each group would also get the elements of other groups. ` +
          'Use unnest in cairn sql, or store each element under its own key',
      );
    }
  }
}

/** A position selects only one element, so the paths do not share the elements of the array that it applies to. */
function sharedDepthOf(a: Path, b: Path): number {
  let depth = 0;
  const shortest = Math.min(a.steps.length, b.steps.length);
  while (depth < shortest && String(a.steps[depth]) === String(b.steps[depth])) depth++;
  while (typeof a.steps[depth] === 'number' || typeof b.steps[depth] === 'number') depth--;
  return depth;
}
