import { InvalidArgumentError, Option, type Command } from 'commander';
import { repeated } from '../../../input/repeated-flags.js';
import { addSenderOptions } from '../../data/batch-command.js';
import { addConnectionOptions } from '../../../connect/connection-options.js';
import { sayIfTyped } from '../../../input/input.js';
import { wholeNumber } from '../../../input/numbers.js';
import type { Terminal } from '../../../terminal/output.js';
import { writeLines, type WriteOptions } from '../write-lines.js';
import { dryRun } from './dry-run.js';
import { positionOf } from './format.js';
import { FORMATS } from './formats.js';
import { importProgress } from './import-progress.js';
import { FORMAT_OPTIONS, readItems, type ItemOptions } from './read-items.js';

type ImportOptions = WriteOptions & ItemOptions & { readonly dryRun?: true };

export function defineImport(command: Command, terminal: Terminal): void {
  command
    .addOption(
      new Option('--format <name>', 'what the file is; by default its content tells').choices(Object.keys(FORMATS)),
    )
    .option('--key <template>', "make the key of each plain record from its members, as in 'user:{id}'")
    .addOption(
      new Option('--duplicates <rule>', 'for a key that comes twice; by default error with --key, else last').choices([
        'error',
        'last',
      ]),
    )
    .addOption(
      new Option('--leased <rule>', 'for keys with a lease in etcd; kept ones never expire').choices(['keep', 'skip']),
    )
    .option(
      '--delimiter <character>',
      'of a table: what stands between cells, or tab; by default its header tells',
      delimiterOf,
    )
    .addOption(
      new Option('--decimal <sign>', 'of a table: the decimal sign; the other one separates thousands').choices([
        'point',
        'comma',
      ]),
    )
    .option('--text <columns>', 'of a table: these columns stay text, as in zip,phone', repeated(String))
    .option('--columns <names>', 'of a table without a header: the names of its columns, as in id,name')
    .option('--literal-quotes', 'of a table: a quote is a character like any other')
    .option('--dry-run', 'check the file and show its first keys; write nothing')
    .option('--from-line <number>', 'leave out the lines before this one', wholeNumber(1), 1)
    .option('--partial', 'accept a part of an export, and ignore unknown members beside "key" and "value"');
  addSenderOptions(command)
    .addHelpText(
      'after',
      `
The file may be compressed with gzip. Its content tells the format:
  lines    {"key": ..., "value": ...} one after the other, as \`cairn export\` writes them
  array    [{"key": ..., "value": ...}, ...]
  object   {"a key": its value, ...}
  etcd     from \`etcdctl get --prefix '' -w json\`
  consul   from \`consul kv export\`
  csv      a table with a header, and commas, semicolons or tabs; tsv: with tabs
With --key, lines, arrays and tables hold plain records, such as those of mongoexport. Each record is one
value. Without it, a table has the columns key and value, or comes from \`cairn export --format csv\`.

Expired items are skipped. A key that exists gets the value of the file, and other keys stay. You can run an
import again: it writes the same values.

Examples:
  cairn import all.ndjson.gz
  cairn import users.json --key 'user:{id}' --dry-run
  cairn import prices.csv --key 'price:{sku}' --decimal comma
  consul kv export app/ | cairn import
  cairn import all.ndjson.gz --from-line 120001  go on where an import has stopped
  head -100 all.ndjson | cairn import --partial`,
    )
    .action((file: string | undefined, options: ImportOptions) => runImport(terminal, command, file ?? '-', options));
  addConnectionOptions(command);
}

function delimiterOf(text: string): string {
  if (text === 'tab' || text === String.raw`\t`) return '\t';
  if (/^[^"\r\n]$/u.test(text)) return text;
  throw new InvalidArgumentError('expected tab, or one character that is no quote and no line end');
}

async function runImport(terminal: Terminal, command: Command, file: string, options: ImportOptions): Promise<void> {
  sayIfTyped(terminal, file, 'one JSON object per line');
  const progress = await importProgress(terminal, file);
  if (options.dryRun === true) return dryRun(terminal, readItems(terminal, file, options, { progress }), progress);
  return writeLines(terminal, options, {
    file,
    read: (isAhead) => readItems(terminal, file, options, isAhead ? { isQuiet: true } : { progress }),
    positionOf,
    skipsExpired: true,
    startProgress: () => progress,
    importCommand: ['cairn import', ...readingFlags(command)].join(' '),
  });
}

/**
 * The options without which the rest of the file would be read in another way, as a shell takes
 * them.
 */
function readingFlags(command: Command): string[] {
  const names = new Set<string>(['format', 'duplicates', 'partial', ...FORMAT_OPTIONS]);
  return command.options.flatMap((option) => {
    const name = option.attributeName();
    if (!names.has(name) || command.getOptionValueSource(name) !== 'cli') return [];
    if (!option.required) return [option.long!];
    const text = String(command.getOptionValue(name));
    return [option.long!, /^[\w.:/-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`];
  });
}
