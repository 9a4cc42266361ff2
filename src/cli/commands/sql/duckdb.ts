// DuckDB is an optional peer dependency of 94 MB. Cairn builds and runs without it, so this file
// declares the few types that the command needs, and the compiler never sees the import.
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { messageOf } from '../../exit-code.js';

const PACKAGE = '@duckdb/node-api';
const ROOT = path.resolve(fileURLToPath(new URL('../../../../..', import.meta.url)));

export interface ColumnType {
  /** `JSON` is another name of VARCHAR. */
  readonly alias?: string;
  /** Of a struct. */
  readonly entryNames?: readonly string[];
  readonly entryTypes?: readonly ColumnType[];
  /** Of a map. */
  readonly keyType?: ColumnType;
  /** Of a map, a list or an array. */
  readonly valueType?: ColumnType;
  toString(): string;
}

export interface Result {
  readonly returnType: number;
  columnNames(): string[];
  columnTypes(): ColumnType[];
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
  readonly DuckDBInstance: { create(file: string, settings: Readonly<Record<string, string>>): Promise<Instance> };
}

export async function loadDuckDb(): Promise<DuckDb> {
  try {
    return (await import(PACKAGE)) as DuckDb;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const isMissing = code === 'ERR_MODULE_NOT_FOUND' && message.includes(`'${PACKAGE}'`);
    const problem = isMissing ? 'is not installed' : `does not load (${messageOf(error).split('\n')[0]})`;
    const { devDependencies } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as {
      readonly devDependencies?: Readonly<Record<string, string>>;
    };
    const remedy = installRemedy(ROOT, `${PACKAGE}@${devDependencies?.[PACKAGE] ?? 'latest'}`);
    throw new Error(`cairn sql needs DuckDB, which ${problem}. ${remedy}`, { cause: error });
  }
}

/** Node.js looks for the package from `root`, the folder of Cairn, and not from the current one. */
export function installRemedy(root: string, wanted: string): string {
  const folders = root.split(path.sep);
  const modules = folders.indexOf('node_modules');
  if (modules === -1)
    return `Install it in this clone:\n  cd ${shellWord(root)} && npm install --no-save --ignore-scripts`;
  if (folders.includes('_npx')) {
    return `Let npx install it beside Cairn:\n  npx --package=${wanted} --package=<URL or file of Cairn> cairn sql ...`;
  }
  const owner = folders.slice(0, modules).join(path.sep) || path.sep;
  if (existsSync(path.join(owner, 'package.json'))) {
    return `Install it in the project that has Cairn:\n  cd ${shellWord(owner)} && npm install ${wanted}`;
  }
  return `Install it beside Cairn:\n  npm install --global ${wanted}`;
}

function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`;
}
