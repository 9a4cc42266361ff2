import { InvalidArgumentError, Option, type Command } from 'commander';
import { setTimeout as after } from 'node:timers/promises';
import { MAX_PARTITIONS, type NodeSplitProgress, type SplitProgress } from '../../../../base/split-json.ts';
import { AuthError, ConflictError } from '../../../../client/errors.ts';
import * as calls from '../../../../client/management/calls.ts';
import { sizeText } from '../../../../client/management/size-text.ts';
import { copiedPercent, describeSplit, partitionCount } from '../../../../client/management/split-text.ts';
import {
  addManagementOptions,
  callManagement,
  fetchCluster,
  requireAdmin,
  type ManagementOptions,
} from '../../../connect/call-management.ts';
import { messageOf, NotServingError, UsageError } from '../../../exit-code.ts';
import { wholeNumber } from '../../../input/numbers.ts';
import { say, table, write, type Terminal } from '../../../terminal/output.ts';
import { startProgress, type Progress } from '../../../terminal/progress.ts';
import { confirm } from '../../../terminal/questions.ts';
import { splitLines } from './render.ts';

type Options = ManagementOptions & {
  readonly partitions?: number;
  readonly cancel?: true;
  readonly automatic?: 'on' | 'off';
  readonly wait: boolean;
  readonly yes?: true;
  readonly json?: true;
};

const POLL_MS = 500;
/** A split survives the restart of any node, so the wait does too. */
const MAX_SILENCE_MS = 300_000;
/** The switch itself may interrupt a request, which is not worth a message. */
const QUIET_SILENCE_MS = 3000;
/** Without a terminal, progress is printed as lines. */
const PROGRESS_LINE_INTERVAL_MS = 10_000;

export function defineSplit(cluster: Command, terminal: Terminal): void {
  const command = cluster
    .command('split')
    .description('split the partitions into more, or show a split in progress; a split cannot be undone')
    .addOption(
      new Option('--partitions <count>', `the new number of partitions: a power of two, up to ${MAX_PARTITIONS}`)
        .argParser(powerOfTwo)
        .conflicts(['cancel', 'automatic']),
    )
    .option('--no-wait', 'do not wait for the end of the split; it continues in the background')
    .option('-y, --yes', 'do not ask for confirmation')
    .addOption(new Option('--cancel', 'cancel the split in progress').conflicts('automatic'))
    .addOption(
      new Option('--automatic <state>', 'whether the cluster splits by itself as it grows').choices(['on', 'off']),
    )
    .option('--json', 'the same as -o json')
    .addHelpText(
      'after',
      `
A new cluster splits by itself when it grows beyond three nodes. A single further node may be
a replacement, so its split begins only after an hour, unless you start it with --partitions.
Each node copies its data in the background, which needs as much free disk space as its tables
take. Then requests wait for a few seconds. A split needs every node, and waits while one is down.

A change needs an administrator. Ctrl-C does not stop a split. The exit code is 4 if the split is
refused or cancelled, and 6 if the node does not respond for ${MAX_SILENCE_MS / 60_000} minutes.

Examples:
  cairn cluster split                     the number of partitions, and the progress of a split
  cairn cluster split --partitions 16
  cairn cluster split --cancel
  cairn cluster split --automatic off     also cancels an automatic split`,
    )
    .action(runSplit.bind(null, terminal));
  addManagementOptions(command).setOptionValue('mayOmitToken', true);
}

function powerOfTwo(text: string): number {
  const count = wholeNumber(1, MAX_PARTITIONS)(text);
  if (!Number.isInteger(Math.log2(count)))
    throw new InvalidArgumentError('expected a power of two, such as 4, 8 or 16');
  return count;
}

async function runSplit(terminal: Terminal, options: Options): Promise<void> {
  const progress = await execute(terminal, options);
  const output = options.json === true ? 'json' : options.output;
  if (output === 'json') await write(terminal, `${JSON.stringify(progress)}\n`);
  else await write(terminal, output === 'raw' ? `${progress.partitions}\n` : renderProgress(progress));
}

