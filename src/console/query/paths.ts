// Paths into values, as queries name them, and lists of paths as one line of text.
import { spellingRemedyOf } from '../../encoding/text/path-spelling.ts';
import { elements, members } from '../json/text.ts';

/** A path with dots if the names allow it, and otherwise a JSON pointer. No names: the whole value. */
export function pathOf(names: readonly string[]): string {
  // At the start, `-` means descending and `$` an operator. At the end, `[]` marks an array.
  const isPlain = names.every((name) => /^[^./$-][^.]*$/.test(name) && !name.endsWith('[]'));
  const dotted = names.join('.');
  return isPlain && spellingRemedyOf(dotted) === null ? dotted : pointerOf(names);
}

export function pointerOf(names: readonly string[]): string {
  return names.map((name) => `/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`).join('');
}

const LIST_ITEM = /\s*("(?:[^"\\]|\\.)*"(?=\s*(?:,|$))|[^,]*)\s*(?:,|$)/gsy;

/** Reads paths with commas between them. A path may be a JSON string, and so have any character. */
export function parsePathList(text: string): string[] {
  return [...text.matchAll(LIST_ITEM)]
    .map(([, item]) => item!.trim())
    .filter((item) => item !== '')
    .map(unquoted);
}

function unquoted(item: string): string {
  try {
    return item.startsWith('"') ? (JSON.parse(item) as string) : item;
  } catch {
    return item;
  }
}

export function pathListText(paths: readonly string[]): string {
  const needsQuotes = /^$|^["\s]|\s$|[,\p{Cc}\p{Cs}]/u;
  return paths.map((path) => (needsQuotes.test(path) ? JSON.stringify(path) : path)).join(', ');
}

export type Direction = 'ascending' | 'descending';

/** How the first path of `sort` orders the column of `path`. */
export function directionOf(sort: readonly string[], path: string): Direction | undefined {
  return sort[0] === path ? 'ascending' : sort[0] === `-${path}` ? 'descending' : undefined;
}

/** Clicks on a column sort ascending, then descending, and then not at all. */
export function nextSort(sort: readonly string[], path: string): string[] {
  const direction = directionOf(sort, path);
  return direction === undefined ? [path] : direction === 'ascending' ? [`-${path}`] : [];
}

const MAX_SUGGESTIONS = 100;
const MAX_SUGGESTED_DEPTH = 3;

/** The paths that lead to scalars in these JSON texts, to be offered in a field. */
export function pathsIn(values: readonly string[]): string[] {
  const found = new Set<string>();
  const visit = (value: string, names: readonly string[]): void => {
    if (found.size === MAX_SUGGESTIONS) return;
    // A path goes into the objects of an array. The first one stands for all.
    const inner = value.startsWith('[') ? (elements(value)[0] ?? 'null') : value;
    if (!inner.startsWith('{')) found.add(pathOf(names));
    else if (names.length < MAX_SUGGESTED_DEPTH) {
      for (const [name, member] of members(inner)) visit(member, [...names, name]);
    }
  };
  for (const value of values) visit(value, []);
  return [...found].filter((path) => path !== '');
}
