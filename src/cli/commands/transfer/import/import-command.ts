import { InvalidArgumentError, Option, type Command } from 'commander';
import { shellWord } from '../../../../encoding/text/shell-word.ts';
import { valueProblem } from '../../../../database/commands/write-limits.ts';
import { jsonProblem } from '../../../../encoding/codec/json-scan.ts';
import { MAX_USER_KEY_BYTES } from '../../../../storage/lsm/row-key.ts';
import { UsageError } from '../../../exit-code.ts';
import { repeated } from '../../../input/repeated-flags.ts';
import type { Progress } from '../../../terminal/progress.ts';
import { addSenderOptions } from '../../data/batch-command.ts';
import { addConnectionOptions } from '../../../connect/connection-options.ts';
import { sayIfTyped } from '../../../input/input.ts';
import { wholeNumber } from '../../../input/numbers.ts';
import { jsonObject, keyMembers, say, valueMembers, warn, write, type Terminal } from '../../../terminal/output.ts';
import { reservedKindOf } from '../../etcd/keyspace-import.ts';
import { keyBytesOf } from '../operation-sender.ts';
import { writeLines, type WriteOptions } from '../write-lines.ts';
import { positionText, type Item } from './format.ts';
import { FORMATS } from './formats.ts';
import { ImportLocks } from './import-locks.ts';
import { importProgress } from './import-progress.ts';
import { KeyTemplate } from './key-template.ts';
import { untilReplacement } from './numbered-keys.ts';
import { FORMAT_OPTIONS, readItems, type ItemOptions } from './read-items.ts';

type ImportOptions = WriteOptions & ItemOptions & { readonly dryRun?: true };

const SHOWN_KEYS = 10;
const MAX_SHOWN_VALUE_BYTES = 2_000;
/** The default of a node's --max-value-mb, and its upper limit. */
const DEFAULT_VALUE_BYTES = 1 << 20;
const MAX_VALUE_BYTES = 16 << 20;

export function defineImport(command: Command, terminal: Terminal): void {
  command
    .addOption(
      new Option('--format <name>', 'format of the file; detected from its content by default').choices(
        Object.keys(FORMATS),
      ),
    )
    .option(
      '--key <template>',
      "store each JSON object or table row under a key built from its fields, as in 'user:{id}'; " +
        '{#row} is the row number',
    )
    .option(
      '--records <path>',
      'for a JSON object around a list: the path to the list, such as data, or on into its elements, such as rows.doc',
    )
    .addOption(
      new Option(
        '--duplicates <rule>',
        'what to do if a key appears twice in the file, or if a key with {#row} exists with another value ' +
          '(default: "last" keeps the last value; with --key the default is "error")',
      ).choices(['error', 'last']),
    )
    .addOption(
      new Option(
        '--leased <rule>',
        'whether to import or skip keys that have an etcd lease; imported keys lose the lease and never expire',
      ).choices(['keep', 'skip']),
    )
    .addOption(
      new Option(
        '--extended-json <rule>',
        "how to store MongoDB's wrappers such as $date and $oid: " +
          '"unwrap" converts them to plain strings and numbers, "keep" leaves them unchanged',
      ).choices(['unwrap', 'keep']),
    )
    .option(
      '--delimiter <character>',
      'for CSV: the character between cells, or "tab"; detected from the header by default',
      delimiterOf,
    )
    .addOption(
      new Option(
        '--decimal <sign>',
        'for CSV: whether a point or a comma is the decimal separator; the other one separates thousands',
      ).choices(['point', 'comma']),
    )
    .option(
      '--text <columns>',
      'for CSV: columns to store as text even if they look like numbers, such as zip,phone',
      repeated(String),
    )
    .option(
      '--json <columns>',
      'for CSV: columns to parse as booleans or other JSON, such as active,tags',
      repeated(String),
    )
    .option(
      '--number <columns>',
      'for CSV: columns to parse as formatted numbers, such as (3), $5 or 7%; cells without digits become null',
      repeated(String),
    )
    .option('--columns <names>', 'for CSV without a header row: the names of the columns, such as id,name')
    .option('--literal-quotes', 'for CSV: treat quotes as ordinary characters')
    .option('--dry-run', 'check the file and show its first keys; write nothing')
    .option(
      '--from-line <number>',
      'skip the lines before this line number, to continue an interrupted import',
      wholeNumber(1),
      1,
    )
    .option('--partial', 'accept an incomplete export file, or the output of `cairn range`');
  addSenderOptions(command)
    .addHelpText(
      'after',
      `
The file may be compressed with gzip. The format is detected from the content:
  lines    {"key": ..., "value": ...} one after the other, as \`cairn export\` writes them
  array    [{"key": ..., "value": ...}, ...]
  object   {"a key": its value, ...}
  etcd     from \`etcdctl get --prefix '' -w json\`
  consul   from \`consul kv export\`
  csv      a table with a header, and commas, semicolons or tabs; tsv: with tabs
With --key, each JSON object or table row is stored whole as one value. Use it for mongoexport.
The items of an export keep their values, and --key only gives them new keys.
Without --key, a table has the columns key and value, or comes from \`cairn export --format csv\`.

Expired items, locks and elections are skipped. A key that exists gets the value of the file, and other keys stay.
You can run an import again: it writes the same values. With {#row}, a key that exists with another value is an error.

Examples:
  cairn import all.ndjson.gz
  cairn import users.json --key 'user:{id}' --dry-run
  cairn import prices.csv --key 'price:{sku}' --decimal comma
  cairn import users.csv --key 'user:{id}' --json active,tags
  cairn import birds.csv --key 'bird:{#row}'
  mongoexport -d shop -c orders | cairn import --key 'order:{_id}' --extended-json unwrap
  cairn export user: | cairn import --key 'v2:{key}'
  cairn import all_docs.json --records rows.doc --key 'doc:{_id}'
  consul kv export app/ | cairn import
  cairn import all.ndjson.gz --from-line 120001  continue where an import has stopped
  head -100 all.ndjson | cairn import --partial`,
    )
    .action((file: string | undefined, options: ImportOptions) => runImport(terminal, command, file ?? '-', options));
  addConnectionOptions(command);
}

