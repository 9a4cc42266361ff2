import type { Command } from 'commander';
import {
  LOAD_LISTS,
  LOAD_MEASURES,
  MAX_LOAD_ENTRIES,
  MAX_LOAD_SECONDS,
  type LoadCounts,
  type LoadEntry,
  type LoadJson,
} from '../../../base/diagnosis-json.ts';
import { sizeText } from '../../../client/management/size-text.ts';
import { observeLoad } from '../../../client/management/calls.ts';
import { HIDDEN, HIDDEN_NOTE, LOAD_TITLES, loadName, rateText } from '../../../client/management/diagnosis-text.ts';
import { addManagementOptions, callManagement, type ManagementOptions } from '../../connect/call-management.ts';
import { NotServingError, UsageError } from '../../exit-code.ts';
import { LONGEST_TIMER_MS, positiveSeconds, wholeNumber } from '../../input/numbers.ts';
import { cell, clipToWidth, printable, rawRows, say, table, write, type Terminal } from '../../terminal/output.ts';
import { ownSequence } from '../../terminal/terminal-guard.ts';
import { setTimeout as after } from 'node:timers/promises';
import { unreachableLines, warnOfUnreachable } from './node-answers.ts';

type Options = ManagementOptions & { readonly duration?: number; readonly limit?: number; readonly once?: true };

interface Screen {
  readonly rows?: number;
  readonly columns?: number;
}

const REPORT = { seconds: 5, limit: 5 };
const REFRESH_SECONDS = 2;
const CLEAR_SCREEN = '\x1b[H\x1b[2J';
const MEASURES = ['REQUESTS/S', 'SHARE', 'BYTES/S', 'CONFLICTS/S'];

export function defineTop(top: Command, terminal: Terminal): void {
  top
    .option(
      '--duration <duration>',
      `how long to observe, up to 1m (default: ${REPORT.seconds}s, or ${REFRESH_SECONDS}s between refreshes)`,
      positiveSeconds,
    )
    .option(
      '--limit <count>',
      `show this many names by requests, by bytes and by conflicts (default: ${REPORT.limit}, or what fits)`,
      wholeNumber(1, MAX_LOAD_ENTRIES),
    )
    .option('--once', 'print one report, also at a terminal')
    .addHelpText(
      'after',
      `
Observes the requests on all ports of all nodes. At a terminal, the report refreshes until Ctrl-C.
The counts are estimates: a busy node samples its requests. Bytes include requests, responses and the events
of watches. A conflict is a failed comparison of a transaction, or a failed condition of a write.

The command needs the right "metrics". It shows only the keys and prefixes that you may read.
Administrators see all keys and user names.

Examples:
  cairn top
  cairn top --once --duration 10s --limit 20
  cairn top -o json                              one report, with sums instead of rates`,
    )
    .action(runTop.bind(null, terminal));
  addManagementOptions(top);
}

async function runTop(terminal: Terminal, options: Options): Promise<void> {
  const { duration = REPORT.seconds } = options;
  if (!Number.isInteger(duration) || duration > MAX_LOAD_SECONDS)
    throw new UsageError(`--duration: expected whole seconds from 1 to ${MAX_LOAD_SECONDS}, found ${duration}`);
  if (options.output === 'table' && terminal.stdout.isTTY === true && options.once !== true)
    return refresh(terminal, options);
  const load = await observe(options, duration, options.limit ?? REPORT.limit);
  warnOfUnreachable(terminal, load);
  if (options.output === 'json') return write(terminal, `${JSON.stringify(load)}\n`);
  if (options.output === 'table') return write(terminal, reportOf(load));
  const rows = LOAD_LISTS.flatMap((list) =>
    load[list].map((entry) => [
      LOAD_TITLES[list],
      loadName(list, entry),
      ...[entry.requests, entry.bytes, entry.conflicts].map(String),
    ]),
  );
  return write(terminal, rawRows(rows));
}

