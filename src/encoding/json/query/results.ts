import type { PathReader } from '../filter/path-reader.ts';
import type { PathValues } from '../filter/path-values.ts';
import { Extreme } from './extreme.ts';
import type { Measure } from './partial.ts';
import type { Compute } from './request.ts';
import { Sketch } from './sketch.ts';
import { Sum } from './sum.ts';

/** The results of `compute`: which measures a group needs for them, and how they are written. */
export class Results {
  /** For each measure, the values that it takes. */
  readonly inputs: PathValues[] = [];
  /** What the names add to each group of the answer. */
  readonly nameBytes: number = 0;
  /** For each measure, the first result that uses it. */
  readonly #owners: Compute[] = [];
  readonly #results: { readonly compute: Compute; readonly name: string; readonly measure: number }[] = [];

  constructor(results: readonly Compute[], reader: PathReader) {
    for (const compute of results) {
      // Quantiles of one path share a sketch, which is large. Other measures are not worth sharing.
      let measure = this.#owners.findIndex(
        ({ op, path }) => op === '$quantile' && compute.op === op && compute.path.canonical === path.canonical,
      );
      if (measure === -1) {
        measure = this.#owners.push(compute) - 1;
        this.inputs.push(reader.add(compute.path));
      }
      const name = `${JSON.stringify(compute.name)}:`;
      this.#results.push({ compute, name, measure });
      this.nameBytes += Buffer.byteLength(name);
    }
  }

  newMeasures(): Measure[] {
    return this.#owners.map(({ op }) => {
      if (op === '$quantile') return new Sketch();
      return op === '$sum' || op === '$avg' ? new Sum() : new Extreme(op === '$min' ? -1 : 1);
    });
  }

  /** The result at this position of `compute`. */
  jsonAt(position: number, measures: readonly Measure[]): string {
    const { compute, measure } = this.#results[position]!;
    return resultJson(compute, measures[measure]!);
  }

  /** The member `values` of a group. */
  json(measures: readonly Measure[]): string {
    return `{${this.#results.map(({ compute, name, measure }) => name + resultJson(compute, measures[measure]!)).join()}}`;
  }
}

function resultJson(compute: Compute, measure: Measure): string {
  if (compute.op === '$quantile') return (measure as Sketch).quantileJson(compute.q);
  if (compute.op === '$sum') return (measure as Sum).sumJson();
  return compute.op === '$avg' ? (measure as Sum).averageJson() : (measure as Extreme).json();
}
