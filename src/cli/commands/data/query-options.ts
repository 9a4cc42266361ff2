// What `cairn query` and `cairn aggregate` share.

import { Option, type Command } from 'commander';
import { shellWord } from '../../../encoding/text/shell-word.ts';
import { QueryError, type CairnClient, type Explanation, type IndexDefinition } from '../../../client/index.ts';
import type { SelectionOptions } from '../../../client/query-types.ts';
import { commandName } from '../../command-name.ts';
import type { ConnectionOptions, OutputOptions } from '../../connect/connection-options.ts';
import { withClient } from '../../connect/connection.ts';
import { UsageError } from '../../exit-code.ts';
import { addConsistencyOptions } from '../../input/consistency-options.ts';
import { readFilter } from '../../input/filter-argument.ts';
import { momentOption, type Moment } from '../../input/moment-option.ts';
import { positiveSeconds } from '../../input/numbers.ts';
import { printable, warn, write, type OutputFormat, type Terminal } from '../../terminal/output.ts';
import { selectKeys } from './range-command.ts';

export type SelectionFlags = ConnectionOptions &
  OutputOptions & {
    readonly at?: Moment;
    /** This is false with --no-index. */
    readonly index?: string | false;
    readonly anyIndex?: true;
    readonly explain?: true;
    readonly timeout?: number;
  };

/** Does not match a prefix that begins with a Redis hash tag, such as `{user:1}:`. */
const LOOKS_LIKE_FILTER = /^\s*\{\s*(?:["'}]|[\w$.]+\s*:[\s"'{[]|[^:}]+:.*\}\s*$)/s;

export function addSelectionOptions(command: Command): Command {
  return addConsistencyOptions(command)
    .addOption(momentOption('--at', 'read the values as they were at an earlier time'))
    .option('--index <name>', 'use this index; fail if it cannot serve the query')
    .addOption(new Option('--any-index', 'fail if no index can serve the query').conflicts('index'))
    .option('--no-index', 'scan the prefix without using an index')
    .option('--explain', 'print the query plan instead of the results')
    .option('--timeout <duration>', 'time limit for each page of results: 10s by default, at most 5m', positiveSeconds);
}

/** Connects and runs `work`. `filter` is relaxed JSON, or `-` for standard input. */
export async function withSelection(
  terminal: Terminal,
  prefix: string,
  filter: string | undefined,
  flags: SelectionFlags,
  work: (client: CairnClient, selection: SelectionOptions) => Promise<void>,
): Promise<void> {
  if (filter === undefined && LOOKS_LIKE_FILTER.test(prefix)) {
    const text =
      "the first argument is the prefix, but yours looks like a filter. To search all keys, pass '' before the filter";
    // A prefix such as {user:1} is an ordinary hash tag.
    if (/["'$]/.test(prefix)) throw new UsageError(`${text}. If it is the prefix, add the filter {}`);
    warn(terminal, text);
  }
  const json = filter === undefined ? null : await readFilter(filter, terminal);
  const { timeout } = flags;
  const index = flags.anyIndex ?? flags.index;
  try {
    await withClient(flags, async (client) => {
      const { at = 0 } = await selectKeys(terminal, client, prefix, flags);
      const given = {
        ...(json && { filter: json }),
        ...(index !== undefined && { index }),
        ...(timeout && { timeout }),
        onWarning: (warning: string) => warn(terminal, printable(warning)),
      };
      await work(client, { prefix, at, ...given });
    });
  } catch (error) {
    if (!(error instanceof QueryError) || error.suggestedIndex === undefined) throw error;
    const message = `${error.message}\nThis index would help: ${createCommand(terminal, error.suggestedIndex)}`;
    throw new QueryError(error.code, message, error.outcome, { cause: error });
  }
}

export function printExplanation(terminal: Terminal, output: OutputFormat, answer: Explanation): Promise<void> {
  if (output === 'json') return write(terminal, `${JSON.stringify(answer)}\n`);
  const { plan, rejected, suggestedIndex } = answer;
  const { abandonedIndex, indexRows, examined } = plan;
  const atLeast = plan.isPartial === true ? 'at least ' : '';
  const lines = [
    `plan: ${describeAccess(plan)}${plan.sortsInMemory === true ? ', then sort in memory' : ''}`,
    ...(abandonedIndex === undefined ? [] : [`abandoned ${abandonedIndex}: a scan proved cheaper`]),
    ...(indexRows === undefined ? [] : [`read: ${atLeast}${indexRows} index rows and ${examined} keys`]),
    ...rejected.map(({ index, reason }) => `rejected ${index}: ${reason}`),
    ...(suggestedIndex === undefined ? [] : [`suggested: ${createCommand(terminal, suggestedIndex)}`]),
  ];
  return write(terminal, lines.map((line) => `${printable(line)}\n`).join(''));
}

function describeAccess({ index, indexes }: Explanation['plan']): string {
  if (indexes !== undefined) return `read an index for each branch of the $or (${indexes.join(', ')})`;
  return index === null ? 'scan the prefix' : `read the index ${index}`;
}

/** The command line that creates an index, under a name that is made of its prefix and fields. */
function createCommand({ environment }: Terminal, { prefix, fields }: IndexDefinition): string {
  const words = [prefix, 'by', ...fields].join(' ').match(/[A-Za-z0-9]+/g)!;
  const given = [words.join('-').slice(0, 64), prefix, ...fields];
  const end = given.some((word) => word.startsWith('-')) ? ['--'] : [];
  return [commandName(environment), 'index create', ...end, ...given.map(shellWord)].join(' ');
}
