// The rules that the console and `-o table` share for a table with a column for each member of JSON values.

export const MAX_COLUMNS = 40;
/** Without their quotes, these strings would look like another value or like none. */
const AMBIGUOUS = /^(?:$|null$|true$|false$|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?$|["[{\s])|\s$/;

/** Formats the text of a JSON string for a cell. */
export function quotedIfAmbiguous(text: string): string {
  return AMBIGUOUS.test(text) ? `"${text}"` : text;
}

/**
 * Returns the paths that get a column, in order of first appearance. If there are too many, the most frequent paths are
 * chosen. `kept` is always included.
 */
export function columnsOf(
  rows: readonly ReadonlyMap<string, string>[],
  kept: readonly string[],
): { paths: string[]; leftOut: number } {
  const counts = new Map<string, number>();
  for (const row of rows) for (const path of row.keys()) counts.set(path, (counts.get(path) ?? 0) + 1);
  const rank = (path: string): number => (kept.includes(path) ? rows.length + 1 : counts.get(path)!);
  const chosen = new Set([...counts.keys()].sort((a, b) => rank(b) - rank(a)).slice(0, MAX_COLUMNS));
  return { paths: [...counts.keys()].filter((path) => chosen.has(path)), leftOut: counts.size - chosen.size };
}
