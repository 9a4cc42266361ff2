import { cell, printable, rawCell, table, write, type OutputFormat, type Terminal } from '../../terminal/output.js';
import { printLines, printTable } from '../../terminal/streamed-output.js';
import type { Rows } from './script.js';

export async function printRows(
  terminal: Terminal,
  { columns, rows, isPlan }: Rows,
  output: OutputFormat,
): Promise<void> {
  if (output === 'json') {
    const names = columns.map((name) => `${JSON.stringify(name)}:`);
    await printLines(terminal, rows, (row) => Buffer.from(`{${row.map((json, i) => names[i]! + json).join()}}`));
  } else if (isPlan) {
    // The plan of EXPLAIN is a drawing of many lines.
    await printLines(terminal, rows, (row) => Buffer.from(textOfJson(row[1]!)));
  } else if (output === 'raw') {
    const clean = terminal.stdout.isTTY === true ? printable : rawCell;
    await printLines(terminal, rows, (row) => Buffer.from(row.map((json) => clean(textOfJson(json))).join('\t')));
  } else {
    const header = columns.map(cell);
    let isEmpty = true;
    await printTable(terminal, header, rows, (row) => {
      isEmpty = false;
      return row.map(textOfJson);
    });
    if (isEmpty) await write(terminal, table(header, []));
  }
}

function textOfJson(json: string): string {
  return json.startsWith('"') ? (JSON.parse(json) as string) : json;
}
