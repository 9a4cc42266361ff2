// DuckDB is an optional peer dependency of 94 MB. Cairn builds and runs without it, so this file
// declares the few types that the command needs, and the compiler never sees the import.
import { howToInstall } from '../../../platform/process/optional-package.ts';
import { messageOf } from '../../exit-code.ts';

const PACKAGE = '@duckdb/node-api';
/** Earlier versions lack the setting `allowed_configs`, which `confine` needs. */
const MIN_VERSION = 'v1.5.1';

export interface ColumnType {
  /** `JSON` is another name of VARCHAR. */
  readonly alias?: string;
  /** Present for a struct. */
  readonly entryNames?: readonly string[];
  readonly entryTypes?: readonly ColumnType[];
  /** Present for a map. */
  readonly keyType?: ColumnType;
  /** Present for a map, a list or an array. */
  readonly valueType?: ColumnType;
  toString(): string;
}

export interface Result {
  readonly returnType: number;
  columnNames(): string[];
  columnTypes(): ColumnType[];
  getRowsJson(): Promise<unknown[][]>;
  /** Yields up to 2,048 rows at a time. */
  yieldRowsJson(): AsyncIterable<unknown[][]>;
}

export interface Connection {
  run(sql: string): Promise<Result>;
  /** DuckDB computes only a few MB ahead of the reader. */
  stream(sql: string): Promise<Result>;
  /** Only parses. */
  extractStatements(sql: string): Promise<unknown>;
  interrupt(): void;
  closeSync(): void;
}

export interface Instance {
  connect(): Promise<Connection>;
  closeSync(): void;
}

export interface DuckDb {
  /** Such as `v1.5.6`. */
  version(): string;
  readonly DuckDBInstance: { create(file: string, settings: Readonly<Record<string, string>>): Promise<Instance> };
}

export async function loadDuckDb(): Promise<DuckDb> {
  const duckDb = await importDuckDb();
  const version = duckDb.version();
  if (version.localeCompare(MIN_VERSION, 'en', { numeric: true }) >= 0) return duckDb;
  throw new Error(`cairn sql needs DuckDB ${MIN_VERSION} or later, found ${version}. ${howToInstall(PACKAGE)}`);
}

export function unexplainedFailure(): Error {
  const problem = 'the query failed after its first rows, so the result is incomplete';
  return new Error(`${problem}. Only DuckDB 2 reports the cause, such as a failed cast. ${howToInstall(PACKAGE)}`);
}

async function importDuckDb(): Promise<DuckDb> {
  try {
    return (await import(PACKAGE)) as DuckDb;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const isMissing = code === 'ERR_MODULE_NOT_FOUND' && message.includes(`'${PACKAGE}'`);
    const problem = isMissing ? 'is not installed' : `does not load (${messageOf(error).split('\n')[0]})`;
    throw new Error(`cairn sql needs DuckDB, which ${problem}. ${howToInstall(PACKAGE)}`, { cause: error });
  }
}
