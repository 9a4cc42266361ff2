// How JSON values become the columns and cells of a table.
import { quotedIfAmbiguous } from '../../encoding/text/table-columns.ts';
import { jsonKindOf, type JsonKind } from '../json/order.ts';
import { members } from '../json/text.ts';
import { visible } from '../parts/text.ts';
import { pathOf } from './paths.ts';

export interface Cell {
  readonly kind: JsonKind;
  readonly text: string;
}

const MAX_CELL_CHARACTERS = 240;

/** A number keeps its digits, and a string loses its quotes where that misleads nobody. */
export function cellOf(json: string): Cell {
  const kind = jsonKindOf(json);
  if (kind === 'string') return { kind, text: quotedIfAmbiguous(shown(JSON.parse(json) as string)) };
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
    const kind = jsonKindOf(value);
    if (kind !== 'null') kinds.add(kind);
    characters = Math.max(characters, Math.min(value.length, kind === 'number' ? WIDEST_NUMBER : WIDEST_TEXT));
  }
  return { characters, isNumeric: kinds.size === 1 && kinds.has('number') };
}
