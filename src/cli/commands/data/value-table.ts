// `-o table` for stored values: a row for each key, and a column for each top-level member.

import type { RawRangeItem } from '../../../client/index.ts';
import { columnsOf, MAX_COLUMNS, quotedIfAmbiguous } from '../../../encoding/text/table-columns.ts';
import { cell, keyCell, table, valueCell, warn, write, type Terminal } from '../../terminal/output.ts';
import { TABLE_ROWS } from '../../terminal/streamed-output.ts';
import { membersOf, stringOf } from '../transfer/import/json-members.ts';

interface Row {
  readonly leading: readonly string[];
  /** The cells by column. The column of a member is its name as a JSON string. */
  readonly cells: ReadonlyMap<string, string>;
}

/** The column for values that have no members. */
const WHOLE_VALUE = 'VALUE';
const OWN_TITLES = ['KEY', 'REVISION', 'EXPIRES', WHOLE_VALUE];
/** Limits the memory for large values: a block of rows ends early once its values have this size. */
const MAX_BLOCK_BYTES = 8 << 20;

/** Prints blocks of rows as they arrive. Each block has its own header and columns. */
export async function printValueTable(
  terminal: Terminal,
  items: AsyncIterable<RawRangeItem> | Iterable<RawRangeItem>,
  { showsExpiry = false } = {},
): Promise<void> {
  const header = OWN_TITLES.slice(0, showsExpiry ? 3 : 2);
  let rows: Row[] = [];
  let bytes = 0;
  let omitted = 0;
  const flush = async (): Promise<void> => {
    const { paths, leftOut } = columnsOf(
      rows.map(({ cells }) => cells),
      [WHOLE_VALUE],
    );
    const lines = rows.map(({ leading, cells }) => [...leading, ...paths.map((path) => cells.get(path) ?? '')]);
    omitted += leftOut;
    rows = [];
    bytes = 0;
    await write(terminal, table([...header, ...paths.map(titleOf)], lines));
  };
  for await (const item of items) {
    const leading = [keyCell(item.keyBytes), String(item.revision), item.expiresAt?.toISOString() ?? ''];
    rows.push({ leading: leading.slice(0, header.length), cells: cellsOf(item) });
    bytes += item.bytes.length;
    if (rows.length === TABLE_ROWS || bytes >= MAX_BLOCK_BYTES) await flush();
  }
  if (rows.length > 0) await flush();
  if (omitted > 0)
    warn(
      terminal,
      `the table has only the ${MAX_COLUMNS} most frequent members of the values as columns; ` +
        'use -o json to see all members',
    );
}

function cellsOf(item: RawRangeItem): Map<string, string> {
  const whole = valueCell(item);
  const hasMembers = /^\s*\{\s*"/.test(whole);
  if (!hasMembers) return new Map([[WHOLE_VALUE, whole]]);
  const members = [...membersOf(Buffer.from(item.bytes))];
  return new Map(members.map(([name, json]) => [JSON.stringify(name), memberCell(json)]));
}

function memberCell(json: Buffer): string {
  const text = stringOf(json);
  // JSON has line breaks and tabs only between its tokens.
  return text === null ? json.toString().replaceAll(/[\n\r\t]\s*/g, ' ') : quotedIfAmbiguous(text);
}

function titleOf(column: string): string {
  if (column === WHOLE_VALUE) return column;
  const name = JSON.parse(column) as string;
  return cell(OWN_TITLES.includes(name) ? column : quotedIfAmbiguous(name));
}
