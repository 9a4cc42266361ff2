import { Option, type Command } from 'commander';
import { CairnError } from '../../../base/errors.ts';
import { withNameOf } from '../../../client/errors.ts';
import { jsonProblem } from '../../../encoding/codec/json-scan.ts';
import { parseLine, type ExportEnd, type OperationLine } from '../../../streams/backup/format/line-reader.ts';
import { withClient } from '../../connect/connection.ts';
import { addConnectionOptions } from '../../connect/connection-options.ts';
import { UsageError } from '../../exit-code.ts';
import { readLines, sayIfTyped } from '../../input/input.ts';
import { wholeNumber } from '../../input/numbers.ts';
import type { Line } from '../transfer/operation-sender.ts';
import { write, type Terminal } from '../../terminal/output.ts';
import { startProgress } from '../../terminal/progress.ts';
import { writeLines, type WriteOptions } from '../transfer/write-lines.ts';

type Options = WriteOptions & { readonly wholeExport?: true; readonly atomic?: true };

/** The most operations that a node takes in one request. */
const MAX_BATCH_SIZE = 10_000;
/** The most operations that a node accepts in one transaction. */
const MAX_ATOMIC_LINES = 1_000;

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const SPACE = 0x20;
const OPENING_BRACE = 0x7b;

export function defineBatch(batch: Command, terminal: Terminal): void {
  addSenderOptions(batch)
    .addOption(
      new Option('--atomic', 'write all lines in one transaction, or none; at most 1,000 lines').conflicts([
        'batchSize',
        'parallel',
      ]),
    )
    .option(
      '--whole-export',
      'detect a truncated export: fail unless the input ends with the closing line {"done":true,...}',
    )
    .addHelpText(
      'after',
      `
Each line is {"key": ..., "value": ...} or {"delete": key}. A "ttl" in seconds or an "expiresAt"
makes a key expire. Binary data has "keyBase64", and "valueBase64" with a "contentType".
Any other member is an error. For conditions, use \`cairn txn\`.

The file may come from \`cairn range\` or from an export by HTTP. An item that has expired leaves its
key absent. An HTTP export ends with a line that counts the others, and a wrong count is an error. With --whole-export
it is also an error when that line is missing, because the export was cut off.

Examples:
  cairn range user: | cairn batch --endpoints other:9090
  printf '%s\\n' '{"key":"a","value":1}' '{"delete":"b"}' | cairn batch
  cairn batch --atomic settings.ndjson            readers see all of it or nothing`,
    )
    .action((file: string | undefined, options: Options) => {
      const run = options.atomic === true ? runAtomicBatch : runPlainBatch;
      sayIfTyped(terminal, file ?? '-', 'one JSON object per line');
      return run(terminal, file ?? '-', options);
    });
  addConnectionOptions(batch);
}

export function addSenderOptions(command: Command): Command {
  return command
    .addOption(
      new Option('--batch-size <count>', 'number of operations to send in each request; capped at 10,000')
        .default(500)
        .argParser((text) => Math.min(wholeNumber(1)(text), MAX_BATCH_SIZE)),
    )
    .option('--parallel <count>', 'number of concurrent requests', wholeNumber(1), 8);
}

function runPlainBatch(terminal: Terminal, file: string, options: Options): Promise<void> {
  const isWholeExport = options.wholeExport === true;
  return writeLines(terminal, options, {
    file,
    read: (isAhead) => oneByOne(readOperations(file, terminal, isWholeExport && !isAhead)),
    positionOf: ({ number }) => `line ${number}`,
    skipsLocks: false,
    startProgress: () => startProgress(terminal, 'line', 0),
    importCommand: isWholeExport ? 'cairn import' : 'cairn import --partial',
  });
}

async function* oneByOne(lines: AsyncIterable<Line>): AsyncGenerator<Line[]> {
  for await (const line of lines) yield [line];
}

async function runAtomicBatch(terminal: Terminal, file: string, options: Options): Promise<void> {
  const lines: Line[] = [];
  for await (const line of readOperations(file, terminal, options.wholeExport === true)) {
    if (lines.length === MAX_ATOMIC_LINES) {
      throw new UsageError(`line ${line.number}: --atomic allows at most ${MAX_ATOMIC_LINES} lines`);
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

/**
 * Reads the operations of a file and checks that each export in it is complete. Throws a UsageError
 * that names the line.
 */
async function* readOperations(file: string, terminal: Terminal, isWholeExport: boolean): AsyncGenerator<Line> {
  let number = 0;
  /** Operations of the current export. A file may hold several exports. */
  let count = 0;
  let hasEnded = false;
  for await (const line of splitAtReturns(readLines(file, terminal))) {
    number++;
    if (isBlank(line)) continue;
    const parsed = parse(number, line);
    hasEnded = 'count' in parsed;
    if ('count' in parsed) {
      if (parsed.count !== count) {
        throw new UsageError(
          `line ${number}: the export should have ${parsed.count} lines before this closing line, but has ${count}`,
        );
      }
      count = 0;
      continue;
    }
    count++;
    yield { number, operation: parsed.operation, bytes: line.length };
  }
  if (isWholeExport && !hasEnded) {
    throw new UsageError('the last line is not {"done":true,...}: the export was cut off');
  }
}

/** A carriage return alone ends a line too, unless it is white space within one JSON value. */
async function* splitAtReturns(lines: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  for await (const line of lines) {
    const first = line.indexOf(CARRIAGE_RETURN);
    if (first === -1 || first >= line.length - 2 || jsonProblem(line, 0, line.length) === null) yield line;
    else for (const part of line.toString('latin1').split(/(?<=\r)(?!\n)/)) yield Buffer.from(part, 'latin1');
  }
}

/** Zero bytes are not blank, because a crash leaves them where a file had data. */
function isBlank(line: Buffer): boolean {
  if (line[0] !== OPENING_BRACE && line.includes(0)) return false;
  return line.every((byte) => byte <= SPACE) || (line[0] !== OPENING_BRACE && line.toString().trim() === '');
}

function parse(number: number, line: Buffer): OperationLine | ExportEnd {
  try {
    return parseLine(line);
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    const hint = line.at(-1) === LINE_FEED ? '' : ' (the input ends within this line: it may have been cut off)';
    throw new UsageError(`line ${number}: ${error.message}${hint}`, { cause: error });
  }
}
