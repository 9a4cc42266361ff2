import { isAscii, isUtf8 } from 'node:buffer';
import type { RawRangeItem } from '../../../../client/index.ts';
import { JsonScanner } from '../../../../encoding/codec/json-scan.ts';
import { textOf, write, type Terminal } from '../../../terminal/output.ts';
import { Spool } from '../spool.ts';
import { printLines } from '../../../terminal/streamed-output.ts';
import {
  BYTE_ORDER_MARK,
  cellOfJson,
  cellOfText,
  csvLine,
  EXPORT_COLUMNS,
  MEMBER_PREFIX,
  type ExportColumn,
} from './cells.ts';

/** The non-empty cells of one key, each with the name of its column. */
type Cells = [column: string, cell: string][];

/** Objects whose names are data, such as ids, would make the table endlessly wide. */
const MAX_MEMBER_COLUMNS = 200;
/** A name that comes back from a header as it is, and that no spreadsheet splits. */
const PLAIN_NAME = /^[^\p{Cc}\p{Surrogate};]{1,100}(?<!\s)$/u;
/** The memory that a cell takes beside its text. */
const CELL_BYTES = 50;

/**
 * Prints keys as CSV, with a column for each member of the values that are objects. The header is known only after the
 * last key, so the rows wait in a spool.
 */
export async function printCsv(terminal: Terminal, items: AsyncIterable<RawRangeItem>): Promise<void> {
  const rows = new Spool<Cells>();
  const used = new Set<string>(['key', 'revision']);
  const members = new Set<string>();
  let isAllAscii = true;
  try {
    for await (const item of items) {
      const cells = cellsOf(item, members);
      let bytes = 0;
      for (const [column, cell] of cells) {
        used.add(column);
        bytes += cell.length + CELL_BYTES;
        isAllAscii &&= isAscii(Buffer.from(column + cell));
      }
      await rows.add(cells, bytes);
    }
    if (members.size === 0 && !used.has('valueBase64')) used.add('value');
    const header = EXPORT_COLUMNS.flatMap((name) => [
      ...(name === 'value' ? members : []),
      ...(used.has(name) ? [name] : []),
    ]);
    await write(terminal, `${isAllAscii ? '' : BYTE_ORDER_MARK}${csvLine(header)}\n`);
    await printLines(terminal, rows.items(), (cells) => {
      const byColumn = new Map(cells);
      return Buffer.from(csvLine(header.map((column) => byColumn.get(column) ?? '')));
    });
  } finally {
    await rows.close();
  }
}

/** Adds to `members`. */
function cellsOf({ keyBytes, bytes, contentType, expiresAt, revision }: RawRangeItem, members: Set<string>): Cells {
  const text = (column: ExportColumn, cell: string): Cells[number] => [column, cellOfText(cell)];
  const base64 = (data: Uint8Array): string => Buffer.from(data).toString('base64');
  const cells: Cells = [isUtf8(keyBytes) ? text('key', textOf(keyBytes)) : text('keyBase64', base64(keyBytes))];
  if (contentType !== 'application/json')
    cells.push(text('valueBase64', base64(bytes)), text('contentType', contentType));
  else cells.push(...(memberCells(bytes, members) ?? [['value', cellOfJson(textOf(bytes))] as Cells[number]]));
  if (expiresAt !== undefined) cells.push(text('expiresAt', expiresAt.toISOString()));
  cells.push(['revision', String(revision)]);
  return cells;
}

const scanner = new JsonScanner();

/** Null if the value must stay in one cell. */
function memberCells(json: Uint8Array, members: Set<string>): Cells | null {
  if (json.find((byte) => byte > 0x20) !== 0x7b) return null;
  const cells = new Map<string, string>();
  scanner.reset(json, 0, json.length);
  scanner.enterObject();
  while (scanner.nextMember()) {
    const name = scanner.name();
    const column = MEMBER_PREFIX + name;
    if (!PLAIN_NAME.test(name) || cells.has(column) || cells.size === MAX_MEMBER_COLUMNS) return null;
    scanner.value();
    cells.set(column, cellOfJson(textOf(json.subarray(scanner.valueStart, scanner.valueEnd))));
  }
  const added = [...cells.keys()].filter((column) => !members.has(column));
  if (cells.size === 0 || members.size + added.length > MAX_MEMBER_COLUMNS) return null;
  for (const column of added) members.add(column);
  return [...cells];
}
