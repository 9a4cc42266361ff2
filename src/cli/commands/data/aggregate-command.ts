import { InvalidArgumentError, type Command } from 'commander';
import type { Compute, GroupBy } from '../../../client/index.ts';
import { JsonText } from '../../../encoding/json/json-text.ts';
import { MAX_LIMIT } from '../../../encoding/json/query/request.ts';
import { addConnectionOptions, addOutputOption } from '../../connect/connection-options.ts';
import { UsageError } from '../../exit-code.ts';
import { positiveNumber, wholeNumber } from '../../input/numbers.ts';
import { repeated } from '../../input/repeated-flags.ts';
import { table, textOf, write, type Terminal } from '../../terminal/output.ts';
import { addSelectionOptions, printExplanation, withSelection, type SelectionFlags } from './query-options.ts';

type Options = SelectionFlags & {
  readonly filter?: string;
  readonly groupBy?: readonly GroupBy[];
  readonly sort?: readonly string[];
  readonly limit?: number;
};

const FIGURES = {
  sum: 'compute the exact sum of the numbers at this JSON path',
  avg: 'their average',
  min: 'find the lowest number or string at this JSON path',
  max: 'find the highest number or string at this JSON path',
} as const;

export function defineAggregate(aggregate: Command, terminal: Terminal): void {
  // The options share this object, so that the columns have the order of the command line.
  const compute: Record<string, Compute> = {};
  aggregate
    .option(
      '--filter <json>',
      'JSON filter that values must match, as an alternative to the filter argument; - reads it from standard input',
    )
    .option(
      '--group-by <path>',
      'group by the value at this path; PATH:chars=7 groups by its first 7 characters, PATH:step=10 by ranges of 10',
      repeated(groupByOf),
    );
  for (const [name, description] of Object.entries(FIGURES)) {
    aggregate.option(
      `--${name} <path>`,
      description,
      repeated((path) => {
        compute[`${name}(${path})`] = { [`$${name}`]: path } as Compute;
      }),
    );
  }
  aggregate.option(
    '--quantile <path:q>',
    'estimate a quantile of the numbers at a JSON path, accurate to 1 %; total:0.5 is the median of the member "total"',
    repeated((text) => {
      compute[`quantile(${text})`] = quantileOf(text);
    }),
  );
  aggregate
    .option(
      '--sort <column>',
      'sort the groups by this column of the result; --sort=-count is descending; may be repeated',
      repeated(String),
    )
    .option('--limit <count>', 'print at most this many groups', wholeNumber(1, MAX_LIMIT));
  addSelectionOptions(aggregate)
    .addHelpText(
      'after',
      `
The nodes compute the result, so the values are not downloaded. --group-by and computations such as
--sum may be repeated. With -o json the output is the response of the HTTP API.

Examples:
  cairn aggregate order: --group-by status --sum total --quantile total:0.99
  cairn aggregate order: --group-by customer --sum total --sort='-sum(total)' --limit 10
  cairn aggregate order: '{"status":"open"}' -o raw                     how many match
  cairn aggregate order: --group-by createdAt:chars=7 --avg total       by month
  cairn aggregate order: --group-by total:step=100                      a histogram`,
    )
    .action((prefix: string, filter: string | undefined, options: Options) => {
      if (filter !== undefined && options.filter !== undefined)
        throw new UsageError('pass the filter either as an argument or with --filter, not both');
      return run(terminal, prefix, compute, { ...options, ...(filter !== undefined && { filter }) });
    });
  addOutputOption(addConnectionOptions(aggregate), 'table');
}

function groupByOf(text: string): GroupBy {
  const [, path, name, amount = ''] = /^(.*):(chars|step)=([^:]*)$/s.exec(text) ?? [];
  if (path === undefined) return text;
  return name === 'chars' ? { path, chars: wholeNumber(1)(amount) } : { path, step: positiveNumber(amount) };
}

function quantileOf(text: string): Compute {
  const [, path, q] = /^(.*):(\d*\.?\d+)$/s.exec(text) ?? [];
  if (path !== undefined && Number(q) <= 1) return { $quantile: path, q: Number(q) };
  throw new InvalidArgumentError(`expected a path and a number from 0 to 1, such as total:0.99; found "${text}"`);
}

function run(terminal: Terminal, prefix: string, compute: Record<string, Compute>, options: Options): Promise<void> {
  const { groupBy = [], sort, limit, output } = options;
  const groupPaths = groupBy.map((each) => (typeof each === 'string' ? each : each.path));
  return withSelection(terminal, prefix, options.filter, options, async (client, selection) => {
    const request = { ...selection, groupBy, compute, ...(sort && { sort }), ...(limit && { limit }) };
    if (options.explain === true) return printExplanation(terminal, output, await client.explain(request));
    const answer = await client.aggregateRaw(request);
    if (output === 'json') return write(terminal, `${textOf(answer)}\n`);
    const names = Object.keys(compute);
    const rows = rowsOf(new JsonText(answer), names, output === 'raw');
    if (output === 'raw') return write(terminal, rows.map((row) => `${row.join('\t')}\n`).join(''));
    const header = [...groupPaths, 'count', ...names];
    return write(terminal, table(header, rows));
  });
}

/**
 * A row for each group. Numbers keep the digits of the answer. A string keeps its quotes where it
 * could be taken for another value, or would break the row.
 */
function rowsOf(text: JsonText, names: readonly string[], isRaw: boolean): string[][] {
  const member = (object: number, name: string): number =>
    text.children(object).find((each) => text.string(each) === name)! + 1;
  const cell = (value: number): string => {
    const string = text.isString(value) ? text.string(value) : '';
    const isUnclear = /^(?:$|null$|true$|false$|"|-?\d+(?:\.\d+)?(?:e[-+]?\d+)?$)/i.test(string);
    return isUnclear || (isRaw && /\p{Cc}/u.test(string)) ? text.source(value) : string;
  };
  return Array.from(text.children(member(0, 'groups')), (group) => {
    const figures = names.map((name) => member(member(group, 'values'), name));
    return [...text.children(member(group, 'by')), member(group, 'count'), ...figures].map(cell);
  });
}
