// An index serves a `$regex` whose matches all begin with the same text. This file finds that text. Each node derives
// its access path from the result, so a change requires a new cluster version.

import { MAX_ORDERED_LENGTH } from './order-key.ts';

/** A character that means itself, escaped punctuation, or a code as `RegExp.escape` writes it, except for surrogates. */
const CHARACTER = String.raw`[^\\^$.*+?()[\]{}|\p{Cs}]|\\[ -/:-@[-\x60{-~]|\\x\p{AHex}{2}|\\u(?![dD][89a-fA-F])\p{AHex}{4}`;
/** A character before `?`, `*` or a count may be absent. */
const PREFIX = new RegExp(String.raw`^\^((?:(?:${CHARACTER})(?![?*{])){1,${MAX_ORDERED_LENGTH}})(.*)`, 'su');
const ESCAPE = /\\(?:x(..)|u(....)|(.))/g;
/** An escape, a class, or any other character. */
const TOKEN = /\\.|\[(?:\\.|[^\]\\])*\]|./gs;

export interface PatternPrefix {
  readonly text: string;
  /** True if every string with this prefix matches. */
  readonly isSufficient: boolean;
}

/** Returns null unless the pattern, which must be valid, begins with `^` and literal text. */
export function prefixOfPattern(pattern: string): PatternPrefix | null {
  const [, literal, rest = ''] = PREFIX.exec(pattern) ?? [];
  if (literal === undefined || hasOuterAlternative(rest)) return null;
  const text = literal.replace(
    ESCAPE,
    (_, two?: string, four?: string, character?: string) =>
      character ?? String.fromCharCode(parseInt(two ?? four!, 16)),
  );
  return { text, isSufficient: rest === '' || rest === '.*' };
}

/** In `^a|b`, the second alternative has no prefix. */
function hasOuterAlternative(pattern: string): boolean {
  let depth = 0;
  for (const token of pattern.match(TOKEN) ?? []) {
    if (token === '(') depth++;
    else if (token === ')') depth--;
    else if (token === '|' && depth === 0) return true;
  }
  return false;
}
