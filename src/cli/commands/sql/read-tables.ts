import { appendFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { exportPages, currentReadTimestamp } from '../../../client/bulk.ts';
import type { CairnClient } from '../../../client/index.ts';
import type { Terminal } from '../../terminal/output.ts';
import { startProgress } from '../../terminal/progress.ts';
import { selectKeys, type KeysOptions } from '../data/range-command.ts';
import { linesOf } from '../transfer/export-command.ts';
import { throwTemporaryFileError } from '../transfer/spool.ts';
import { TableLines } from './table-lines.ts';

export interface Table {
  readonly name: string;
  readonly prefix: string;
}

export interface TableFile extends Table {
  /** Has one JSON object for each key. */
  readonly file: string;
  readonly lines: TableLines;
}

/**
 * Writes each table to a file in `folder`, all at one read timestamp. The tables are read concurrently, because a node
 * retains versions beyond its history window only for reads that have already begun.
 */
export async function readTables(
  terminal: Terminal,
  client: CairnClient,
  tables: readonly Table[],
  folder: string,
  options: KeysOptions,
): Promise<TableFile[]> {
  const first = tables[0]!.prefix;
  const past = await selectKeys(terminal, client, first, options);
  const at = past.at ?? (await currentReadTimestamp(client, first));
  using progress = startProgress(terminal, 'reading keys', 0);
  let count = 0;
  let hasFailed = false;
  const read = async (table: Table, position: number): Promise<TableFile> => {
    const [file, lines] = [path.join(folder, `table-${position}.ndjson`), new TableLines()];
    await writeFile(file, '', { mode: 0o600 }).catch(throwTemporaryFileError);
    for await (const page of exportPages(client, { prefix: table.prefix, at })) {
      if (hasFailed) break;
      await appendFile(file, lines.prepare(linesOf(page))).catch(throwTemporaryFileError);
      progress.update((count += page.count));
    }
    return { ...table, file, lines };
  };
  const readings = tables.map(read);
  try {
    return await Promise.all(readings);
  } catch (error) {
    // Nothing may write to the folder while it is removed.
    hasFailed = true;
    await Promise.allSettled(readings);
    throw error;
  }
}
