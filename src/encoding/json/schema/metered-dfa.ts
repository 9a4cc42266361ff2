// Nothing interrupts a match, so its work must be bounded. The worst case, the length of the text
// times the size of the pattern, is far above what ordinary patterns need: a lazily built DFA has
// few states for them, and takes one table look-up for each character. re2js has such a DFA, but
// can't limit its work. So this file walks that DFA, and counts each transition that must be built.
//
// re2js declares the DFA's methods but does not document them, so package.json pins its version.

import type { RE2JS } from 're2js';
import { codePointAt, widthAt } from '../filter/strings.ts';

type Dfa = ReturnType<RE2JS['re2']>['dfa'];

interface DfaState {
  /** A match has ended before the last character. */
  readonly isMatch: boolean;
  readonly nfaStates: readonly number[];
  /** The known transitions, by character class. */
  readonly next: readonly (DfaState | null)[] | null;
  readonly nextAnchored: readonly (DfaState | null)[] | null;
}

/** A boolean formula over the substrings that every match must contain. A leaf has `str`. */
interface Formula {
  readonly type: number;
  readonly subs: readonly Formula[];
  readonly str: string;
  /** Whether the formula is an OR of leaves. */
  readonly allExact: boolean;
}

/** Constants of re2js. */
const BEGIN_TEXT = 4;
const LEAF = 1;
const AND = 2;
const END_OF_TEXT = -1;
const AT_BEGINNING = { context: (): number => BEGIN_TEXT };

const BACKSLASH = 0x5c;
const MAX_ASCII = 0x7f;

/** A step takes some 50 ns, as in `CheckRun`. */
export const STEPS_PER_TEXT = 3;
const CHARACTERS_PER_STEP = 6;
const STEPS_PER_TRANSITION = 30;
const STEPS_PER_NFA_STATE = 2;
const ALLOCATED_BYTES_PER_STEP = 64;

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

/** The span is that of a JSON string, with its quotes. The steps may exceed `maxSteps` by one pass over the string. */
export function searchByDfa(
  expression: RE2JS,
  bytes: Uint8Array,
  start: number,
  end: number,
  maxSteps: number,
): Search {
  const dfa = dfaOf(expression);
  const { latin1Class, numClasses } = dfa;
  const isAnchored = ((expression.re2().cond as number) & BEGIN_TEXT) !== 0;
  const textEnd = end - 1;
  let state = dfa.start(AT_BEGINNING, 0) as DfaState;
  let steps = STEPS_PER_TEXT;
  let characters = 0;
  for (let at = start + 1; at <= textEnd && !state.isMatch && state.nfaStates.length > 0; characters++) {
    const transitions = isAnchored ? state.nextAnchored : state.next;
    // Most characters leave the state as it is. In this loop, no look-up has to wait for the one before.
    for (; transitions !== null && at < textEnd; at++, characters++) {
      const byte = bytes[at]!;
      if (byte > MAX_ASCII || byte === BACKSLASH || transitions[latin1Class[byte]!] !== state) break;
    }
    const character = at < textEnd ? codePointAt(bytes, at) : END_OF_TEXT;
    at += character === END_OF_TEXT ? 1 : widthAt(bytes, at, character);
    let characterClass = numClasses;
    if (character > 0xff) characterClass = dfa.runeClass(character);
    else if (character !== END_OF_TEXT) characterClass = latin1Class[character]!;
    let next = transitions?.[characterClass] ?? null;
    if (next === null) {
      if (cachedBytes > MAX_CACHED_BYTES) state = dfaOf(expression).resetCache(state) as DfaState;
      const { memBudget } = dfa;
      next = dfa.step(state, characterClass, character, Number(isAnchored)) as DfaState;
      const addedBytes = memBudget - dfa.memBudget;
      const nfaStates = state.nfaStates.length + next.nfaStates.length;
      cachedBytes += addedBytes;
      steps +=
        STEPS_PER_TRANSITION + STEPS_PER_NFA_STATE * nfaStates + Math.floor(addedBytes / ALLOCATED_BYTES_PER_STEP);
      // After `\b` or `$`, a transition may visit any number of instructions that neither state lists.
      steps += expression.programSize() >> 1;
      if (steps > maxSteps) return { isMatch: null, steps };
    }
    state = next;
  }
  steps += Math.floor(characters / CHARACTERS_PER_STEP);
  return { isMatch: steps > maxSteps ? null : state.isMatch, steps };
}

/** Every match contains one string of each list. */
export function requiredStrings(expression: RE2JS): string[][] {
  const listsOf = ({ type, subs, str, allExact }: Formula): string[][] => {
    if (type === LEAF) return [[str]];
    if (type === AND) return subs.flatMap(listsOf);
    return allExact ? [subs.map((leaf) => leaf.str)] : [];
  };
  const formula = expression.re2().prefilter as Formula | null;
  return formula === null ? [] : listsOf(formula);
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
