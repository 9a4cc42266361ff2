import { AssertionFailure } from '../../base/assert.ts';

/** Returned instead of a term for an index outside of the log. */
export const UNKNOWN_TERM = -1;

/**
 * The term of every index of a log, stored as runs of equal terms. The term changes only with the
 * leader, so a few runs describe millions of entries that are no longer in memory.
 */
export class TermRuns {
  /** The last index before the runs, and its term. */
  #baseIndex: number;
  #baseTerm: number;
  #firsts: number[] = [];
  #terms: number[] = [];
  #lastIndex: number;
  /** The last run is cached, because nearly all lookups need it. If there is no run, it starts at the base. */
  #lastFirst: number;
  #lastTerm: number;

  constructor(baseIndex: number, baseTerm: number) {
    this.#baseIndex = baseIndex;
    this.#baseTerm = baseTerm;
    this.#lastIndex = baseIndex;
    this.#lastFirst = baseIndex;
    this.#lastTerm = baseTerm;
  }

  get baseIndex(): number {
    return this.#baseIndex;
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  get lastTerm(): number {
    return this.#lastTerm;
  }

  /** Adds the indexes after the last one, up to `lastIndex`, all of one term. */
  extend(lastIndex: number, term: number): void {
    if (!(lastIndex > this.#lastIndex))
      throw new AssertionFailure(`a log grows: from ${this.#lastIndex} to ${lastIndex}`);
    if (!(term >= this.lastTerm))
      throw new AssertionFailure(`terms in a log never descend: ${term} behind ${this.lastTerm}`);
    if (this.#lastFirst === this.#baseIndex || term !== this.lastTerm) {
      this.#firsts.push(this.#lastIndex + 1);
      this.#terms.push(term);
      this.#copyLastRun();
    }
    this.#lastIndex = lastIndex;
  }

  /** The term at `index`, or UNKNOWN_TERM. */
  at(index: number): number {
    if (index > this.#lastIndex || index < this.#baseIndex) return UNKNOWN_TERM;
    if (index >= this.#lastFirst) return this.#lastTerm;
    for (let i = this.#firsts.length - 1; i >= 0; i--) if (index >= this.#firsts[i]!) return this.#terms[i]!;
    return this.#baseTerm;
  }

  /**
   * The highest index at or below `index` whose term is not above `term`; the base when there is
   * none.
   */
  highestAtOrBelow(index: number, term: number): number {
    let end = Math.min(index, this.#lastIndex);
    for (let i = this.#firsts.length - 1; i >= 0 && end > this.#baseIndex; i--) {
      const first = this.#firsts[i]!;
      if (first > end) continue;
      if (this.#terms[i]! <= term) return end;
      end = first - 1;
    }
    return Math.max(end, this.#baseIndex);
  }

  /** Drops the indexes from `index` on. */
  truncateFrom(index: number): void {
    if (!(index > this.#baseIndex && index <= this.#lastIndex))
      throw new AssertionFailure(`truncation at ${index} inside of the log`);
    while (this.#firsts.length > 0 && this.#firsts[this.#firsts.length - 1]! >= index) {
      this.#firsts.pop();
      this.#terms.pop();
    }
    this.#lastIndex = index - 1;
    this.#copyLastRun();
  }

  /** Drops the indexes up to `index`, which becomes the base. */
  compactTo(index: number): void {
    if (!(index >= this.#baseIndex && index <= this.#lastIndex))
      throw new AssertionFailure(`compaction to ${index} inside of the log`);
    const term = this.at(index);
    let dropped = 0;
    while (dropped + 1 < this.#firsts.length && this.#firsts[dropped + 1]! <= index + 1) dropped++;
    if (index === this.#lastIndex) dropped = this.#firsts.length;
    this.#firsts.splice(0, dropped);
    this.#terms.splice(0, dropped);
    if (this.#firsts.length > 0 && this.#firsts[0]! <= index) this.#firsts[0] = index + 1;
    this.#baseIndex = index;
    this.#baseTerm = term;
    this.#copyLastRun();
  }

  #copyLastRun(): void {
    this.#lastFirst = this.#firsts.at(-1) ?? this.#baseIndex;
    this.#lastTerm = this.#terms.at(-1) ?? this.#baseTerm;
  }
}
