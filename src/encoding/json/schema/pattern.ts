import { createRequire } from 'node:module';
import type { RE2JS } from 're2js';
import { invalidRequest, CairnError } from '../../../base/errors.ts';
import { MAX_SEARCHES, Prefilter, type Alternatives } from '../filter/prefilter.ts';
import { StringSearch } from '../filter/string-search.ts';
import { stringAt } from '../filter/values.ts';
import { shortened } from '../pointer.ts';
import { spend } from '../work-budget.ts';
import { requiredStrings, searchByDfa, STEPS_PER_TEXT, type Search } from './metered-dfa.ts';
import { translatePattern } from './translate-pattern.ts';

/** The limit for all patterns of a schema. It takes some 15 ms to compile 1,000 instructions. */
const MAX_INSTRUCTIONS = 5000;

/** The work of compiling a pattern. A Unicode class such as `\p{L}` is one instruction, but has hundreds of ranges. */
const STEPS_PER_PATTERN = 1000;
const STEPS_PER_CHARACTER = 100;
const STEPS_PER_UNICODE_CLASS = 8000;
const STEPS_PER_INSTRUCTION = 100;
/** The work of the prefilter, and so the least work of a search. */
const PREFILTERED_BYTES_PER_STEP = 18;

export function unicodeClassCount(source: string): number {
  return source.match(/\\p/gi)?.length ?? 0;
}

/** Charges the work of `compile` even if that finds the pattern in a cache, so that a retry gets the same verdict. */
export function chargedPattern<T extends { readonly instructions: number }>(source: string, compile: () => T): T {
  spend(STEPS_PER_PATTERN + STEPS_PER_CHARACTER * source.length + STEPS_PER_UNICODE_CLASS * unicodeClassCount(source));
  const pattern = compile();
  spend(STEPS_PER_INSTRUCTION * pattern.instructions);
  return pattern;
}

/** Loads RE2 lazily. Otherwise every thread would compile 260 kB at startup, though most nodes use no patterns. */
function loadRe2(): typeof RE2JS {
  return (createRequire(import.meta.url)('re2js') as typeof import('re2js')).RE2JS;
}

/** The patterns of one schema, each compiled once. */
export class Patterns {
  readonly #known = new Map<string, Pattern>();
  #instructions = 0;

  /** Throws `invalid_request` for a pattern that JavaScript or RE2 does not know, or too many. */
  get(source: string): Pattern {
    const known = this.#known.get(source);
    if (known !== undefined) return known;
    const pattern = chargedPattern(source, () => new Pattern(source));
    this.#instructions += pattern.instructions;
    if (this.#instructions > MAX_INSTRUCTIONS) {
      const problem =
        "the schema's patterns are too complex: " +
        `together they compile to more than ${MAX_INSTRUCTIONS} instructions`;
      throw invalidRequest(`${problem}; simplify ${shortened(source)} or another pattern`);
    }
    this.#known.set(source, pattern);
    return pattern;
  }
}

/** A regular expression of a schema or filter. RE2 runs it in linear time, where `RegExp` can take exponential time. */
export class Pattern {
  readonly instructions: number;
  /** Strings that every match contains. */
  readonly required: readonly Alternatives[];
  readonly #prefilter: Prefilter;
  readonly #expression: RE2JS;

  /** Throws `invalid_request` for a pattern that JavaScript or RE2 does not know. */
  constructor(source: string, ignoresCase = false) {
    const fail = (reason: string): CairnError => invalidRequest(`pattern ${shortened(source)}: ${reason}`);
    try {
      void new RegExp(source, 'u');
    } catch {
      // Many patterns in use have escapes that only the older grammar allows.
      try {
        void new RegExp(source);
      } catch (error) {
        throw fail(`not a valid regular expression (${(error as Error).message})`);
      }
    }
    const re2 = loadRe2();
    try {
      this.#expression = re2.compile(translatePattern(source), ignoresCase ? re2.CASE_INSENSITIVE : 0);
    } catch (error) {
      const { message } = error as Error;
      throw fail(`not supported by RE2, which matches in linear time (${message})`);
    }
    this.instructions = this.#expression.programSize();
    this.required = requiredStrings(this.#expression)
      .filter(({ length }) => length <= MAX_SEARCHES)
      .map((strings) => strings.map((string) => new StringSearch(string, 'part')));
    this.#prefilter = new Prefilter(this.required);
  }

  /**
   * Searches the JSON string at a span, which includes the quotes. A DFA with many states is slower than RE2's other
   * engines, so these are the fallback. Their cost is estimated in advance, and multiplied by `fallbackWeight`. If the
   * result is null, `steps` is above `maxSteps`.
   */
  search(bytes: Uint8Array, start: number, end: number, maxSteps: number, fallbackWeight = 1): Search {
    const least = STEPS_PER_TEXT + Math.floor((end - start) / PREFILTERED_BYTES_PER_STEP);
    if (least > maxSteps) return { isMatch: null, steps: least };
    if (this.#prefilter.rulesOut(bytes, start, end)) return { isMatch: false, steps: least };
    const first = searchByDfa(
      this.#expression,
      bytes,
      start,
      end,
      Math.min(maxSteps, this.#fallbackSteps(end - start)),
    );
    if (first.isMatch !== null) return { isMatch: first.isMatch, steps: Math.max(least, first.steps) };
    const text = stringAt(bytes, start, end);
    const steps = fallbackWeight * this.#fallbackSteps(text.length);
    if (steps <= maxSteps) return { isMatch: this.#expression.matcher(text).find(), steps };
    if (first.steps > maxSteps) return first;
    const second = searchByDfa(this.#expression, bytes, start, end, maxSteps - first.steps);
    return { isMatch: second.isMatch, steps: first.steps + second.steps };
  }

  #fallbackSteps(characters: number): number {
    return 20 + characters * (8 + (this.instructions >> 3));
  }
}
