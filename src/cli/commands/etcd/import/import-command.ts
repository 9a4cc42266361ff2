import { Option, type Command } from 'commander';
import { ETCD_KEYS, ETCD_LEASES } from '../../../../base/etcd-keys.ts';
import type { CairnClient } from '../../../../client/index.ts';
import {
  addConnectionOptions,
  addOutputOption,
  type ConnectionOptions,
  type OutputOptions,
} from '../../../connect/connection-options.ts';
import { withClient } from '../../../connect/connection.ts';
import { say, writeOutcome, type Terminal } from '../../../terminal/output.ts';
import { abortImport, ImportRun } from './import-run.ts';
import { addSourceOptions, readSourceAccess, type SourceFlags } from './source-options.ts';
import { EtcdSource } from './source.ts';
import { Target } from './target.ts';

interface ImportOptions extends ConnectionOptions, OutputOptions, SourceFlags {
  readonly finish?: true;
  readonly abort?: true;
}

export function defineEtcdImport(etcd: Command, terminal: Terminal): void {
  const command = addSourceOptions(etcd.command('import').description('copy the keys and leases of a running etcd'))
    .option('--finish', "finish the import after etcd's clients have stopped: verify the copy, and let clients use it")
    .addOption(
      new Option(
        '--abort',
        'cancel an unfinished import, and delete the keys and leases that it has copied into Cairn',
      ).conflicts(['from', 'finish']),
    );
  addOutputOption(addConnectionOptions(command), 'table')
    .addHelpText(
      'after',
      `
The import copies all keys, and then follows their changes. It never changes etcd, and is safe to run again.
Cairn's etcd keyspace must be empty at first, and rejects its clients until --finish has succeeded.

Examples:
  cairn etcd import --from http://10.0.0.1:2379
  cairn etcd import --from http://10.0.0.1:2379 --finish
  cairn etcd import --from https://10.0.0.1:2379 --from-ca ca.crt --from-cert client.crt --from-key client.key`,
    )
    .action((options: ImportOptions) => (options.abort ? abort(terminal, options) : runImport(terminal, options)));
}

async function runImport(terminal: Terminal, options: ImportOptions): Promise<void> {
  const source = new EtcdSource(await readSourceAccess(terminal, options), options.timeoutMs);
  await withTarget(options, async (target) => {
    const run = new ImportRun(terminal, source, target);
    if (options.finish !== true) {
      await run.follow();
      return say(terminal, 'stopped following etcd, because another run of the import, such as --finish, has begun');
    }
    const imported = await run.finish();
    const { keys, leases, revision } = imported;
    const message = `etcd and Cairn have the same ${keys} keys and ${leases} leases. Clients can use Cairn now`;
    await writeOutcome(terminal, options.output, JSON.stringify(imported), `${message}, at revision ${revision}`);
  }).finally(() => source.close());
}

async function abort(terminal: Terminal, options: ImportOptions): Promise<void> {
  await withTarget(options, abortImport);
  say(terminal, 'the import is discarded. The keyspace is empty and open to clients');
}

function withTarget(options: ImportOptions, work: (target: Target) => Promise<void>): Promise<void> {
  return withClient({ ...options, isBulk: true }, async (client) => {
    await checkReadRights(client);
    await work(new Target(client));
  });
}

/** Without this check, a missing right would show only after the clients of etcd have been stopped. */
async function checkReadRights(client: CairnClient): Promise<void> {
  for (const { startKey } of [ETCD_KEYS, ETCD_LEASES]) await client.count({ prefix: startKey });
}
