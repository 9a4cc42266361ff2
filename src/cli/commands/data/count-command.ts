import type { Command } from 'commander';
import { addConnectionOptions, addOutputOption, type OutputOptions } from '../../connect/connection-options.ts';
import { withClient } from '../../connect/connection.ts';
import { UsageError } from '../../exit-code.ts';
import { writeRecord, type Terminal } from '../../terminal/output.ts';
import { withSelection } from './query-options.ts';
import { addKeysOptions, selectKeys, type KeysOptions } from './range-command.ts';

type Options = KeysOptions & OutputOptions;

export function defineCount(count: Command, terminal: Terminal): void {
  addKeysOptions(count)
    .addHelpText(
      'after',
      `
Prints a number. With -o json it comes with the revision at which the keys were counted.

Examples:
  cairn count user:                              keys that begin with user:
  cairn count                                    all keys
  cairn count order: '{status: "open"}'          values that match a filter, as in \`cairn query\`
  cairn count --start-key log:2026-11 --end-key log:2026-12
  cairn count user: --at 5m                      how many there were 5 minutes ago`,
    )
    .action(runCount.bind(null, terminal));
  addOutputOption(addConnectionOptions(count), 'raw');
}

async function runCount(
  terminal: Terminal,
  prefix: string | undefined,
  filter: string | undefined,
  options: Options,
): Promise<void> {
  const print = ({ count, revision }: { count: number; revision: number }): Promise<void> =>
    writeRecord(terminal, options.output, { count, revision });
  if (filter === undefined) {
    return print(
      await withClient(options, async (client) => client.count(await selectKeys(terminal, client, prefix, options))),
    );
  }
  if (options.startKey !== undefined || options.endKey !== undefined) {
    throw new UsageError('a filter cannot be combined with --start-key or --end-key; select the keys by their prefix');
  }
  await withSelection(terminal, prefix ?? '', filter, options, async (client, selection) =>
    print(await client.count({ ...selection, filter: selection.filter })),
  );
}
