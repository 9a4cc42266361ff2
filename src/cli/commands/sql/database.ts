import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { beforeEndBySignal } from '../../process/end-signals.ts';
import { throwTemporaryFileError } from '../transfer/spool.ts';
import { type Connection, type Instance, loadDuckDb } from './duckdb.ts';
import { sqlString } from './sql-text.ts';

const SETTINGS = {
  autoinstall_known_extensions: 'false',
  autoload_known_extensions: 'false',
  allow_community_extensions: 'false',
  allow_persistent_secrets: 'false',
};
/** What a script may still change with SET. */
const OPEN_SETTINGS = ['TimeZone', 'Calendar', 'memory_limit', 'max_memory', 'threads', 'preserve_insertion_order'];

/** DuckDB in memory, and a folder for all its files that only this user can open. */
export interface Database {
  readonly connection: Connection;
  readonly folder: string;
}

/** Removes the folder whatever happens: after `work`, on a signal, and when a closed pipe ends the process. */
export async function withDatabase<T>(work: (database: Database) => Promise<T>): Promise<T> {
  const { DuckDBInstance } = await loadDuckDb();
  let folder: string | undefined;
  let instance: Instance | undefined;
  let connection: Connection | undefined;
  const remove = (): void => {
    connection?.interrupt();
    // DuckDB may create one more file before it notices the interrupt.
    if (folder !== undefined) rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  };
  const forgetSignals = beforeEndBySignal(remove);
  process.once('exit', remove);
  try {
    folder = makeFolder();
    instance = await DuckDBInstance.create(':memory:', { ...SETTINGS, temp_directory: path.join(folder, 'spill') });
    connection = await instance.connect();
    // The same script gives the same answer on every machine.
    await connection.run("SET TimeZone = 'UTC'");
    return await work({ connection, folder });
  } finally {
    remove();
    forgetSignals();
    process.off('exit', remove);
    connection?.closeSync();
    instance?.closeSync();
  }
}

function makeFolder(): string {
  try {
    return mkdtempSync(path.resolve(tmpdir(), 'cairn-sql-'));
  } catch (error) {
    throwTemporaryFileError(error);
  }
}

/** From then on DuckDB opens no connection, no extension, and no file outside of the folder. */
export async function confine({ connection, folder }: Database): Promise<void> {
  await connection.run(
    [
      // json-order.ts reads this log, which is in memory and cannot be turned on after the lock.
      "CALL enable_logging('QueryLog')",
      `SET allowed_directories = [${sqlString(folder + path.sep)}]`,
      `SET allowed_configs = [${OPEN_SETTINGS.map(sqlString).join(', ')}]`,
      'SET enable_external_access = false',
      'SET lock_configuration = true',
    ].join(';'),
  );
}
