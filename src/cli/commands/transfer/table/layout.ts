/**
 * Finds the delimiter and the header of a table.
 *
 * Counting commas goes wrong with titles, decimal commas and commas in names. But the caller knows
 * which columns it needs, so nothing is guessed: the header is the first row that has these names,
 * under the delimiter that shows them. If the caller needs no column, header-by-shape.ts decides.
 */
import { pointerTo } from '../../../../encoding/json/pointer.ts';
import { UsageError } from '../../../exit-code.ts';
import { likelyHeaderLine, regularRows } from './header-by-shape.ts';
import { readRows, type Dialect, type Row } from './rows.ts';

export interface LayoutOptions {
  readonly delimiter?: string | undefined;
  readonly hasQuotes: boolean;
  /** The names for a table without a header. */
  readonly columns?: readonly string[] | undefined;
  /** Whether the table has the columns that are needed. */
  readonly fits: (names: readonly string[]) => boolean;
  /** No column is needed, so every row fits. */
  readonly isByShape: boolean;
  /** Makes the message for a table that lacks them. `found` describes its columns, which are `names`. */
  readonly refusal: (found: string, names: readonly string[]) => string;
}

export interface Layout extends Dialect {
  /** The names of the columns as they are written. */
  readonly header: readonly string[];
  /** One for each column: not empty, and all different. */
  readonly names: readonly string[];
  /** The rows after this line are data. */
  readonly headerLine: number;
  /** The rows above the header, but for Excel's `sep=`. */
  readonly titles: readonly Row[];
}

/** The header must be within this much of the text, and within as many rows. */
export const LAYOUT_BYTES = 256 << 10;
const MAX_HEADER_ROW = 50;
const PIECE_BYTES = 1024;
const DELIMITERS = [',', ';', '\t', '|'];
const SEP_LINE = /^"?sep=([^\r\n])"?[,;\t]*(?:[\r\n]|$)/i;
const MAX_LISTED_NAMES = 20;

/** The first rows of a table, as one dialect reads them. */
interface Reading {
  readonly dialect: Omit<Dialect, 'width'>;
  readonly rows: readonly Row[];
}

/** `head`: the first LAYOUT_BYTES of the text. Null if no row can be read. */
export async function findLayout(head: Buffer, options: LayoutOptions): Promise<Layout | null> {
  const { hasQuotes, columns } = options;
  const sep = SEP_LINE.exec(head.toString('utf8', 0, 1000))?.[1];
  const named = options.delimiter ?? sep;
  const sepLine = sep === undefined ? 0 : 1;
  const readings: Reading[] = [];
  for (const delimiter of named === undefined ? DELIMITERS : [named]) {
    for (const isPadded of columns === undefined && head.includes(`${delimiter} `) ? [false, true] : [false]) {
      const dialect = { delimiter, hasQuotes, isPadded };
      const rows = await firstRows(head, { ...dialect, width: 1 }, sepLine);
      if (rows.length > 0) readings.push({ dialect, rows });
    }
  }
  if (readings.length === 0) return null;
  if (columns === undefined) return withHeader(options.isByShape ? mostRegular(readings) : readings, options);
  const names = uniqueNames(columns);
  if (!options.fits(names)) throw new UsageError(options.refusal(`${nameList(columns)} in --columns`, names));
  const { dialect } = readingOfWidth(readings, names.length);
  return { ...dialect, width: names.length, header: columns, names, headerLine: sepLine, titles: [] };
}

/** The readings with the delimiter that splits the rows most evenly. A tie keeps several delimiters. */
function mostRegular(readings: readonly Reading[]): readonly Reading[] {
  const most = Math.max(...readings.map(({ rows }) => regularRows(rows)));
  const best = readings.filter(({ rows }) => regularRows(rows) === most);
  return readings.filter(({ dialect }) => best.some((each) => each.dialect.delimiter === dialect.delimiter));
}

