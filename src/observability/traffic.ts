import { noCounts, type Durations } from './durations.js';

/** Since the start of the node. */
export interface TrafficTotals {
  /** How many took how long, as `Durations` counts them. */
  readonly reads: Float64Array;
  readonly writes: Float64Array;
  /** Requests that the node could not carry out: 5xx, or its code in the binary protocol. */
  readonly errors: number;
}

/** Reads and writes of all protocols together. The protocols count them already, and this only adds them up. */
export class Traffic {
  readonly #reads: Durations[] = [];
  readonly #writes: Durations[] = [];
  readonly #errors: (() => number)[] = [];

  /** Must be called once for each protocol. */
  add(reads: readonly Durations[], writes: readonly Durations[], errors: () => number): void {
    this.#reads.push(...reads);
    this.#writes.push(...writes);
    this.#errors.push(errors);
  }

  totals(): TrafficTotals {
    return {
      reads: sum(this.#reads),
      writes: sum(this.#writes),
      errors: this.#errors.reduce((total, errors) => total + errors(), 0),
    };
  }
}

function sum(all: readonly Durations[]): Float64Array {
  const totals = noCounts();
  for (const durations of all) durations.addTo(totals);
  return totals;
}