async function execute(terminal: Terminal, options: Options): Promise<SplitProgress> {
  const { partitions, cancel, automatic, wait } = options;
  if (!wait && partitions === undefined) throw new UsageError('--no-wait needs --partitions');
  const isChange = partitions !== undefined || cancel === true || automatic !== undefined;
  const status = fetchCluster(options);
  const { splits } = await (isChange ? requireAdmin(status, 'managing splits') : status);
  if (cancel === true) return callManagement(options, calls.cancelSplit);
  if (automatic !== undefined) return callManagement(options, calls.setAutomaticSplits(automatic === 'on'));
  if (partitions === undefined) return callManagement(options, calls.getSplit);

  const { partitions: current, split } = splits!;
  if (partitions > current && partitions !== split?.partitions) {
    say(terminal, 'A split cannot be undone. Until it ends, each node needs free disk space for a copy of its tables.');
    const question = `Split ${partitionCount(current)} into ${partitions}?`;
    await confirm(terminal, options, question);
  }
  const begun = await callManagement(options, calls.beginSplit(partitions));
  return wait ? followSplit(terminal, options, partitions, begun) : begun;
}

/** Shows the progress until the cluster has at least this many partitions. */
async function followSplit(
  terminal: Terminal,
  options: Options,
  partitions: number,
  begun: SplitProgress,
): Promise<SplitProgress> {
  let progress = begun;
  let bar: Progress | null = null;
  let printed = { text: '', atMs: 0 };
  const print = (text: string): void => {
    bar?.stop();
    bar = null;
    say(terminal, text);
  };
  try {
    while (progress.partitions < partitions) {
      const { split, nodes } = progress;
      if (split === null || split.partitions < partitions) {
        throw new ConflictError('split_refused', `the split into ${partitions} partitions was cancelled`, 'refused');
      }
      // Every split waits for a moment, while the nodes are checked.
      const text = split.stage === 'waiting' && split.problem === undefined ? printed.text : describeSplit(split);
      const isLineDue = terminal.stderr.isTTY !== true && performance.now() - printed.atMs >= PROGRESS_LINE_INTERVAL_MS;
      if (text !== printed.text || (isLineDue && split.stage === 'copying')) {
        print(text === printed.text ? `${copiedPercent(nodes)}% copied` : text);
        printed = { text, atMs: performance.now() };
      }
      if (split.stage === 'copying') (bar ??= startProgress(terminal, 'copying', 100)).update(copiedPercent(nodes));
      progress = await poll(options, print);
    }
    return progress;
  } finally {
    bar?.stop();
  }
}

async function poll(options: Options, print: (text: string) => void): Promise<SplitProgress> {
  const startedMs = performance.now();
  let isReported = false;
  for (;;) {
    await after(POLL_MS);
    try {
      return await callManagement(options, calls.getSplit);
    } catch (error) {
      if (error instanceof AuthError || error instanceof UsageError) throw error;
      const silentMs = performance.now() - startedMs;
      if (silentMs > MAX_SILENCE_MS) {
        throw new NotServingError(`${messageOf(error)}; the split is not cancelled: see \`cairn cluster split\``);
      }
      if (isReported || silentMs < QUIET_SILENCE_MS) continue;
      print(`${messageOf(error)}; retrying`);
      isReported = true;
    }
  }
}

function renderProgress(progress: SplitProgress): string {
  const { partitions, split, nodes } = progress;
  const summary = `${partitionCount(partitions)}\n${splitLines(progress, nodes)}`;
  return split === null ? summary : `${summary}\n${table(['NODE', 'STATE', 'COPIED', 'PROBLEM'], nodes.map(rowOf))}`;
}

function rowOf({ id, state, copiedBytes, totalBytes, problem = '-' }: NodeSplitProgress): string[] {
  const hasCopy = state !== 'idle' && state !== 'not_reached';
  const copied = hasCopy ? `${sizeText(copiedBytes)} of ${sizeText(totalBytes)}` : '-';
  return [id, state.replaceAll('_', ' '), copied, problem];
}
