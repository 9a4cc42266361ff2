import { Option, type Command } from 'commander';
import { withNameOf } from '../../../client/errors.js';
import { readOperations } from './batch-input.js';
import { withClient } from '../../connect/connection.js';
import { addConnectionOptions } from '../../connect/connection-options.js';
import { UsageError } from '../../exit-code.js';
import { sayIfTyped } from '../../input/input.js';
import { wholeNumber } from '../../input/numbers.js';
import type { Line } from '../transfer/operation-sender.js';
import { write, type Terminal } from '../../terminal/output.js';
import { startProgress } from '../../terminal/progress.js';
import { writeLines, type WriteOptions } from '../transfer/write-lines.js';

type Options = WriteOptions & { readonly wholeExport?: true; readonly atomic?: true };

/** The most operations that a node takes in one request. */
const MAX_BATCH_SIZE = 10_000;
/** The most operations that a node accepts in one transaction. */
const MAX_ATOMIC_LINES = 1_000;
const ONE_PER_LINE = 'one JSON object per line';

export function defineBatch(batch: Command, terminal: Terminal): void {
  addSenderOptions(batch)
    .addOption(
      new Option('--atomic', 'write all lines in one transaction, or none; at most 1,000 lines').conflicts([
        'batchSize',
        'parallel',
      ]),
    )
    .option('--whole-export', 'fail unless the input ends with {"done":true,...}, as an HTTP export does')
    .addHelpText(
      'after',
      `
Each line is {"key": ..., "value": ...} or {"delete": key}. A "ttl" in seconds or an "expiresAt"
makes a key expire. Binary data has "keyBase64", and "valueBase64" with a "contentType".
Other members are ignored, with a warning. A condition such as "ifRevision" is an error.

The file may come from \`cairn range\` or from an export by HTTP. An item that has expired leaves its
key absent. An HTTP export ends with a line that counts the others, and a wrong count is an error. With --whole-export
it is also an error when that line is missing, because the export was cut off.

Examples:
  cairn range user: | cairn batch --endpoints other:9090
  printf '%s\\n' '{"key":"a","value":1}' '{"delete":"b"}' | cairn batch
  cairn batch --atomic settings.ndjson            readers see all of it or nothing`,
    )
    .action((file: string | undefined, options: Options) => runBatch(terminal, file ?? '-', options));
  addConnectionOptions(batch);
}

export function addSenderOptions(command: Command): Command {
  return command
    .addOption(
      new Option('--batch-size <count>', 'operations in one request; more than 10,000 count as 10,000')
        .default(500)
        .argParser((text) => Math.min(wholeNumber(1)(text), MAX_BATCH_SIZE)),
    )
    .option('--parallel <count>', 'requests at the same time', wholeNumber(1), 8);
}

async function runBatch(terminal: Terminal, file: string, options: Options): Promise<void> {
  if (options.atomic === true) await runAtomicBatch(terminal, file, options);
  else await runPlainBatch(terminal, file, options);
}

function runPlainBatch(terminal: Terminal, file: string, options: Options): Promise<void> {
  const isWholeExport = options.wholeExport === true;
  sayIfTyped(terminal, file, ONE_PER_LINE);
  return writeLines(terminal, options, {
    file,
    read: (isAhead) => oneByOne(readOperations(file, terminal, isWholeExport && !isAhead, { isQuiet: isAhead })),
    positionOf: ({ number }) => `line ${number}`,
    skipsExpired: false,
    startProgress: () => startProgress(terminal, 'line', 0),
    importCommand: isWholeExport ? 'cairn import' : 'cairn import --partial',
  });
}

async function* oneByOne(lines: AsyncIterable<Line>): AsyncGenerator<Line[]> {
  for await (const line of lines) yield [line];
}

async function runAtomicBatch(terminal: Terminal, file: string, options: Options): Promise<void> {
  sayIfTyped(terminal, file, ONE_PER_LINE);
  const lines: Line[] = [];
  for await (const line of readOperations(file, terminal, options.wholeExport === true)) {
    if (lines.length === MAX_ATOMIC_LINES) {
      throw new UsageError(`line ${line.number}: expected at most ${MAX_ATOMIC_LINES} lines with --atomic, found more`);
    }
    lines.push(line);
  }
  if (lines.length > 0) {
    const success = lines.map(({ operation }) => operation);
    // Uses `txn` instead of `batch`, because a key may occur in several lines, and the last line must win.
    await withClient(options, (client) => client.txn({ success })).catch((error: unknown) => {
      throw withNameOf(error, (position) => `line ${lines[position]!.number}`);
    });
  }
  await write(terminal, `${JSON.stringify({ written: lines.length, failed: 0 })}\n`);
}
