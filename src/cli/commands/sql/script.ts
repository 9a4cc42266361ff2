// Runs the user's SQL. DuckDB itself writes each cell as JSON, so every type keeps all its digits.
import { messageOf, UsageError } from '../../exit-code.ts';
import { confine, type Database } from './database.ts';
import { type Connection, type Result, unexplainedFailure } from './duckdb.ts';
import { refuseJsonOrder } from './json-order.ts';
import { finiteJson, sqlName, sqlString, statementsOf, typeSql } from './sql-text.ts';

/** DuckDB's `ResultReturnType` of a statement that has rows, not only a count of changes. */
const QUERY_RESULT = 3;
/** Matches the errors that the script causes, whatever the data is. */
const MISTAKE =
  /^(?:Parser|Syntax|Binder|Catalog|Permission|Invalid Configuration) Error|configuration has been locked/;

const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [/^Catalog Error: Table with name/, 'Each table needs --table NAME=PREFIX.'],
  [
    /^Permission Error|extension/i,
    'cairn sql opens no files and loads no extensions. To save the result in a file, use --to FILE.',
  ],
  [
    /^Binder Error: .*\bJSON\b/,
    'A member whose type varies between values has the SQL type JSON. Write TRY_CAST(value.total AS DOUBLE).',
  ],
  [
    /^Conversion Error: Malformed JSON/,
    'A member whose type varies between values has the SQL type JSON. To compare it with text, ' +
      "write (value->>'status') = 'open'.",
  ],
  [
    /^Binder Error: Referenced column/,
    'A table has the columns key, value and revision. Write a member as value.status.',
  ],
  [/^Out of Memory Error/, "Begin the script with SET memory_limit = '8GB'; or SET threads = 1;"],
];

export interface Rows {
  readonly columns: readonly string[];
  /** Each cell is JSON text. */
  readonly rows: AsyncIterable<readonly string[]>;
  /** The rows are the output of EXPLAIN, and no data. */
  readonly isPlan?: boolean;
}

/** Statements of SQL, of which the last one gives the result. */
export class Script {
  /** Whether the last statement can stand in a FROM, as SELECT can and EXPLAIN can't. */
  readonly endsInQuery: boolean;
  readonly #database: Database;
  readonly #statements: readonly string[];

  private constructor(database: Database, statements: readonly string[], endsInQuery: boolean) {
    this.#database = database;
    this.#statements = statements;
    this.endsInQuery = endsInQuery;
  }

  /** Checks the syntax, so that a typing error shows before any key is read. */
  static async parse(database: Database, sql: string): Promise<Script> {
    const { connection } = database;
    const statements = statementsOf(sql);
    if (statements.length === 0) throw new UsageError('no SQL was given; pass it as an argument or on standard input');
    if (sql.includes('\0')) throw new UsageError('the SQL contains a zero byte; pass it as UTF-8 text');
    await explained(connection.extractStatements(sql), 0);
    // Behind FROM, `PRAGMA version` would pass as a table with an alias.
    const endsInQuery = await connection.extractStatements(`SELECT EXISTS (${statements.at(-1)}\n)`).then(
      () => true,
      () => false,
    );
    return new Script(database, statements, endsInQuery);
  }

  /** Null if the last statement has no rows to show, as CREATE and SET. */
  async rows(): Promise<Rows | null> {
    await this.#runAllButLast();
    if (this.endsInQuery) {
      const result = await explained(this.#connection.stream(`SELECT to_json(COLUMNS(*)) ${this.#from}`), 1);
      return rowsOf(result, (cell) => finiteJson((cell as string | null) ?? 'null'));
    }
    const result = await explained(this.#connection.run(this.#statements.at(-1)!), 0);
    if (result.returnType !== QUERY_RESULT) return null;
    const rows = rowsOf(result, (cell) => JSON.stringify(cell));
    return { ...rows, isPlan: rows.columns.join() === 'explain_key,explain_value' };
  }

  /** The script must end in a query. */
  async writeParquet(file: string): Promise<void> {
    await this.#runAllButLast();
    const empty = await explained(this.#connection.run(`${this.#from} LIMIT 0`), 1);
    const types = empty.columnTypes();
    const columns = empty.columnNames().map((name, i) => {
      // Parquet would get a double for an integer of 128 bits, such as each sum of integers.
      const exact = typeSql(types[i]!, (simple) => (/^U?HUGEINT$/.test(simple) ? 'DECIMAL(38, 0)' : simple));
      const isSame = exact === typeSql(types[i]!, (simple) => simple);
      return isSame ? `#${i + 1} AS ${sqlName(name)}` : `CAST(#${i + 1} AS ${exact}) AS ${sqlName(name)}`;
    });
    const head = `COPY (SELECT ${columns.join(', ')} `;
    const copy = `${head}${this.#from}) TO ${sqlString(file)} (FORMAT parquet)`;
    await explained(this.#connection.run(copy), head.split('\n').length);
  }

  get #connection(): Connection {
    return this.#database.connection;
  }

  /** The last statement as a table. It begins on the second line, and may end in a comment. */
  get #from(): string {
    return `FROM (\n${this.#statements.at(-1)}\n)`;
  }

  async #runAllButLast(): Promise<void> {
    await confine(this.#database);
    for (const statement of this.#statements.slice(0, -1)) {
      await explained(refuseJsonOrder(this.#connection, statement), 1);
      await explained(this.#connection.run(statement), 0);
    }
    await explained(refuseJsonOrder(this.#connection, this.#statements.at(-1)!), 1);
  }
}

function rowsOf(result: Result, jsonOf: (cell: unknown) => string): Rows {
  async function* rows(): AsyncGenerator<string[]> {
    try {
      for await (const chunk of result.yieldRowsJson()) for (const row of chunk) yield row.map(jsonOf);
    } catch (error) {
      throw sqlError(error, 1);
    }
    // DuckDB 1.x ends the rows of a failed query as if they were complete. Only the type of the result changes.
    if (result.returnType !== QUERY_RESULT) throw unexplainedFailure();
  }
  return { columns: result.columnNames(), rows: rows() };
}

function explained<T>(running: Promise<T>, addedLines: number): Promise<T> {
  return running.catch((error: unknown) => Promise.reject(sqlError(error, addedLines)));
}

/** `addedLines`: how many lines of the command's own SQL came before the user's. */
function sqlError(cause: unknown, addedLines: number): Error {
  if (cause instanceof UsageError) return cause;
  const message = messageOf(cause)
    .replace(/^Failed to extract statements: /, '')
    .replace(/(\n\tCandidate functions:(?:\n\t.*){4})(?:\n\t.*)+/, '$1\n\t...')
    // The mark below the line stays in place if the number keeps its width.
    .replace(/\n+LINE (\d+):(.*\n.*)$/, (_, line: string, rest: string) => {
      const own = Number(line) - addedLines;
      return own < 1 ? '' : `\nLINE ${String(own).padStart(line.length)}:${rest}`;
    });
  const remedy = REMEDIES.find(([pattern]) => pattern.test(message.split('\n')[0]!))?.[1];
  const text = remedy === undefined ? message : `${message}\n${remedy}`;
  return MISTAKE.test(message) ? new UsageError(text, { cause }) : new Error(text, { cause });
}