function withHeader(readings: readonly Reading[], { fits, refusal, isByShape }: LayoutOptions): Layout {
  const candidates = readings.flatMap(({ dialect, rows }) =>
    rows.flatMap(({ line, cells }, index): Layout[] => {
      if (isByShape && line !== likelyHeaderLine(rows)) return [];
      // Spaces after every delimiter of the header are padding. The padded dialect finds this row too.
      if (!dialect.isPadded && cells.length > 1 && cells.slice(1).every((cell) => cell.startsWith(' '))) return [];
      const header = cells.map((cell) => cell.trim());
      const titles = rows.slice(0, index);
      return [{ ...dialect, width: cells.length, header, names: uniqueNames(header), headerLine: line, titles }];
    }),
  );
  const fitting = candidates.filter(({ names }) => fits(names));
  // A title may be just the name of a column.
  const wide = fitting.filter((layout) => filled(layout) > 1);
  const [first, ...others] = (wide.length > 0 ? wide : fitting).sort((a, b) => a.headerLine - b.headerLine);
  if (first === undefined) throw new UsageError(refusalOfLikeliest(candidates, refusal));
  const rival = others.find((each) => each.headerLine === first.headerLine && each.delimiter !== first.delimiter);
  if (rival === undefined || wide.length === 0) return first;
  throw twoDelimiters(first.headerLine, first, rival);
}

/**
 * A table without a header gets the reading in which most rows have as many cells as there are
 * names.
 */
function readingOfWidth(readings: readonly Reading[], width: number): Reading {
  const fitting = ({ rows }: Reading): number => rows.filter(({ cells }) => cells.length === width).length;
  const [best, next] = readings.toSorted((a, b) => fitting(b) - fitting(a)) as [Reading, Reading?];
  const { line } = best.rows[0]!;
  if (fitting(best) === 0) {
    const found = Math.max(...readings.map(({ rows }) => rows[0]!.cells.length));
    throw new UsageError(`line ${line}: expected ${width} cells, as --columns has, found ${found}`);
  }
  if (width === 1 || next === undefined || fitting(next) < fitting(best)) return best;
  throw twoDelimiters(line, best.dialect, next.dialect);
}

function twoDelimiters(line: number, ...dialects: readonly Reading['dialect'][]): UsageError {
  const found = dialects.map(({ delimiter }) => JSON.stringify(delimiter)).join(' and ');
  return new UsageError(
    `line ${line}: the delimiter is ambiguous, because ${found} both fit. Name it with --delimiter`,
  );
}

/**
 * The position of a column, or -1. Case counts only if two names differ in nothing else. As in a
 * query, the JSON pointer `/a.b` means the name `a.b`.
 */
export function columnOf(names: readonly string[], typed: string): number {
  const name = typed.trim();
  if (names.includes(name)) return names.indexOf(name);
  return names.findIndex((each) => each.toLowerCase() === name.toLowerCase() || pointerTo([each]) === name);
}

async function firstRows(head: Buffer, dialect: Dialect, afterLine: number): Promise<Row[]> {
  const found: Row[] = [];
  try {
    for await (const rows of readRows(piecesOf(head), dialect)) {
      found.push(...rows.filter(({ line }) => line > afterLine));
      if (found.length >= MAX_HEADER_ROW) break;
    }
  } catch (error) {
    // The head may end within a row, and a wrong delimiter misplaces quotes. A real mistake is met
    // again later.
    if (!(error instanceof UsageError)) throw error;
  }
  return found.slice(0, MAX_HEADER_ROW);
}

/** Yields small chunks, so that the parser stops soon after the rows that are needed. */
function* piecesOf(head: Buffer): Generator<Buffer> {
  for (let start = 0; start < head.length; start += PIECE_BYTES) yield head.subarray(start, start + PIECE_BYTES);
}

/** An empty name becomes `column3`, and the second `name` becomes `name_2`. */
function uniqueNames(header: readonly string[]): string[] {
  const written = new Set(header);
  const counts = new Map<string, number>();
  return header.map((name, index) => {
    const stem = name === '' ? `column${index + 1}` : name;
    for (let count = (counts.get(stem) ?? 0) + 1; ; count++) {
      const unique = count === 1 ? stem : `${stem}_${count}`;
      if (unique !== name && written.has(unique)) continue;
      counts.set(stem, count);
      return unique;
    }
  });
}

function filled({ header }: Layout): number {
  return header.filter((name) => name !== '').length;
}

/** Describes the first of the widest rows, for a message. */
function refusalOfLikeliest(candidates: readonly Layout[], refusal: LayoutOptions['refusal']): string {
  const [widest] = candidates.toSorted((a, b) => filled(b) - filled(a) || a.headerLine - b.headerLine);
  if (widest === undefined) return refusal('none', []);
  return refusal(`${nameList(widest.header)} in line ${widest.headerLine}`, widest.names);
}

export function nameList(names: readonly string[]): string {
  const listed = names.slice(0, MAX_LISTED_NAMES).map((name) => JSON.stringify(name.slice(0, 60)));
  return `${listed.join(', ')}${names.length > listed.length ? ', ...' : ''}`;
}
