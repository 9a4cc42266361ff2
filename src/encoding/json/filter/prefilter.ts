import type { StringSearch } from './string-search.ts';

/** Every match contains at least one of these. */
export type Alternatives = readonly StringSearch[];

/** More searches would take as long as the pass that they may save. */
export const MAX_SEARCHES = 3;
/** A text that is ruled out saves about this many times the cost of the searches. */
const CREDIT_PER_REJECTION = 3;
const MAX_CREDIT = 64;
/** Without credit, one of this many texts is searched, to notice when the texts change. */
const PROBE_INTERVAL = 16;

/** Rules out JSON text that lacks strings which every match contains. */
export class Prefilter {
  readonly #required: Alternatives[] = [];
  #credit = MAX_CREDIT / 4;

  constructor(required: readonly Alternatives[]) {
    // Longer strings are likely to be rarer.
    const rarity = (alternatives: Alternatives): number => Math.min(...alternatives.map(({ length }) => length));
    let searches = 0;
    for (const alternatives of required.toSorted((a, b) => rarity(b) - rarity(a))) {
      if (searches + alternatives.length > MAX_SEARCHES) continue;
      searches += alternatives.length;
      this.#required.push(alternatives);
    }
  }

  /** True only if the span certainly has no match. */
  rulesOut(bytes: Uint8Array, start: number, end: number): boolean {
    const required = this.#required;
    for (let i = 0; i < required.length; i++) if (!mayHaveAny(required[i]!, bytes, start, end)) return true;
    return false;
  }

  /** Like `rulesOut`, but mostly returns false at once while few of the recent spans were ruled out. */
  rulesOutIfWorthwhile(bytes: Uint8Array, start: number, end: number): boolean {
    if (this.#required.length === 0) return false;
    if (--this.#credit < 0) {
      if (this.#credit > -PROBE_INTERVAL) return false;
      this.#credit = 0;
    }
    if (!this.rulesOut(bytes, start, end)) return false;
    this.#credit = Math.min(MAX_CREDIT, this.#credit + 1 + CREDIT_PER_REJECTION);
    return true;
  }
}

function mayHaveAny(alternatives: Alternatives, bytes: Uint8Array, start: number, end: number): boolean {
  for (let i = 0; i < alternatives.length; i++) if (alternatives[i]!.mayBeIn(bytes, start, end)) return true;
  return false;
}
