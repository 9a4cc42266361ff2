import { warn, type Terminal } from '../terminal/output.js';

/** How other stores write lists, directions and positions, and what to write in Cairn. */
const HABITS: readonly (readonly [RegExp, string])[] = [
  [/,/, 'Give several paths one by one, without commas'],
  [/[: ](?:-?1|asc|desc)$/i, 'Leave out the direction: --sort=-path is descending, and an index serves both'],
  [/\[(?:\d+|\*)\]/, 'A path has no positions: items.sku goes into each element of items'],
];

/**
 * A member may have any name, so a node takes `status,total` as one name and finds nothing there.
 * A JSON pointer says that such a name is meant.
 */
export function warnOfOddPaths(terminal: Terminal, paths: readonly string[]): void {
  for (const path of paths) {
    const remedy = HABITS.find(([pattern]) => pattern.test(path))?.[1];
    if (remedy !== undefined && !/^-?\//.test(path))
      warn(terminal, `${JSON.stringify(path)} is read as one path with exactly these names. ${remedy}`);
  }
}
