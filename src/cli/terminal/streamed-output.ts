import { table, write, type Terminal } from './output.ts';

/** Columns are aligned for this many rows at a time, so that a long list prints as it arrives. */
export const TABLE_ROWS = 1000;
const WRITE_BYTES = 64 << 10;
const LINE_FEED = Buffer.from('\n');

/** Prints each item as a line. */
export async function printLines<Item>(
  terminal: Terminal,
  items: AsyncIterable<Item>,
  format: (item: Item) => Uint8Array,
): Promise<void> {
  let lines: Uint8Array[] = [];
  let bytes = 0;
  for await (const item of items) {
    const formatted = format(item);
    lines.push(formatted, LINE_FEED);
    bytes += formatted.length;
    if (bytes < WRITE_BYTES) continue;
    await write(terminal, Buffer.concat(lines));
    lines = [];
    bytes = 0;
  }
  if (lines.length > 0) await write(terminal, Buffer.concat(lines));
}

/** Prints each item as a row below a header. */
export async function printTable<Item>(
  terminal: Terminal,
  header: readonly string[],
  items: AsyncIterable<Item>,
  format: (item: Item) => readonly string[],
): Promise<void> {
  let rows: (readonly string[])[] = [];
  for await (const item of items) {
    rows.push(format(item));
    if (rows.length < TABLE_ROWS) continue;
    await write(terminal, table(header, rows));
    rows = [];
  }
  if (rows.length > 0) await write(terminal, table(header, rows));
}
