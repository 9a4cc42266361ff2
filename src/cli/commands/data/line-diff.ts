import { diffArrays } from 'diff';
import { UsageError } from '../../exit-code.js';

/** Unchanged lines that are shown around a change. */
const CONTEXT_LINES = 2;
/** Two values of a million lines that have little in common could take hours. */
const TIMEOUT_MS = 5_000;

interface Line {
  /** `+`, `-` or a space. */
  readonly mark: string;
  readonly text: string;
  isShown: boolean;
}

/**
 * The changed lines between two indented texts, with some lines around them and with the lines that
 * they are inside of. Each begins with `+ `, `- ` or two spaces. Empty if the texts are equal.
 */
export function foldedDiff(before: readonly string[], after: readonly string[]): string[] {
  const changes = diffArrays([...before], [...after], { timeout: TIMEOUT_MS });
  if (changes === undefined) {
    throw new UsageError('the two values are too different to compare; get them with `cairn get --at`');
  }
  const lines = changes.flatMap(({ value, added, removed }): Line[] => {
    const mark = added ? '+' : removed ? '-' : ' ';
    return value.map((text) => ({ mark, text, isShown: mark !== ' ' }));
  });
  if (lines.every(({ isShown }) => !isShown)) return [];
  showContext(lines);
  return lines.flatMap(({ mark, text, isShown }, i) => {
    if (isShown) return `${mark} ${text}`;
    return lines[i - 1]?.isShown === false ? [] : `  ${indentOf(text)}\u2026`;
  });
}

function showContext(lines: readonly Line[]): void {
  const changed = [...lines.flatMap(({ isShown }, i) => (isShown ? i : [])), Infinity];
  /** The last line at each indentation. Those with less indentation than a line enclose that line. */
  const around: { readonly indent: number; readonly line: Line }[] = [];
  let next = 0;
  for (const [i, line] of lines.entries()) {
    while (changed[next]! < i - CONTEXT_LINES) next++;
    const indent = indentOf(line.text).length;
    while (around.length > 0 && around.at(-1)!.indent >= indent) around.pop();
    if (changed[next]! <= i + CONTEXT_LINES) {
      line.isShown = true;
      for (let outer = around.length - 1; outer >= 0 && !around[outer]!.line.isShown; outer--) {
        around[outer]!.line.isShown = true;
      }
    }
    around.push({ indent, line });
  }
}

function indentOf(text: string): string {
  return /^ */.exec(text)![0];
}
