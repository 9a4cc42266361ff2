// People type filters as they do in MongoDB's shell: `{age: {$gt: 3}, city: 'Oslo',}`. A JSON5 parser would read
// that, but it would round numbers to doubles. So this file rewrites the text instead: it quotes names, replaces single
// quotes, and removes trailing commas. All other text stays as it is, including mistakes, for a JSON parser to check.

export interface Rewritten {
  /** Valid JSON is returned unchanged. */
  readonly json: string;
  /** Translates an offset in `json` to the offset in the typed text, to show where an error is. */
  readonly sourceOffset: (offset: number) => number;
}

const WORD_CHARACTER = String.raw`[\p{L}\p{M}\p{N}_$@./~-]`;
/** Unterminated strings and words without a colon match too, so that no text is scanned twice. */
const TOKEN = new RegExp(
  [
    String.raw`"[^"\\]*(?:\\[^][^"\\]*)*"?`,
    String.raw`'(?<content>[^'\\]*(?:\\[^][^'\\]*)*)(?<closing>')?`,
    String.raw`${WORD_CHARACTER}+(?:\[\d+\]${WORD_CHARACTER}*)*(?=(?<colon>\s*:)?)`,
    // A trailing comma must follow a value. Otherwise `{,}` would become the filter that matches everything.
    String.raw`(?<comma>,)(?=\s*[}\]])(?<![{\[,:]\s*,)`,
  ].join('|'),
  'gu',
);

export function fromRelaxedJson(text: string): Rewritten {
  /** From the offset `from` of the JSON on, the JSON is ahead of the typed text by `added` characters. */
  const shifts: { from: number; added: number }[] = [];
  let json = '';
  let copied = 0;
  for (const match of text.matchAll(TOKEN)) {
    const replacement = replacementOf(match);
    if (replacement === null) continue;
    json += text.slice(copied, match.index) + replacement;
    copied = match.index + match[0].length;
    shifts.push({ from: json.length, added: json.length - copied });
  }
  return {
    json: json + text.slice(copied),
    sourceOffset: (offset) =>
      Math.min(text.length, offset - (shifts.findLast(({ from }) => from <= offset)?.added ?? 0)),
  };
}

function replacementOf(match: RegExpExecArray): string | null {
  const { content = '', closing, colon, comma } = match.groups!;
  if (colon !== undefined) return `"${match[0]}"`;
  if (comma !== undefined) return '';
  if (closing === undefined) return null;
  return `"${content.replaceAll(/\\[^]|"/g, (found) => (found === '"' ? '\\"' : found === "\\'" ? "'" : found))}"`;
}
