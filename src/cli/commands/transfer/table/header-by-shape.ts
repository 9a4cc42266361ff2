// A key of only the row's number names no column by which the header could be found. The shape of the table decides
// then: the right delimiter gives most rows the same number of cells, and a title is narrower than the data.
import type { Row } from './rows.ts';

/** How many rows have the most common number of cells. 0 if the delimiter does not split these rows. */
export function regularRows(rows: readonly Row[]): number {
  const widths = rows.map(({ cells }) => cells.length);
  const usual = mostCommon(widths);
  return usual === 1 ? 0 : widths.filter((width) => width === usual).length;
}

/** The line of the first row that is as wide as the data. `rows` is not empty. */
export function likelyHeaderLine(rows: readonly Row[]): number {
  const usual = mostCommon(rows.map(filledWidth));
  const first = rows.find((row) => filledWidth(row) >= usual)!;
  // A header may lack the names of its last columns.
  const above = rows.find(({ line }) => line === first.line - 1);
  return above !== undefined && filledWidth(above) * 2 > usual ? above.line : first.line;
}

function filledWidth({ cells }: Row): number {
  return cells.findLastIndex((cell) => cell.trim() !== '') + 1;
}

/** In a tie, the larger width wins. */
function mostCommon(widths: readonly number[]): number {
  const count = (width: number): number => widths.filter((other) => other === width).length;
  return [...new Set(widths)].sort((a, b) => count(b) - count(a) || b - a)[0]!;
}
