import { Option, type Command } from 'commander';
import { rawQueryPage } from '../../../client/bulk.ts';
import { addConnectionOptions, addOutputOption } from '../../connect/connection-options.ts';
import { fieldsOption } from '../../input/fields-option.ts';
import { wholeNumber } from '../../input/numbers.ts';
import { repeated } from '../../input/repeated-flags.ts';
import type { Terminal } from '../../terminal/output.ts';
import { addSelectionOptions, printExplanation, withSelection, type SelectionFlags } from './query-options.ts';
import { AFTER_HELP, printItems, printPage } from './range-command.ts';

type Options = SelectionFlags & {
  readonly sort?: readonly string[];
  readonly limit?: number;
  readonly after?: string;
  readonly fields?: readonly string[];
  readonly keysOnly?: true;
};

export function defineQuery(query: Command, terminal: Terminal): void {
  query
    .option(
      '--sort <path>',
      'sort by the value at this JSON path; --sort=-path is descending; may be repeated',
      repeated(String),
    )
    .option('--limit <count>', 'print at most this many items', wholeNumber(1))
    .addOption(new Option('--after <cursor>', AFTER_HELP).conflicts('explain'))
    .addOption(fieldsOption('keysOnly'))
    .option('--keys-only', 'print only the keys, without their values');
  addSelectionOptions(query)
    .addHelpText(
      'after',
      `
The filter is JSON in the syntax of MongoDB; - reads it from standard input. It has the operators
$eq $ne $gt $gte $lt $lte $in $nin $all $size $exists $regex $not $elemMatch $and $or. The prefix ''
stands for all keys. The output is that of \`cairn range\`. Names in the filter need no quotes.

Examples:
  cairn query order: '{"status":"open"}' --sort=-createdAt --limit 10
  cairn query order: '{total: {$gt: 100}, address.city: "Oslo"}' -o table
  cairn query user: --fields name,address.city
  cairn query user: '{"tags":"admin"}' --keys-only -o raw
  cairn query order: '{"status":"open"}' --explain -o table     which index it uses, or would need`,
    )
    .action(run.bind(null, terminal));
  addOutputOption(addConnectionOptions(query));
}

function run(terminal: Terminal, prefix: string, filter: string | undefined, options: Options): Promise<void> {
  const { sort, limit, after, fields, keysOnly = false, output } = options;
  return withSelection(terminal, prefix, filter, options, async (client, selection) => {
    const request = {
      ...selection,
      keysOnly,
      ...(sort && { sort }),
      ...(limit && { limit }),
      ...(fields && { fields }),
    };
    if (options.explain === true) await printExplanation(terminal, output, await client.explain(request));
    else if (after === undefined) await printItems(terminal, client.queryRaw(request), output, keysOnly);
    else await printPage(terminal, await rawQueryPage(client, { ...request, after }), output, keysOnly);
  });
}
