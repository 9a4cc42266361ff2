/**
 * The cells of `cairn export --format csv`. Each one tells its own type, so that the table can be
 * read back:
 *
 *     42  -1.5  true  null  [1,2]  {"a":1}   JSON, as it is
 *     Ann                                    a string
 *     '=1+1  '01067  'true  '                a string behind an apostrophe
 *     "a\rb"                                 a string in JSON, if it has characters that a table would not keep
 *
 * A spreadsheet runs a cell that begins with = + - or @ as a formula, and keys and values come from
 * strangers. No cell begins so, but for a negative number, which is no formula.
 */
import { isJson } from './column-type.ts';

/** The columns that are not members of a value. */
export const EXPORT_COLUMNS = [
  'key',
  'keyBase64',
  'value',
  'valueBase64',
  'contentType',
  'expiresAt',
  'revision',
] as const;
export type ExportColumn = (typeof EXPORT_COLUMNS)[number];
/** This prefix keeps a member from being mistaken for another column, or for a formula. */
export const MEMBER_PREFIX = 'value.';
/** Without this mark Excel assumes a legacy code page. */
export const BYTE_ORDER_MARK = '\ufeff';

/**
 * A formula, also in full-width characters; or what a spreadsheet or `jsonOfCell` would not take as
 * this string.
 */
const NEEDS_APOSTROPHE = /^(?:[\s=+\-@＝＋－＠'"[{]|(?:true|false|null)\s*$|[\d.,]+(?:e[+-]?\d+)?\s*$|$)/i;
/**
 * A spreadsheet that expects another delimiter ignores the quotes, and begins a cell behind these
 * characters.
 */
const BEFORE_FORMULA = /[;\t\n](?="*[=+\-@])/g;
const NOT_KEPT = /[^\P{Cc}\t\n]|\p{Surrogate}/u;

export function cellOfText(text: string): string {
  if (NOT_KEPT.test(text) || text.search(BEFORE_FORMULA) !== -1) {
    // A spreadsheet may drop the quotes.
    return safeJson(JSON.stringify(text).replace(/(?<=^")[=+\-@]/, escaped));
  }
  return NEEDS_APOSTROPHE.test(text) ? `'${text}` : text;
}

/** Whether a cell begins with an apostrophe as `cellOfText` adds it. */
export function hasApostrophe(cell: string): boolean {
  return cell.startsWith("'") && NEEDS_APOSTROPHE.test(cell.slice(1));
}

/** `json`: one valid value. */
export function cellOfJson(json: string): string {
  const text = json.trim();
  return text.startsWith('"') ? cellOfText(JSON.parse(text) as string) : safeJson(text);
}

/** In JSON text, tabs and line ends are only layout, and a semicolon is part of a string. */
function safeJson(json: string): string {
  return json.replaceAll(/[\t\r\n]/g, ' ').replaceAll(BEFORE_FORMULA, escaped);
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

/** `cell` is not empty. */
export function jsonOfCell(cell: string): string {
  if (cell.startsWith("'")) return JSON.stringify(cell.slice(1));
  // Spreadsheets save booleans in upper case.
  if (cell === 'TRUE' || cell === 'FALSE') return cell.toLowerCase();
  return /^(?:["[{]|-?\d[\d.eE+-]*$|true$|false$|null$)/.test(cell) && isJson(cell) ? cell : JSON.stringify(cell);
}

/** Decodes a cell that can only be text, such as a key. */
export function textOfCell(cell: string): string {
  if (cell.startsWith("'")) return cell.slice(1);
  const json = cell.startsWith('"') ? jsonOfCell(cell) : null;
  return json === null ? cell : (JSON.parse(json) as string);
}

/** A row as RFC 4180 has it, without its line end. */
export function csvLine(cells: readonly string[]): string {
  return cells.map((cell) => (/[",;\t\n|]|\s$/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell)).join(',');
}