function delimiterOf(text: string): string {
  if (text === 'tab' || text === String.raw`\t`) return '\t';
  if (/^[^"\r\n]$/u.test(text)) return text;
  throw new InvalidArgumentError('expected tab, or one character other than a quote or a line break');
}

async function runImport(terminal: Terminal, command: Command, file: string, options: ImportOptions): Promise<void> {
  sayIfTyped(terminal, file, 'one JSON object per line');
  const progress = await importProgress(terminal, file);
  if (options.dryRun === true) return dryRun(terminal, readItems(terminal, file, options, { progress }), progress);
  const template = options.key === undefined ? null : new KeyTemplate(options.key);
  const isGuarded = template?.hasRowNumber === true && options.duplicates !== 'last';
  return writeLines(terminal, options, {
    file,
    read: (isAhead) => readItems(terminal, file, options, isAhead ? { isQuiet: true } : { progress }),
    positionOf: positionText,
    ...(isGuarded && {
      guard: (client, pages) => untilReplacement(terminal, client, template.prefix, pages, options.batchSize),
    }),
    skipsLocks: true,
    startProgress: () => progress,
    importCommand: ['cairn import', ...readingFlags(command)].join(' '),
  });
}

/**
 * The options without which the rest of the file would be read in another way, as a shell takes
 * them.
 */
function readingFlags(command: Command): string[] {
  const names = new Set<string>(['format', 'duplicates', 'partial', 'extendedJson', ...FORMAT_OPTIONS]);
  return command.options.flatMap((option) => {
    const name = option.attributeName();
    if (!names.has(name) || command.getOptionValueSource(name) !== 'cli') return [];
    if (!option.required) return [option.long!];
    return [option.long!, shellWord(String(command.getOptionValue(name)))];
  });
}

/**
 * Reads and checks all items, and prints the first ones as lines of an export. It needs no node.
 */
async function dryRun(terminal: Terminal, pages: AsyncIterable<readonly Item[]>, progress: Progress): Promise<void> {
  const shown: string[] = [];
  const locks = new ImportLocks(null);
  let count = 0;
  let expired = 0;
  let largestBytes = 0;
  try {
    for await (const items of locks.without(pages)) {
      for (const item of items) {
        if (reservedKindOf(item) !== null) continue;
        checkKey(item);
        if (item.isExpired !== true) largestBytes = Math.max(largestBytes, checkValue(item));
        if (item.isExpired === true) expired++;
        else if (++count <= SHOWN_KEYS) shown.push(`${lineOf(item)}\n`);
        progress.update(item.number);
      }
    }
  } finally {
    progress.stop();
    await write(terminal, shown.join(''));
  }
  locks.report(terminal);
  if (largestBytes > DEFAULT_VALUE_BYTES) {
    const flag = `--max-value-mb ${Math.ceil(largestBytes / (1 << 20))}`;
    warn(terminal, `the largest value has ${largestBytes} bytes, so the nodes need at least ${flag}`);
  }
  const skipped = expired === 0 ? '' : `, and skip ${expired} that expired`;
  say(terminal, `dry run: an import would write ${count} ${count === 1 ? 'key' : 'keys'}${skipped}`);
}

function checkKey(item: Item): void {
  const { length } = keyBytesOf(item.operation);
  if (length >= 1 && length <= MAX_USER_KEY_BYTES) return;
  throw new UsageError(`${positionText(item)}: expected a key of 1 to ${MAX_USER_KEY_BYTES} bytes, found ${length}`);
}

/** Throws for a value that no node accepts. Returns its size. */
function checkValue(item: Item): number {
  if (!('bytes' in item.operation)) return 0;
  const { bytes, contentType } = item.operation;
  const problem =
    valueProblem(bytes.length, MAX_VALUE_BYTES) ??
    (contentType === 'application/json' ? jsonProblem(bytes, 0, bytes.length) : null);
  if (problem !== null) throw new UsageError(`${positionText(item)}: ${problem.message}`);
  return bytes.length;
}

function lineOf({ operation }: Item): string {
  const key = keyMembers(keyBytesOf(operation));
  if ('delete' in operation) return jsonObject({ delete: key['key'], deleteBase64: key['keyBase64'] });
  const { bytes, contentType = 'application/octet-stream' } =
    'bytes' in operation
      ? operation
      : { bytes: Buffer.from(JSON.stringify(operation.value)), contentType: 'application/json' };
  return jsonObject({
    ...key,
    ...(bytes.length > MAX_SHOWN_VALUE_BYTES
      ? { valueBytes: String(bytes.length) }
      : valueMembers({ bytes, contentType, revision: 0 })),
    ttl: operation.ttlSeconds?.toString(),
    expiresAt: operation.expiresAt && JSON.stringify(operation.expiresAt),
  });
}
