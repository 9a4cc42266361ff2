// How JSON values become the columns and cells of a table.
import { kindOf, type JsonKind } from '../json/order.js';
import { members } from '../json/text.js';
import { visible } from '../parts/text.js';
import { pathOf } from './paths.js';

export interface Cell {
  readonly kind: JsonKind;
  readonly text: string;
}

export const MAX_COLUMNS = 40;
const MAX_CELL_CHARACTERS = 240;
/** Without their quotes, these strings would look like another value or like none. */
const AMBIGUOUS = /^(?:$|null$|true$|false$|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?$|["[{\s])|\s$/;

/** A number keeps its digits, and a string loses its quotes where that misleads nobody. */
export function cellOf(json: string): Cell {
  const kind = kindOf(json);
  if (kind === 'string') {
    const text = shown(JSON.parse(json) as string);
    return { kind, text: AMBIGUOUS.test(text) ? `"${text}"` : text };
  }
  // JSON has line breaks and tabs only between its tokens.
  return { kind, text: shown(json.slice(0, 8 * MAX_CELL_CHARACTERS).replace(/[\n\r\t]\s*/g, ' ')) };
}

/** Any text of a user, as one line of limited length. */
export function shown(text: string): string {
  if (text.length <= MAX_CELL_CHARACTERS) return visible(text);
  return `${visible(text.slice(0, MAX_CELL_CHARACTERS).replace(/\p{Cs}$/u, ''))}…`;
}

/** The JSON of each member by its path. A value that is no object has only the path `""`. */
export function fieldsOf(value: string): Map<string, string> {
  if (!value.startsWith('{')) return new Map([['', value]]);
  return new Map([...members(value)].map(([name, member]) => [pathOf([name]), member]));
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

/** The title of a path's column: the name of its member, as the value has it. */
export function titleOf(path: string): string {
  if (path === '') return '(value)';
  const isMember = path.lastIndexOf('/') === 0;
  return shown(isMember ? path.slice(1).replaceAll('~1', '/').replaceAll('~0', '~') || '""' : path);
}

const WIDEST_TEXT = 36;
/** An exact sum has up to 40 digits and more, and is of no use without its last ones. */
const WIDEST_NUMBER = 64;

export interface ColumnShape {
  readonly characters: number;
  /** It has numbers, and otherwise only null. */
  readonly isNumeric: boolean;
}

/** `values`: the JSON of each cell, or undefined where a row has none. */
export function shapeOf(values: readonly (string | undefined)[]): ColumnShape {
  const kinds = new Set<JsonKind>();
  let characters = 0;
  for (const value of values) {
    if (value === undefined) continue;
    const kind = kindOf(value);
    if (kind !== 'null') kinds.add(kind);
    characters = Math.max(characters, Math.min(value.length, kind === 'number' ? WIDEST_NUMBER : WIDEST_TEXT));
  }
  return { characters, isNumeric: kinds.size === 1 && kinds.has('number') };
}
