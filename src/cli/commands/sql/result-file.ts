import { isAscii } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { appendFile } from 'node:fs/promises';
import path from 'node:path';
import { UsageError } from '../../exit-code.ts';
import { beforeEndBySignal } from '../../process/end-signals.ts';
import { say, type Terminal, write } from '../../terminal/output.ts';
import { FileTarget } from '../transfer/file-target.ts';
import { throwTemporaryFileError } from '../transfer/spool.ts';
import { BYTE_ORDER_MARK, cellOfJson, cellOfText, csvLine } from '../transfer/table/cells.ts';
import type { Rows, Script } from './script.ts';

/** Characters of CSV that are written at once. */
const PIECE_LENGTH = 1 << 20;

export function checkResultFile(file: string): void {
  if (/\.(?:parquet|csv)$/i.test(file)) return;
  const remedy = 'To save JSON lines, redirect standard output to a file';
  throw new UsageError(
    `--to: expected a name that ends with .parquet or .csv, found ${JSON.stringify(file)}. ${remedy}`,
  );
}

/**
 * Writes the result to `file`, which keeps its old content until the new one is whole. It is opened
 * before `load` reads the tables, so that a wrong path shows at once. The result goes to `folder`
 * first: DuckDB may write nowhere else, and the start of a CSV file depends on all its rows.
 */
export async function writeResultFile(
  terminal: Terminal,
  script: Script,
  { file, folder }: { readonly file: string; readonly folder: string },
  load: () => Promise<void>,
): Promise<void> {
  if (!script.endsInQuery) throw new UsageError('--to requires a query such as SELECT as the last statement');
  const target = await FileTarget.open(file);
  const forgetSignals = beforeEndBySignal(() => target.removeAtOnce());
  try {
    await load();
    const draft = path.join(folder, 'result');
    let start = '';
    if (/\.csv$/i.test(file)) start = await writeCsv((await script.rows())!, draft);
    else await script.writeParquet(draft);
    await Promise.race([copy(start, draft, { ...terminal, stdout: target.stream }), target.failed]);
    await target.finish();
    say(terminal, `the result is in ${file}`);
  } catch (error) {
    await target.abandon();
    throw error;
  } finally {
    forgetSignals();
  }
}

async function copy(start: string, draft: string, target: Terminal): Promise<void> {
  await write(target, start);
  for await (const chunk of createReadStream(draft)) await write(target, chunk as Buffer);
}

/** Writes cells as `cairn export --format csv` does, with an empty cell for NULL. Returns the start of the file. */
async function writeCsv({ columns, rows }: Rows, draft: string): Promise<string> {
  let piece = `${csvLine(columns.map(cellOfText))}\n`;
  let start = '';
  const flush = async (): Promise<void> => {
    const bytes = Buffer.from(piece);
    if (!isAscii(bytes)) start = BYTE_ORDER_MARK;
    piece = '';
    await appendFile(draft, bytes).catch(throwTemporaryFileError);
  };
  for await (const row of rows) {
    // Readers skip an empty line.
    piece += `${csvLine(row.map((json) => (json === 'null' ? '' : cellOfJson(json)))) || '""'}\n`;
    if (piece.length >= PIECE_LENGTH) await flush();
  }
  await flush();
  return start;
}
