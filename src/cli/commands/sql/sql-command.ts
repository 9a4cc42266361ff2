import { type Command, InvalidArgumentError, Option } from 'commander';
import { addConnectionOptions, type ConnectionOptions } from '../../connect/connection-options.ts';
import { withClient } from '../../connect/connection.ts';
import { UsageError } from '../../exit-code.ts';
import { preferForOomKiller } from '../../process/oom-score.ts';
import { readText, sayIfTyped } from '../../input/input.ts';
import { addConsistencyOptions } from '../../input/consistency-options.ts';
import { type Moment, momentOption } from '../../input/moment-option.ts';
import {
  cell,
  OUTPUT_FORMATS,
  printable,
  rawCell,
  table,
  warn,
  write,
  type OutputFormat,
  type Terminal,
} from '../../terminal/output.ts';
import { printLines, printTable } from '../../terminal/streamed-output.ts';
import { type Database, withDatabase } from './database.ts';
import { loadTable } from './load-table.ts';
import { readTables, type Table } from './read-tables.ts';
import { checkResultFile, writeResultFile } from './result-file.ts';
import { Script, type Rows } from './script.ts';

/** All tables are read at the same time. */
const MAX_TABLES = 16;

interface SqlOptions extends ConnectionOptions {
  readonly table?: readonly Table[];
  readonly at?: Moment;
  readonly json?: true;
  readonly to?: string;
  readonly output?: OutputFormat;
}

export function defineSql(command: Command, terminal: Terminal): void {
  const output = new Option('-o, --output <format>', 'how to print rows; by default a table on a terminal, else json');
  command
    .option(
      '--table <name=prefix>',
      'read the keys with this prefix as an SQL table of this name; may be repeated',
      addTable,
    )
    .addOption(momentOption('--at', 'read the tables as they were at an earlier time'))
    .option('--json', 'load the column "value" as JSON, without inferring the types of its members')
    .option(
      '--to <file>',
      'write the result to a .parquet or .csv file, which is replaced only when the result is complete',
    )
    .addOption(output.choices(OUTPUT_FORMATS).conflicts('to'))
    .addHelpText(
      'after',
      `
A table has the columns key, value and revision. All tables show one point in time. DuckDB runs the SQL in this
process, and changes nothing in Cairn. Of several statements the last one gives the result. It needs the
package @duckdb/node-api, and says how to install that.

Examples:
  cairn sql --table orders=order: 'SELECT value.address.city, sum(value.total) FROM orders GROUP BY 1'
  cairn sql --table orders=order: 'DESCRIBE SELECT value.* FROM orders'
  cairn sql --table orders=order: --table users=user: --to report.csv < report.sql
  cairn sql --table orders=order: --at 5m --to orders.parquet 'SELECT key, value.* FROM orders'`,
    )
    .hook('preAction', () => preferForOomKiller(terminal))
    .action((sql: string | undefined, options: SqlOptions) => runSql(terminal, sql ?? '-', options));
  addConnectionOptions(addConsistencyOptions(command));
}

function addTable(text: string, earlier: readonly Table[] = []): Table[] {
  const equals = text.indexOf('=');
  if (equals < 1) throw new InvalidArgumentError('expected NAME=PREFIX, such as orders=order: or all= for all keys');
  const name = text.slice(0, equals);
  if (earlier.some((table) => table.name.toLowerCase() === name.toLowerCase())) {
    throw new InvalidArgumentError('this table name is given twice; SQL ignores the case of names');
  }
  if (earlier.length === MAX_TABLES) throw new InvalidArgumentError(`expected at most ${MAX_TABLES} tables`);
  return [...earlier, { name, prefix: text.slice(equals + 1) }];
}

async function runSql(terminal: Terminal, argument: string, options: SqlOptions): Promise<void> {
  const { to: file, output = terminal.stdout.isTTY === true ? 'table' : 'json' } = options;
  if (file !== undefined) checkResultFile(file);
  if (options.table === undefined && (options.at !== undefined || options.json === true)) {
    throw new UsageError('--at and --json require --table NAME=PREFIX');
  }
  if (/^\S+\.sql$/i.test(argument))
    throw new UsageError(
      `the argument is a file name, not SQL. To run the file, redirect it to standard input: < ${argument}`,
    );
  await withDatabase(async (database) => {
    sayIfTyped(terminal, argument, 'SQL');
    const sql = argument === '-' ? (await readText('-', terminal)).toString() : argument;
    const script = await Script.parse(database, sql);
    const load = (): Promise<void> => loadTables(terminal, database, options);
    if (file !== undefined) {
      await writeResultFile(terminal, script, { file, folder: database.folder }, load);
      return;
    }
    await load();
    const rows = await script.rows();
    if (rows !== null) await printRows(terminal, rows, output);
  });
}

async function loadTables(terminal: Terminal, { connection, folder }: Database, options: SqlOptions): Promise<void> {
  const tables = options.table;
  if (tables === undefined) return;
  const files = await withClient(options, (client) => readTables(terminal, client, tables, folder, options));
  for (const file of files) {
    for (const warning of await loadTable(connection, file, options.json === true)) warn(terminal, warning);
  }
}

async function printRows(terminal: Terminal, { columns, rows, isPlan }: Rows, output: OutputFormat): Promise<void> {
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
