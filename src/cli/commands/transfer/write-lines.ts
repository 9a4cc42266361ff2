/**
 * Writes the operations of a file, for `cairn batch` and `cairn import`, and says how far it has
 * come.
 */
import { stat } from 'node:fs/promises';
import { ALL_KEYS, covers, without } from '../../../base/key-ranges.ts';
import { putSpans, tryBatch } from '../../../client/bulk.ts';
import type { CairnClient } from '../../../client/index.ts';
import { withClient } from '../../connect/connection.ts';
import type { ConnectionOptions } from '../../connect/connection-options.ts';
import { beforeEndBySignal } from '../../process/end-signals.ts';
import { EXIT_CODES, exitCodeOf, missingRight, NotServingError } from '../../exit-code.ts';
import { isTyped } from '../../input/input.ts';
import { enableForImport, reservedKindOf } from '../etcd/keyspace-import.ts';
import { ImportLocks } from './import/import-locks.ts';
import { keyBytesOf, OperationSender, type Line } from './operation-sender.ts';
import { keyCell, say, write, type Terminal } from '../../terminal/output.ts';
import type { Progress } from '../../terminal/progress.ts';

export type WriteOptions = ConnectionOptions & {
  readonly batchSize: number;
  readonly parallel: number;
  readonly fromLine?: number;
};

export interface LineInput {
  /** `-` for stdin. */
  readonly file: string;
  /** `isAhead` is true for a first pass that only checks the rights. */
  read(isAhead: boolean): AsyncIterable<readonly Line[]>;
  /** Checks the lines against the cluster before they are written. */
  readonly guard?: (client: CairnClient, pages: AsyncIterable<readonly Line[]>) => AsyncIterable<readonly Line[]>;
  /** What messages call a line. */
  positionOf(this: void, line: Line): string;
  /** Whether the keys of locks and elections are left alone. */
  readonly skipsLocks: boolean;
  /** The progress is told the number of each line. */
  startProgress(): Progress;
  /** The command that reads the file in the same way, and takes `--from-line`. */
  readonly importCommand: string;
}

export async function writeLines(terminal: Terminal, options: WriteOptions, input: LineInput): Promise<void> {
  const { positionOf } = input;
  const goOn = (line: number): string => `\`${input.importCommand} --from-line ${line}\``;
  const name = (lines: readonly Line[]): string => nameOf(lines, positionOf);
  await withClient({ ...options, isBulk: true }, async (client) => {
    await checkRights(client, input);
    const progress = input.startProgress();
    const writer = { batch: tryBatch.bind(null, client), putSpans: putSpans.bind(null, client) };
    const sender = new OperationSender(writer, { ...options, name, mayRegroup: true }, (text) => say(terminal, text));
    const locks = input.skipsLocks ? new ImportLocks(client) : null;
    let problem: Error | null = null;
    let expired = 0;
    let enabling: Promise<void> | null = null;
    /** The sender has all lines before this one. More operations may follow in this line. */
    let number = options.fromLine ?? 1;
    const forgetSignals = beforeEndBySignal(() => {
      progress.stop();
      const line = Math.min(number, sender.firstUnanswered);
      // Typed input can't be resumed.
      if (!isTyped(terminal, input.file)) say(terminal, `stopped before the end. Continue with ${goOn(line)}`);
    });
    const add = async (lines: readonly Line[]): Promise<void> => {
      for (const line of lines) {
        ({ number } = line);
        const reserved = reservedKindOf(line);
        if (reserved !== null) {
          if (reserved === 'state') await (enabling ??= enableForImport(terminal, client));
          sender.skip(line);
        } else if (line.isExpired === true) {
          expired++;
          sender.skip(line);
        } else {
          const room = sender.add(line);
          if (room !== null) await room;
        }
        if (sender.isStopped) return;
        progress.update(number);
      }
    };
    try {
      const pages = input.guard?.(client, input.read(false)) ?? input.read(false);
      for await (const lines of locks?.without(pages, options.batchSize) ?? pages) {
        await add(lines);
        if (sender.isStopped) break;
      }
    } catch (error) {
      problem = error as Error;
    }
    // The lines before a wrong one are still written.
    await sender.finish();
    forgetSignals();
    progress.stop();
    locks?.report(terminal);
    const { written, failed } = sender;
    const lockCount = locks?.skipped.count && { locks: locks.skipped.count };
    if (problem === null || written + failed > 0) {
      await write(terminal, `${JSON.stringify({ written, failed, ...(expired > 0 && { expired }), ...lockCount })}\n`);
    }
    if (problem !== null) {
      if (written > 0)
        problem.message += `. ${written === 1 ? '1 key' : `${written} keys`} before it ${written === 1 ? 'was' : 'were'} written`;
      throw problem;
    }
    if (sender.isStopped) {
      throw new NotServingError(
        `stopped at line ${number}. Run the same command again: it writes every line once more. ` +
          `Or continue with ${goOn(sender.firstLeft)}`,
      );
    }
    if (failed > 0) throw new Error(`${failed} of ${written + failed} operations failed`);
  });
}

function nameOf(lines: readonly Line[], positionOf: (line: Line) => string): string {
  const [first, last] = [lines[0]!, lines.at(-1)!];
  if (lines.length === 1) return positionOf(first);
  if (first.number === last.number) return `${lines.length} keys from ${positionOf(first)} on`;
  return `${lines.length} lines from ${first.number} to ${last.number}`;
}

/**
 * Throws if the user may not write a key of the file. The file is read twice for this check only if the user has
 * limited rights. A pipe can't be read twice, so the nodes reject its requests one by one.
 */
async function checkRights(client: CairnClient, input: LineInput): Promise<void> {
  const { file } = input;
  if (file === '-' || (await stat(file).catch(() => null))?.isFile() !== true) return;
  const { write: writable } = await client.rights();
  if (without(ALL_KEYS, writable).length === 0) return;
  try {
    const pages = input.read(true);
    for await (const lines of input.skipsLocks ? new ImportLocks(null).without(pages) : pages) {
      for (const line of lines) {
        const key = keyBytesOf(line.operation);
        if (covers(writable, key) || line.isExpired === true || reservedKindOf(line) !== null) continue;
        throw missingRight('write', `write the key ${JSON.stringify(keyCell(key))} of ${input.positionOf(line)}`);
      }
    }
  } catch (error) {
    // The lines before a wrong one are written, and it is reported then.
    if (exitCodeOf(error) !== EXIT_CODES.usage) throw error;
  }
}
