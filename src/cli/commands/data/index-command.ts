import { setTimeout as after } from 'node:timers/promises';
import type { Command } from 'commander';
import type { IndexJson } from '../../../base/query-json.ts';
import * as calls from '../../../client/management/calls.ts';
import { addHttpOptions, callHttpPort, checkedName, type HttpPort } from '../../connect/call-management.ts';
import type { OutputOptions } from '../../connect/connection-options.ts';
import { NotFoundError, NotServingError } from '../../exit-code.ts';
import { write, writeRows, type Terminal } from '../../terminal/output.ts';
import { startProgress } from '../../terminal/progress.ts';

type Options = OutputOptions & HttpPort;

const FIRST_POLL_MS = 20;
const LONGEST_POLL_MS = 1000;

export function defineIndex(index: Command, terminal: Terminal): void {
  index.addHelpText(
    'after',
    `
An index makes queries of a prefix faster, and never changes which keys match. First list the fields
that queries test for equality, then the field of a range or a sort. The nodes build the index in the
background, and continue if this command is stopped.

Examples:
  cairn index create by-status order: status createdAt
  cairn index create by-tag user: 'tags[]'       a row for each element of an array
  cairn index list
  cairn index del by-status`,
  );
  const add = (name: string, description: string): Command =>
    addHttpOptions(index.command(name).description(description));
  add('create <name> <prefix> <field...>', 'create an index of 1 to 4 fields, and wait until it is ready')
    .option('--no-wait', 'do not wait until the index is built; the build continues in the background')
    .action(async (name: string, prefix: string, fields: string[], options: Options & { readonly wait: boolean }) => {
      const created = await callHttpPort(options, calls.createIndex(checkedName(name, 'an index'), { prefix, fields }));
      const last = options.wait ? await whenReady(terminal, created, options) : created;
      await print(terminal, options, last, [last]);
    });
  add('list', 'list the indexes and the progress of their builds and conversions').action(async (options: Options) => {
    const answer = await callHttpPort(options, calls.listIndexes);
    await print(terminal, options, answer, answer.items);
  });
  add('del <name>', 'delete an index; exit code 3 if there is none').action(async (name: string, options: Options) => {
    const answer = await callHttpPort(options, calls.deleteIndex(checkedName(name, 'an index')));
    if (options.output === 'json') await write(terminal, `${JSON.stringify(answer)}\n`);
    if (!answer.deleted) throw new NotFoundError(`there is no index ${JSON.stringify(name)}`);
  });
}

async function whenReady(terminal: Terminal, created: IndexJson, options: Options): Promise<IndexJson> {
  using progress = startProgress(terminal, 'partitions', created.partitions);
  let index = created;
  try {
    for (let pauseMs = FIRST_POLL_MS; index.state !== 'ready'; pauseMs = Math.min(2 * pauseMs, LONGEST_POLL_MS)) {
      progress.update(index.readyPartitions);
      await after(pauseMs);
      index = await callHttpPort(options, calls.getIndex(index.name));
    }
    return index;
  } catch (error) {
    if (!(error instanceof NotServingError)) throw error;
    throw new NotServingError(
      `${error.message}. The index exists; run the same command again to wait until it is ready`,
    );
  }
}

function print(terminal: Terminal, { output }: Options, answer: object, items: readonly IndexJson[]): Promise<void> {
  const rows = items.map(({ name, prefix, fields, state, readyPartitions, partitions, convertedPartitions }) => [
    name,
    prefix,
    fields.join(' '),
    convertedPartitions === undefined ? state : 'converting',
    `${convertedPartitions ?? readyPartitions}/${partitions}`,
  ]);
  return writeRows(terminal, output, answer, ['NAME', 'PREFIX', 'FIELDS', 'STATE', 'PARTITIONS'], rows);
}