/** After the first report, an outage does not end the command: that is when an operator needs it. */
async function refresh(terminal: Terminal, options: Options): Promise<never> {
  const { duration: seconds = REFRESH_SECONDS } = options;
  const screen = terminal.stdout as Screen;
  say(terminal, `observing the cluster for ${seconds} s; Ctrl-C ends`);
  for (let isFirst = true; ; isFirst = false) {
    let text: string;
    try {
      text = screenOf(await observe(options, seconds, options.limit ?? REPORT.limit), screen, options.limit);
    } catch (error) {
      if (isFirst || !(error instanceof NotServingError)) throw error;
      text = `${printable(error.message)}; trying again\n`;
      await after(1000 * seconds);
    }
    await write(terminal, ownSequence(terminal.stdout, CLEAR_SCREEN) + text);
  }
}

/**
 * Fits the report to the screen, because lines that wrap or scroll would push its beginning out of sight. The blank
 * lines give way first, and then the last names of each list, unless the user has chosen a `limit`.
 */
export function screenOf(load: LoadJson, { rows, columns }: Screen, limit?: number): string {
  // The cursor needs the last row.
  const [height, width] = [(rows || Infinity) - 1, columns || Infinity];
  const linesOf = (count: number): string[] => [
    ...unreachableLines(load),
    ...reportOf(load, count).trimEnd().split('\n'),
  ];
  let lines = linesOf(Infinity);
  for (let count = limit ?? REPORT.limit; lines.length > height && count >= (limit ?? 1); count--)
    lines = linesOf(count).filter((line) => line !== '');
  const last = lines.length > height ? `${lines.length - height} more lines: enlarge the terminal, or use --once` : '';
  const clipped = (line: string): string =>
    clipToWidth(line, width) === line ? line : `${clipToWidth(line, width - 1)}\u2026`;
  return [...lines.slice(0, height), last].map(clipped).join('\n');
}

function observe(options: Options, seconds: number, limit: number): Promise<LoadJson> {
  const timeoutMs = Math.min(LONGEST_TIMER_MS, options.timeoutMs + 1000 * seconds);
  return callManagement({ ...options, timeoutMs }, observeLoad(seconds, limit));
}

/** Each list has its first `limit` names by each measure. */
function reportOf(load: LoadJson, limit = Infinity): string {
  const { seconds, total, nodes } = load;
  if (total.requests === 0 && total.bytes === 0) return `no requests in ${seconds} s\n`;
  const cellsOf = ({ requests, bytes, conflicts }: LoadCounts): string[] => [
    rateText(requests, seconds),
    `${Math.round((100 * requests) / Math.max(1, total.requests))}%`,
    sizeText(bytes / seconds),
    rateText(conflicts, seconds),
  ];
  const [requests, , bytes, conflicts] = cellsOf(total);
  const byNode = nodes.map((node) => `${node.nodeId} ${cellsOf(node)[1]}`).join(', ');
  const lists = LOAD_LISTS.filter((list) => load[list].length > 0);
  const rows = lists.flatMap((list) => [
    [],
    [...MEASURES, LOAD_TITLES[list].toUpperCase()],
    ...firstOf(load[list], limit).map((entry) => [...cellsOf(entry), loadName(list, entry)]),
  ]);
  const [, header = [], ...rest] = rows;
  const hasHidden = rows.some((row) => row.at(-1) === HIDDEN);
  return (
    `Estimates over ${seconds} s: ${requests} requests/s, ${bytes}/s, ${conflicts} conflicts/s\n${cell(`Nodes: ${byNode}`)}\n\n` +
    `${table(header, rest)}${hasHidden ? `\n${HIDDEN_NOTE}\n` : ''}`
  );
}

function firstOf(entries: readonly LoadEntry[], limit: number): LoadEntry[] {
  const first = LOAD_MEASURES.flatMap((measure) =>
    entries
      .filter((entry) => entry[measure] > 0)
      .sort((a, b) => b[measure] - a[measure])
      .slice(0, limit),
  );
  return entries.filter((entry) => first.includes(entry));
}
