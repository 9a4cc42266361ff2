import { stat } from 'node:fs/promises';
import { Option, type Command } from 'commander';
import { ALL_KEYS, covers, without } from '../base/key-ranges.js';
import { withNameOf } from '../client/errors.js';
import type { CairnClient } from '../client/index.js';
import { readOperations } from './batch-input.js';
import { withClient } from './connection.js';
import { addConnectionOptions, type ConnectionOptions } from './connection-options.js';
import { beforeEndBySignal } from './end-signals.js';
import { NotServingError, UsageError } from './exit-code.js';
import { isTyped, sayIfTyped } from './input.js';
import { missingRight } from './missing-right.js';
import { wholeNumber } from './numbers.js';
import { OperationSender, type Line } from './operation-sender.js';
import { keyCell, say, write, type Terminal } from './output.js';
import { startProgress } from './progress.js';

export type BatchOptions = ConnectionOptions & {
  readonly batchSize: number;
  readonly parallel: number;
  readonly wholeExport?: true;
  readonly fromLine?: number;
  /** Otherwise they leave their keys absent. */
  readonly skipsExpired?: true;
};

type Options = BatchOptions & { readonly atomic?: true };

/** The most operations that a node takes in one request. */
const MAX_BATCH_SIZE = 10_000;
/** The most that it takes in one transaction. */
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
    .addOption(new Option('--parallel <count>', 'requests at the same time').default(8).argParser(wholeNumber(1)));
}

async function runBatch(terminal: Terminal, file: string, options: Options): Promise<void> {
  if (options.atomic === true) await runAtomicBatch(terminal, file, options);
  else await writeLines(terminal, file, options);
}

/** Carries out the operations in the lines of a file, from line `fromLine` on. */
export async function writeLines(terminal: Terminal, file: string, options: BatchOptions): Promise<void> {
  const { wholeExport = false, fromLine = 1, skipsExpired = false } = options;
  sayIfTyped(terminal, file, ONE_PER_LINE);
  await withClient({ ...options, isBulk: true }, async (client) => {
    await checkRights(client, terminal, file, options);
    const progress = startProgress(terminal, 'line', 0);
    const sender = new OperationSender(client, options, (text) => say(terminal, text));
    let number = 0;
    let problem: Error | null = null;
    let expired = 0;
    /** The sender has all lines before this one. */
    let next = fromLine;
    const goOn = (line: number): string => `\`cairn import${wholeExport ? '' : ' --partial'} --from-line ${line}\``;
    const forgetSignals = beforeEndBySignal(() => {
      progress.stop();
      const line = Math.min(next, sender.firstUnanswered);
      // Nobody can go on with lines that were typed.
      if (!isTyped(terminal, file)) say(terminal, `stopped before the end. Go on with ${goOn(line)}`);
    });
    try {
      for await (const line of readOperations(file, terminal, wholeExport, { fromLine })) {
        ({ number } = line);
        if (skipsExpired && hasExpired(line)) expired++;
        else await sender.add(line);
        if (sender.isStopped) break;
        next = number + 1;
        progress.update(number);
      }
    } catch (error) {
      problem = error as Error;
    }
    // The lines before a wrong one are still written.
    await sender.finish();
    forgetSignals();
    progress.stop();
    const { written, failed } = sender;
    if (problem === null || written + failed > 0) {
      await write(terminal, `${JSON.stringify({ written, failed, ...(expired > 0 && { expired }) })}\n`);
    }
    if (problem !== null) throw problem;
    if (sender.isStopped) {
      throw new NotServingError(
        `stopped at line ${number}. Run the same command again: it writes every line once more. ` +
          `Or go on with ${goOn(sender.firstLeft)}`,
      );
    }
    if (failed > 0) throw new Error(`${failed} of ${written + failed} operations failed`);
  });
}

/**
 * Throws if the user may not write a key of the file. Only the file of a user with limited rights is read twice
 * for this. A pipe can't be, so there each request is refused by itself.
 */
async function checkRights(
  client: CairnClient,
  terminal: Terminal,
  file: string,
  options: BatchOptions,
): Promise<void> {
  if (file === '-' || (await stat(file).catch(() => null))?.isFile() !== true) return;
  const { write: writable } = await client.rights();
  if (without(ALL_KEYS, writable).length === 0) return;
  const { fromLine = 1 } = options;
  try {
    for await (const line of readOperations(file, terminal, false, { fromLine, isQuiet: true })) {
      const { operation } = line;
      const key = Buffer.from('delete' in operation ? operation.delete : operation.put);
      if (covers(writable, key) || (options.skipsExpired === true && hasExpired(line))) continue;
      throw missingRight('write', `write the key ${JSON.stringify(keyCell(key))} of line ${line.number}`);
    }
  } catch (error) {
    // The lines before a wrong one are written, and it is reported then.
    if (!(error instanceof UsageError)) throw error;
  }
}

function hasExpired({ operation }: Line): boolean {
  return 'put' in operation && operation.expiresAt !== undefined && operation.expiresAt.getTime() <= Date.now();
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
    // Not `batch`: a key may be in several lines, of which the last one counts.
    await withClient(options, (client) => client.txn({ success })).catch((error: unknown) => {
      throw withNameOf(error, (position) => `line ${lines[position]!.number}`);
    });
  }
  await write(terminal, `${JSON.stringify({ written: lines.length, failed: 0 })}\n`);
}
