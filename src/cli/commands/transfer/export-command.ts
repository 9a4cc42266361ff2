import { finished } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { Option, type Command } from 'commander';
import { exportPages, type ExportPage } from '../../../client/bulk.ts';
import type { RawRangeItem } from '../../../client/index.ts';
import { withClient } from '../../connect/connection.ts';
import { addConnectionOptions } from '../../connect/connection-options.ts';
import { beforeEndBySignal } from '../../process/end-signals.ts';
import { FileTarget } from './file-target.ts';
import { say, warn, write, type Terminal } from '../../terminal/output.ts';
import { startProgress } from '../../terminal/progress.ts';
import { addKeysOptions, itemLine, selectKeys, type KeysOptions } from '../data/range-command.ts';
import { printCsv } from './table/export-table.ts';

const LINE_FEED = Buffer.from('\n');

type ExportOptions = KeysOptions & {
  readonly format?: 'lines' | 'csv';
  readonly output?: string;
  readonly gzip?: true;
};

export function defineExport(command: Command, terminal: Terminal): void {
  addKeysOptions(command)
    .option('-o, --output <file>', 'write to this file, which is replaced only when the export is complete')
    .addOption(
      new Option('--format <name>', 'output format: JSON lines (the default), or CSV for a spreadsheet').choices([
        'lines',
        'csv',
      ]),
    )
    .option('--gzip', 'compress with gzip; a file that ends with .gz is always compressed')
    .addHelpText(
      'after',
      `
Each line is one JSON object, as \`cairn range\` prints it. The last line has the count, so that a file
that was cut off is noticed. The export shows one point in time.

With --format csv each member of the values has a column. Text that a spreadsheet would run as a formula, or
take for a number, gets an apostrophe in front. \`cairn import\` reads the table back, but can't tell if it was cut off.

Examples:
  cairn export --output all.ndjson.gz
  cairn export user: --output users.ndjson
  cairn export user: --format csv --output users.csv
  cairn export --endpoints a:9090 | cairn import --endpoints b:9090`,
    )
    .action(runExport.bind(null, terminal));
  addConnectionOptions(command);
}

async function runExport(terminal: Terminal, prefix: string | undefined, options: ExportOptions): Promise<void> {
  const { output: file } = options;
  const isPacked = options.gzip === true || file?.endsWith('.gz') === true;
  if (options.format === undefined && /\.csv(?:\.gz)?$/i.test(file ?? '')) {
    warn(terminal, `${file} gets JSON lines despite its name; pass --format csv to write CSV`);
  }
  await withClient({ ...options, isStream: true }, async (client) => {
    const keys = await selectKeys(terminal, client, prefix, options);
    const target = file === undefined ? null : await FileTarget.open(file);
    const forgetSignals = beforeEndBySignal(() => target?.removeAtOnce());
    const below = target?.stream ?? terminal.stdout;
    const gzip = isPacked ? createGzip() : null;
    gzip?.pipe(below, { end: false });
    const progress = startProgress(terminal, 'export', 0);
    let count = 0;
    const counted = async function* (): AsyncGenerator<RawRangeItem> {
      for await (const item of client.rangeRaw(keys)) {
        progress.update(++count);
        yield item;
      }
    };
    const send = async (): Promise<void> => {
      const out = { ...terminal, stdout: gzip ?? below };
      if (options.format === 'csv') {
        await printCsv(out, counted());
      } else {
        for await (const page of exportPages(client, keys)) {
          progress.update((count += page.count));
          if (page.count > 0) await write(out, linesOf(page));
        }
        await write(out, `{"done":true,"count":${count}}\n`);
      }
      if (gzip === null) return;
      gzip.end();
      await finished(gzip);
    };
    try {
      await Promise.race([send(), ...(target === null ? [] : [target.failed])]);
      await target?.finish();
    } catch (error) {
      await target?.abandon();
      throw error;
    } finally {
      progress.stop();
      forgetSignals();
    }
    if (file !== undefined) say(terminal, `${count} keys are in ${file}`);
  });
}

export function linesOf({ lines, items }: ExportPage): Uint8Array {
  return items.length === 0 ? lines : Buffer.concat(items.flatMap((item) => [itemLine(item), LINE_FEED]));
}
