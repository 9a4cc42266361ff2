import { Option, type Command } from 'commander';
import { wallMsAt } from '../../../base/clock-steps.ts';
import { MAX_PROGRESS_SECONDS } from '../../../base/times.ts';
import { clusterClockSteps } from '../../terminal/cluster-times.ts';
import {
  HistoryGoneError,
  type CairnClient,
  type RawFilteredWatchEvent,
  type FilteredWatchOptions,
} from '../../../client/index.ts';
import { withClient } from '../../connect/connection.ts';
import { filterArgument } from '../../input/filter-argument.ts';
import { onEndSignals } from '../../process/end-signals.ts';
import { EXIT_CODES, UsageError } from '../../exit-code.ts';
import { addConsistencyOptions } from '../../input/consistency-options.ts';
import { fieldsOption } from '../../input/fields-option.ts';
import { momentOption, pastMoment, revisionOf, type Moment } from '../../input/moment-option.ts';
import { addPrintedKeyOptions, keyArgument, type PrintedKeyOptions } from '../../input/key-argument.ts';
import { seconds, wholeNumber } from '../../input/numbers.ts';
import {
  cell,
  colour,
  entryMembers,
  jsonObject,
  keyCell,
  keyMembers,
  say,
  timeOf,
  valueCell,
  valueMembers,
  warn,
  write,
  type Terminal,
} from '../../terminal/output.ts';
import { rawKey, rawValue } from '../../terminal/raw-lines.ts';

type Options = PrintedKeyOptions & {
  readonly key?: string;
  readonly filter?: string;
  readonly since?: Moment;
  readonly until?: Moment;
  readonly initial?: true;
  readonly previous?: true;
  readonly fields?: readonly string[];
  readonly keysOnly?: true;
  readonly limit?: number;
  readonly progressSeconds?: number;
};

const COLOURS = {
  put: 'green',
  delete: 'red',
  expire: 'yellow',
  leave: 'yellow',
  state: 'cyan',
  live: 'cyan',
} as const;
const TYPE_WIDTH = 'delete'.length;
const NO_VALUE = Buffer.alloc(0);
const LINE_FEED = Buffer.from('\n');

/** How long a progress event may be overdue. A lost connection is replaced within two seconds. */
const STALL_MS = 3000;
const POLL_INTERVAL_MS = 1000;

export function defineWatch(watch: Command, terminal: Terminal): void {
  addConsistencyOptions(watch)
    .option('--key <key>', 'watch this key only, instead of a prefix')
    .option(
      '--filter <json>',
      'watch only values that match this JSON filter (see `cairn query`); ' +
        'prints a "leave" event when a value stops matching',
    )
    .addOption(momentOption('--since', 'also print the past changes since this time'))
    .option(
      '--until <when>',
      'exit after printing all changes up to this point: "now", or a revision or time as for --since',
      pastMoment,
    )
    .addOption(new Option('--initial', 'print the current values of the keys before their changes').conflicts('since'))
    .addOption(new Option('--prev, --previous', 'also print the previous value of each key').conflicts('keysOnly'))
    .addOption(fieldsOption('keysOnly'))
    .option('--keys-only', 'print only the keys, without their values')
    .option('--limit <count>', 'exit after printing this many events', wholeNumber(1))
    .addOption(
      new Option(
        '--progress-seconds <duration>',
        'the time between the heartbeats of an idle watch, from 1s to 1m; not with --until (default: 1s)',
      )
        .argParser(seconds)
        .conflicts('until'),
    )
    .addHelpText(
      'after',
      `
Without a prefix it prints the changes of all keys. Each event is one line, and the events of all
keys come in the order in which they happened. The watch continues when a node restarts.

Nodes keep old versions for 10 minutes, or for their --history-window. If the history does not reach
back to a time in --since, the watch begins where the history does, and says so. If it does not
reach back to a revision, the exit code is 1.

Examples:
  cairn watch user:                          what happens to keys that begin with user:
  cairn watch user: --since 5m               also the changes of the last 5 minutes
  cairn watch user: --since 1h --until now   only that
  cairn watch --key user:123 --previous      one key, with its previous values
  cairn watch user: --initial -o json        current values, then changes, as JSON
  cairn watch job: --filter '{"ok":false}'   only the jobs that have failed
  cairn watch --key job:7 --limit 1          waits for the next change`,
    )
    .action(runWatch.bind(null, terminal));
  addPrintedKeyOptions(watch, 'table');
}

function requireStart({ since, initial }: Options, untilMs: number): void {
  if (since !== undefined || initial === true || untilMs > Date.now()) return;
  throw new UsageError(
    '--until is not in the future, so --since is required. Without it a watch begins now, ' +
      'and would print nothing. Try --since 10m',
  );
}

