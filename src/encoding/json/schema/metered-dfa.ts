// Nothing interrupts a match, so its work must be bounded. The worst case, the length of the text
// times the size of the pattern, is far above what ordinary patterns need: a lazily built DFA has
// few states for them, and takes one table look-up for each character. re2js has such a DFA, but
// can't limit its work. So this file walks that DFA, and counts each transition that must be built.
//
// re2js declares the DFA's methods but does not document them, so package.json pins its version.

import type { RE2JS } from 're2js';

type Dfa = ReturnType<RE2JS['re2']>['dfa'];

interface DfaState {
  /** A match has ended before the last character. */
  readonly isMatch: boolean;
  readonly nfaStates: readonly number[];
  /** The known transitions, by character class. */
  readonly next: readonly (DfaState | null)[] | null;
  readonly nextAnchored: readonly (DfaState | null)[] | null;
}

/** A boolean formula over the substrings that every match must contain. */
interface Prefilter {
  eval(
    text: { indexOfString(wanted: { readonly str: string }): number; indexOfAnyString(): number },
    at: number,
  ): boolean;
}

/** Constants of re2js. */
const BEGIN_TEXT = 4;
const END_OF_TEXT = -1;
const AT_BEGINNING = { context: (): number => BEGIN_TEXT };

/** A step takes some 50 ns, as in `CheckRun`. */
const STEPS_PER_TEXT = 3;
const CHARACTERS_PER_STEP = 6;
const STEPS_PER_TRANSITION = 30;
const STEPS_PER_NFA_STATE = 2;
const ALLOCATED_BYTES_PER_STEP = 64;
/** This many searches for a plain string are not counted as steps. */
const MAX_STRING_SEARCHES = 2;

/** The limit for the DFAs of all patterns of a thread. Beyond it, all states are dropped. */
const MAX_CACHED_BYTES = 16 << 20;
const BYTES_PER_INSTRUCTION = 200;
const cached = new Set<Dfa>();
let cachedBytes = 0;

export interface Search {
  /** Null if the search needs more steps than it was given. */
  readonly isMatch: boolean | null;
  readonly steps: number;
}

export function searchByDfa(expression: RE2JS, text: string, maxSteps: number): Search {
  let steps = STEPS_PER_TEXT + Math.floor(text.length / CHARACTERS_PER_STEP);
  if (steps > maxSteps) return { isMatch: null, steps };
  if (lacksRequiredString(expression, text)) return { isMatch: false, steps };
  const dfa = dfaOf(expression);
  const { latin1Class, numClasses } = dfa;
  const isAnchored = ((expression.re2().cond as number) & BEGIN_TEXT) !== 0;
  let state = dfa.start(AT_BEGINNING, 0) as DfaState;
  for (let at = 0; at <= text.length && !state.isMatch && state.nfaStates.length > 0;) {
    const character = at < text.length ? text.codePointAt(at)! : END_OF_TEXT;
    let characterClass = numClasses;
    if (character > 0xff) characterClass = dfa.runeClass(character);
    else if (character !== END_OF_TEXT) characterClass = latin1Class[character]!;
    let next = (isAnchored ? state.nextAnchored : state.next)?.[characterClass] ?? null;
    if (next === null) {
      if (cachedBytes > MAX_CACHED_BYTES) state = dfaOf(expression).resetCache(state) as DfaState;
      const { memBudget } = dfa;
      next = dfa.step(state, characterClass, character, Number(isAnchored)) as DfaState;
      const bytes = memBudget - dfa.memBudget;
      const nfaStates = state.nfaStates.length + next.nfaStates.length;
      cachedBytes += bytes;
      steps += STEPS_PER_TRANSITION + STEPS_PER_NFA_STATE * nfaStates + Math.floor(bytes / ALLOCATED_BYTES_PER_STEP);
      // After `\b` or `$`, a transition may visit any number of instructions that neither state lists.
      steps += expression.programSize() >> 1;
      if (steps > maxSteps) return { isMatch: null, steps };
    }
    state = next;
    at += character > 0xffff ? 2 : 1;
  }
  return { isMatch: state.isMatch, steps };
}

/** `indexOf` is many times as fast as the DFA, and most texts of a scan do not match. */
function lacksRequiredString(expression: RE2JS, text: string): boolean {
  const prefilter = expression.re2().prefilter as Prefilter | null;
  let searches = 0;
  // A string that is not searched for counts as found.
  const indexOfString = ({ str }: { readonly str: string }): number =>
    ++searches > MAX_STRING_SEARCHES ? 0 : text.indexOf(str);
  return prefilter?.eval({ indexOfString, indexOfAnyString: () => 0 }, 0) === false;
}

/** Returns the DFA of a pattern, with room for more states. */
function dfaOf(expression: RE2JS): Dfa {
  if (cachedBytes > MAX_CACHED_BYTES) {
    for (const each of cached) each.clearCache();
    cached.clear();
    cachedBytes = 0;
  }
  const { dfa } = expression.re2();
  if (!cached.has(dfa)) {
    cached.add(dfa);
    cachedBytes += BYTES_PER_INSTRUCTION * expression.programSize();
    // The DFA never reaches its own limits, at which its methods would return null.
    dfa.memBudget = dfa.stateBudget = 2 * MAX_CACHED_BYTES;
    dfa.stateLimit = Infinity;
  }
  return dfa;
}
