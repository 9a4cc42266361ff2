import type { Command } from 'commander';
import { withNameOf } from '../../../client/errors.ts';
import { withClient } from '../../connect/connection.ts';
import {
  addConnectionOptions,
  addOutputOption,
  type ConnectionOptions,
  type OutputOptions,
} from '../../connect/connection-options.ts';
import { writeRecord, type Terminal } from '../../terminal/output.ts';
import { addValueOptions, givenContent, type ValueOptions } from './key-commands.ts';

type Options = ConnectionOptions & OutputOptions & ValueOptions & { readonly counter: string };

export function defineAppend(append: Command, terminal: Terminal): void {
  append.requiredOption('--counter <key>', 'the key that holds the last number; it needs the hash tag of the prefix');
  addValueOptions(append)
    .addHelpText(
      'after',
      `
The command increments the counter, and stores the value under the prefix and the new number, padded
to 16 digits. The numbers have no gaps, and follow the order of the commits. No key is overwritten.

Examples:
  cairn append 'room:{7}:message:' '{"text":"Hi"}' --counter 'room:{7}:last' --ttl 30d
  {"key":"room:{7}:message:0000000000000042","number":42,"revision":96839417856000}`,
    )
    .action(runAppend.bind(null, terminal));
  addOutputOption(addConnectionOptions(append));
}

async function runAppend(
  terminal: Terminal,
  prefix: string,
  value: string | undefined,
  options: Options,
): Promise<void> {
  const { counter, ttl } = options;
  const content = await givenContent(terminal, value, options, 'append');
  const success = [{ append: prefix, counter, ...content, ...(ttl !== undefined && { ttlSeconds: ttl }) }];
  const { results, revision } = await withClient(options, (client) => client.txn({ success })).catch(
    (error: unknown) => {
      throw withNameOf(error, () => `the append to ${JSON.stringify(prefix)}`);
    },
  );
  const { key, number } = results[0]!;
  await writeRecord(terminal, options.output, { number: number!, revision }, Buffer.from(key!));
}
