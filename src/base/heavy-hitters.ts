// Finds the heaviest names of a stream in fixed memory, with the algorithm of Misra and Gries.
//
// Each name has several measures, such as requests and bytes, and a *rank* for each measure. When the table is full, all
// ranks are lowered so that at most `keptNames` stay positive in each measure, and names without a positive rank are
// dropped. So a name with more than 1 / `keptNames` of any measure always stays, however late it appears. Its counts
// lack at most that share of the total.

export interface HeavyHitter {
  readonly name: string;
  /** One sum for each measure. */
  readonly counts: readonly number[];
}

interface Entry extends HeavyHitter {
  readonly counts: number[];
  readonly ranks: number[];
}

/** The table holds this many times `keptNames`, so that it is rarely pruned. It must exceed the number of measures. */
const GROWTH = 4;

export class HeavyHitters {
  /** False once a name was dropped. The counts are lower bounds from then on. */
  isExact = true;
  /** The total length of the names. */
  nameLength = 0;
  readonly #keptNames: number;
  readonly #entries = new Map<string, Entry>();

  constructor(keptNames: number) {
    this.#keptNames = keptNames;
  }

  get size(): number {
    return this.#entries.size;
  }

  get all(): HeavyHitter[] {
    return [...this.#entries.values()];
  }

  has(name: string): boolean {
    return this.#entries.has(name);
  }

  /** All calls must pass the same number of measures. */
  add(name: string, amounts: readonly number[]): void {
    const entry = this.#entries.get(name);
    if (entry === undefined) {
      this.#entries.set(name, { name, counts: [...amounts], ranks: [...amounts] });
      this.nameLength += name.length;
      if (this.#entries.size > GROWTH * this.#keptNames) this.#prune(amounts.length);
      return;
    }
    for (let measure = 0; measure < amounts.length; measure++) {
      entry.counts[measure]! += amounts[measure]!;
      entry.ranks[measure]! += amounts[measure]!;
    }
  }

  #prune(measures: number): void {
    const entries = [...this.#entries.values()];
    for (let measure = 0; measure < measures; measure++) {
      const sorted = new Float64Array(entries.map(({ ranks }) => ranks[measure]!)).sort();
      const floor = sorted[sorted.length - 1 - this.#keptNames]!;
      for (const { ranks } of entries) ranks[measure] = Math.max(0, ranks[measure]! - floor);
    }
    for (const [name, { ranks }] of this.#entries) {
      if (ranks.some((rank) => rank > 0)) continue;
      this.#entries.delete(name);
      this.nameLength -= name.length;
    }
    this.isExact = false;
  }
}