async function runWatch(terminal: Terminal, prefixes: readonly string[], options: Options): Promise<void> {
  const { key, fields, limit = Infinity, progressSeconds = 1 } = options;
  if (!Number.isInteger(progressSeconds) || progressSeconds < 1 || progressSeconds > MAX_PROGRESS_SECONDS) {
    throw new UsageError(`--progress-seconds must be a whole number of seconds from 1 to ${MAX_PROGRESS_SECONDS}`);
  }
  if (key !== undefined && prefixes.length > 0) throw new UsageError('pass either a prefix or --key, not both');
  if (options.until !== undefined && 'timeMs' in options.until) requireStart(options, options.until.timeMs);
  const prefix = prefixes.length === 0 ? '' : prefixes.map((each) => keyArgument(each, options));
  const ended = new AbortController();
  const forgetSignals = onEndSignals(
    ['SIGINT', 'SIGTERM'],
    () => ended.abort(),
    () => process.exit(EXIT_CODES.error),
  );
  const stall = new StallNotice(terminal, 1000 * progressSeconds + STALL_MS);
  const filter = options.filter === undefined ? undefined : filterArgument(options.filter);
  const request: FilteredWatchOptions = {
    ...(key === undefined ? { prefix } : { key: keyArgument(key, options) }),
    filter,
    ...(fields && { fields }),
    initial: options.initial ?? false,
    previous: options.previous ?? false,
    keysOnly: options.keysOnly ?? false,
    progress: true,
    progressSeconds,
    signal: ended.signal,
    // `StallNotice` reports each outage, so the client's warning would be a duplicate.
    onOutage: () => undefined,
  };
  try {
    await withClient({ ...options, isStream: true }, async (client) => {
      const until = options.until === undefined ? Infinity : revisionOf(options.until);
      if (options.until !== undefined && 'revision' in options.until)
        requireStart(options, wallMsAt(clusterClockSteps(), until));
      let count = 0;
      let reached = 0;
      for await (const event of watchSince(client, request, options.since, terminal)) {
        const { type, revision } = event;
        // The progress of an offline mirror may never pass `until`.
        if (type === 'progress' ? revision >= until : revision > until && type !== 'state') return;
        if (type !== 'progress') {
          stall.isPrinting = true;
          await write(terminal, lineOf(event, options, terminal));
          stall.isPrinting = false;
        } else if (revision === reached) continue;
        else reached = revision;
        stall.advanced();
        if (type !== 'progress' && type !== 'live' && ++count >= limit) return;
      }
    });
  } catch (error) {
    if (!ended.signal.aborted) throw error;
  } finally {
    stall.close();
    forgetSignals();
  }
}

/** If the requested time is older than the history, the watch starts at the oldest available revision. */
async function* watchSince(
  client: CairnClient,
  request: FilteredWatchOptions,
  since: Moment | undefined,
  terminal: Terminal,
): AsyncGenerator<RawFilteredWatchEvent, void, undefined> {
  let from = since === undefined ? 0 : revisionOf(since);
  for (;;) {
    let hasBegun = false;
    try {
      for await (const event of client.watchRaw({ ...request, since: from })) {
        hasBegun = true;
        yield event;
      }
      return;
    } catch (error) {
      const mayBeginLater = since !== undefined && 'timeMs' in since && !hasBegun;
      if (!mayBeginLater || !(error instanceof HistoryGoneError) || error.minRevision <= from) throw error;
      from = error.minRevision;
      say(terminal, `The history begins at ${timeOf(from)}.`);
    }
  }
}

function lineOf(event: RawFilteredWatchEvent, { output, keysOnly }: Options, terminal: Terminal): string | Uint8Array {
  if (output === 'json') return `${jsonOf(event)}\n`;
  if (output === 'table') return rowOf(event, terminal);
  if (event.type === 'live') return '';
  const printed = keysOnly === true ? rawKey(terminal, event.keyBytes) : event.entry && rawValue(terminal, event.entry);
  return Buffer.concat([printed ?? NO_VALUE, LINE_FEED]);
}

function jsonOf({ type, keyBytes, revision, entry, previous }: RawFilteredWatchEvent): string {
  return jsonObject({
    type: JSON.stringify(type),
    ...(type !== 'live' && keyMembers(keyBytes)),
    ...(entry && entryMembers(entry)),
    revision: String(revision),
    previous: previous ? (valueMembers(previous)['value'] ?? jsonObject(valueMembers(previous))) : undefined,
    time: JSON.stringify(timeOf(revision)),
  });
}

function rowOf({ type, keyBytes, revision, entry, previous }: RawFilteredWatchEvent, terminal: Terminal): string {
  const name = colour(terminal, COLOURS[type as keyof typeof COLOURS], type.padEnd(TYPE_WIDTH), terminal.stdout);
  const key = cell(keyCell(keyBytes));
  // These rows are not aligned, so two spaces in a key would look like the start of the value.
  const cells = [timeOf(revision), name, /\s\s|^"/.test(key) ? JSON.stringify(key) : key];
  if (entry !== undefined) cells.push(cell(valueCell(entry)));
  if (previous) cells.push(`(before: ${cell(valueCell(previous))})`);
  return `${cells.join('  ').trimEnd()}\n`;
}

/** Reports on stderr when a watch stalls, and when it continues. */
class StallNotice {
  /** Slow output, as into a pager, is not a stall. */
  isPrinting = false;
  readonly #terminal: Terminal;
  readonly #timer: NodeJS.Timeout;
  #advancedMs = performance.now();
  #isTold = false;

  constructor(terminal: Terminal, limitMs: number) {
    this.#terminal = terminal;
    this.#timer = setInterval(() => this.#check(limitMs), POLL_INTERVAL_MS);
  }

  advanced(): void {
    this.#advancedMs = performance.now();
    if (this.#isTold) say(this.#terminal, 'The watch has resumed. Nothing was missed.');
    this.#isTold = false;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #check(limitMs: number): void {
    if (this.isPrinting || this.#isTold || performance.now() - this.#advancedMs < limitMs) return;
    this.#isTold = true;
    warn(this.#terminal, 'the watch is stalled: no node answers, or a partition has no leader; still trying');
  }
}
