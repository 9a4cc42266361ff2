import { equalRanges } from '../../../base/bytes.ts';
import { errorOrThrow } from '../../../base/errors.ts';
import type { Search } from '../schema/metered-dfa.ts';
import { chargedPattern, Pattern } from '../schema/pattern.ts';
import type { Alternatives } from './prefilter.ts';
import { invalidQuery, queryTooLarge } from './refusal.ts';
import { StringSearch } from './string-search.ts';
import { hasEscapes, unescapeInto } from './strings.ts';
import { spend } from '../work-budget.ts';

/** The limit for all patterns of a filter. It takes some 15 ms to compile 1,000 instructions. */
export const MAX_REGEX_INSTRUCTIONS = 2000;
/** A request is parsed once and compiled on each thread, and clients repeat their patterns. */
const MAX_CACHED_PATTERNS = 32;
/** Each takes some 0.3 ms to compile, and more if one class in brackets has thousands. */
export const MAX_UNICODE_CLASSES = 100;
/** A match without a DFA can take several times its estimate, and filters run on the main thread. */
const FALLBACK_WEIGHT = 5;
/** In longer strings `Buffer.indexOf` is worth its call. */
const MAX_SHORT_STRING_BYTES = 128;

/** Characters that mean themselves, perhaps between `^` and `$`. */
const LITERAL = /^(\^?)((?:[^\\^$.*+?()[\]{}|]|\\[\\^$.*+?()[\]{}|/-])*)(\$?)$/;
const IGNORE_CASE = '(?i)';
/** An escape, a class, a counted repetition with its bounds, or any other character. */
const TOKEN = /\\[pPu]\{[^}]*\}|\\[^]|\[(?:\\[^]|[^\]\\])*\]?|\{(\d+)(?:,(\d*))?\}|[^]/gu;

/** A `$regex`. Its spans are those of JSON strings, with their quotes. */
export interface Regex {
  readonly instructions: number;
  /** Strings that every match contains. */
  readonly required: readonly Alternatives[];
  search(bytes: Uint8Array, start: number, end: number, maxSteps: number): Search;
}

const cache = new Map<string, Regex>();

/** Throws `invalid_query` for a pattern that RE2 can't run, and `too_large`. */
export function compileRegex(source: string, where: string): Regex {
  spend(16 + source.length);
  const literal = source.isWellFormed() ? LITERAL.exec(source) : null;
  if (literal !== null) return new Literal(literal[2]!.replace(/\\(.)/g, '$1'), literal[1] !== '', literal[3] !== '');
  const regex = chargedPattern(source, () => cache.get(source) ?? compilePattern(source, where));
  cache.delete(source);
  cache.set(source, regex);
  if (cache.size > MAX_CACHED_PATTERNS) cache.delete(cache.keys().next().value!);
  return regex;
}

function compilePattern(source: string, where: string): Regex {
  // Estimate the size first, because compiling a pattern such as 1,000 times `a{1000}` would block the thread.
  if (expandedLength(source) > MAX_REGEX_INSTRUCTIONS) {
    const expected = `the pattern exceeds ${MAX_REGEX_INSTRUCTIONS} characters when its repetitions are expanded`;
    throw queryTooLarge(where, `${expected}. Use + or * in place of a large count`);
  }
  try {
    const ignoresCase = source.startsWith(IGNORE_CASE);
    const pattern = new Pattern(ignoresCase ? source.slice(IGNORE_CASE.length) : source, ignoresCase);
    return {
      instructions: pattern.instructions,
      required: pattern.required,
      search: (bytes, start, end, maxSteps) => pattern.search(bytes, start, end, maxSteps, FALLBACK_WEIGHT),
    };
  } catch (error) {
    throw invalidQuery(where, errorOrThrow(error).message);
  }
}

/** How many characters and classes a pattern has when each counted repetition is written out. */
function expandedLength(source: string): number {
  const groupStarts: number[] = [];
  let length = 0;
  let last = 0;
  for (const [token, least, most] of source.matchAll(TOKEN)) {
    if (token === '(') groupStarts.push(length);
    else if (token === ')') last = length - (groupStarts.pop() ?? 0);
    else if (least !== undefined) length += last * Math.max(0, Number(least) - 1, Number(most ?? 0) - 1);
    else length += last = 1;
    if (!(length <= MAX_REGEX_INSTRUCTIONS) || groupStarts.length > MAX_REGEX_INSTRUCTIONS) return Infinity;
  }
  return length;
}

/** A pattern without operators is a comparison of bytes. It needs no RE2 and takes no steps. */
class Literal implements Regex {
  readonly instructions = 0;
  readonly required: readonly Alternatives[];
  readonly #search: StringSearch;
  readonly #text: Buffer;
  readonly #isAtStart: boolean;
  readonly #isAtEnd: boolean;
  readonly #short = new Uint8Array(MAX_SHORT_STRING_BYTES + 3);

  constructor(text: string, isAtStart: boolean, isAtEnd: boolean) {
    this.#search = new StringSearch(text, isAtStart && isAtEnd ? 'whole' : 'part');
    this.required = [[this.#search]];
    this.#text = Buffer.from(text);
    this.#isAtStart = isAtStart;
    this.#isAtEnd = isAtEnd;
  }

  search(bytes: Uint8Array, start: number, end: number): Search {
    return { isMatch: this.#matches(bytes, start, end), steps: 0 };
  }

  #matches(bytes: Uint8Array, start: number, end: number): boolean {
    const length = end - start - 2;
    // With `^`, decoding one byte more than the literal is enough to tell whether the string ends there.
    const needed = this.#isAtStart ? Math.min(length, this.#text.length + 1) : length;
    spend(needed / 8);
    if (!this.#isAtStart && !this.#search.mayBeIn(bytes, start, end)) return false;
    if (!hasEscapes(bytes, start + 1, start + 1 + needed)) return this.#isIn(bytes, start + 1, end - 1);
    const characters = needed <= MAX_SHORT_STRING_BYTES ? this.#short : new Uint8Array(needed + 3);
    return this.#isIn(characters, 0, unescapeInto(bytes, start + 1, end - 1, characters, needed));
  }

  #isIn(bytes: Uint8Array, start: number, end: number): boolean {
    const text = this.#text;
    const last = end - text.length;
    if (last < start) return false;
    if (this.#isAtStart) return (!this.#isAtEnd || last === start) && equalRanges(text, 0, bytes, start, text.length);
    if (this.#isAtEnd) return equalRanges(text, 0, bytes, last, text.length);
    if (end - start > MAX_SHORT_STRING_BYTES)
      return Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start).includes(text);
    spend(((last - start) * text.length) / 32);
    for (let at = start; at <= last; at++) if (equalRanges(text, 0, bytes, at, text.length)) return true;
    return false;
  }
}
