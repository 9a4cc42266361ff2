import { InvalidArgumentError, Option, type Command } from 'commander';
import type { RestoreTarget } from '../../../streams/backup/restore/restore-plan.js';
import { revisionToMs } from '../../../base/times.js';
import { addOpenOptions, targetNamed } from './backup-target.js';
import { restoreBackup, type RestoreBackupOptions } from './restore-backup.js';
import { httpOption, managementOption } from '../../connect/connection-options.js';
import { UsageError } from '../../exit-code.js';
import { revisionOption, pastRevision } from '../../input/moment-option.js';
import { addPrintedKeyOptions, ttlOption } from '../../input/key-argument.js';
import type { Terminal } from '../../terminal/output.js';
import { restoreKey, type RestoreKeyOptions } from './restore-key.js';
import { restorePrefix } from './restore-prefix.js';

type Options = Omit<RestoreKeyOptions, 'at'> &
  Omit<RestoreBackupOptions, 'to'> & {
    readonly at?: number;
    readonly to?: RestoreTarget;
    readonly yes?: true;
  };

/** Each of these options belongs to one kind of restore, and the other kind refuses it. */
const FOR_KEYS = ['ttl', 'delete', 'keyBase64'] as const;
const FOR_BACKUPS = ['all', 'withUsers', 's3Endpoint', 's3Region', 's3Addressing', 'keyFile', 'keyCommand'] as const;

export function defineRestore(restore: Command, terminal: Terminal): void {
  restore
    .addOption(revisionOption('--at', 'of a key or a prefix: the moment to go back to').conflicts('to'))
    .addOption(ttlOption())
    .option('--delete', 'delete the key if there was none then')
    .addOption(toOption())
    .option('--prefix <prefix>', 'the keys that begin with this, from the history (--at) or a backup (--to)')
    .option('--all', 'of a backup: everything, also in a cluster that has keys')
    .option('--dry-run', 'of a prefix or a backup, not of one key: only tell what would be written and deleted')
    .option('-y, --yes', 'with --prefix and --at: do not ask on a terminal')
    .option('--no-schemas', 'leave the schemas as they are')
    .option('--no-indexes', 'create no indexes')
    .option('--with-users', 'users and roles too')
    .addOption(httpOption('HTTP port of any node, for schemas and indexes'))
    .addOption(managementOption('management port of any node, for users'))
    .addHelpText(
      'after',
      `
A key: its value becomes a new version, with the content type and the expiry that it had. So you can
undo it in the same way. If the key changes meanwhile, nothing is written and the exit code is 4.

A prefix: its keys become what they were, from the history of the nodes. Keys that did not exist then
are deleted. The command says what it will change, and asks if it runs on a terminal. What others write
after it has looked stays as it is and is named, and the exit code is 4.

A backup: s3://bucket/prefix, or a folder. In a new cluster everything is written. In one that has keys,
say --prefix or --all: what differs is written, and keys that did not exist then are deleted. What
others write meanwhile stays as it is and is named, and the exit code is 4.

Examples:
  cairn log user:123                             look for the version
  cairn restore user:123 --at 96839417856000     write it again
  cairn restore user:123 --at 10m                as it was 10 minutes ago, also if it was deleted since
  cairn restore --prefix user: --at 5m           undo the last 5 minutes for these keys
  cairn restore s3://backups/shop --to newest    everything, into a new cluster
  cairn restore s3://backups/shop --to newest --key-file /etc/cairn/keys
  cairn restore /mnt/backup --to 2026-11-22T19:45:17Z --prefix user: --dry-run`,
    )
    .action((name: string | undefined, options: Options, command: Command) => {
      const isNamed = (option: string): boolean => command.getOptionValueSource(option) !== 'default';
      const unnamed = isNamed('endpoints') ? (['http', 'management'] as const).filter((port) => !isNamed(port)) : [];
      const all = { ...options, unnamed };
      return name === undefined ? runForPrefix(terminal, all) : runRestore(terminal, name, all);
    });
  addPrintedKeyOptions(addOpenOptions(restore));
}

/** The option that chooses the point in time to recover. */
export function toOption(): Option {
  const parse = (text: string): RestoreTarget => {
    if (text === 'newest') return text;
    try {
      const revision = pastRevision(text);
      return /^\d+$/.test(text) ? revision : { timeMs: revisionToMs(revision) };
    } catch (error) {
      if (error instanceof InvalidArgumentError) throw new InvalidArgumentError(`${error.message}, and not newest`);
      throw error;
    }
  };
  const forms = 'newest, a revision, a time such as 2026-11-22T19:45:17Z, or how long ago, such as 10m';
  return new Option('--to <when>', `of a backup: the moment to restore: ${forms}`).argParser(parse);
}

async function runForPrefix(terminal: Terminal, { at, to, ...options }: Options): Promise<void> {
  const { prefix, output } = options;
  if (to !== undefined) throw new UsageError('expected a backup with --to, found none; --at restores from the history');
  if (prefix === undefined) throw new UsageError('expected a key, a backup or --prefix, found none of them');
  if (prefix === '') throw new UsageError('expected a prefix, found an empty one');
  if (at === undefined) throw new UsageError('expected --at with the moment to go back to, such as --at 5m');
  const beside = '--prefix and --at, which restore keys from the history';
  refuse(options, [...FOR_KEYS, ...FOR_BACKUPS], beside);
  if (!options.schemas) throw new UsageError(`expected no --no-schemas with ${beside}`);
  if (!options.indexes) throw new UsageError(`expected no --no-indexes with ${beside}`);
  if (output !== 'json') throw new UsageError(`expected -o json with --prefix, found ${output}`);
  await restorePrefix(terminal, { ...options, prefix, at });
}

async function runRestore(terminal: Terminal, name: string, { at, to, ...options }: Options): Promise<void> {
  const isTarget = targetNamed(name);
  if (at !== undefined) {
    if (options.prefix !== undefined) {
      throw new UsageError(
        'expected no --prefix with --at, which restores a key; leave out the key to restore a prefix',
      );
    }
    refuse(options, [...FOR_BACKUPS, 'dryRun', 'yes'], '--at, which restores a key');
    if (!options.schemas) throw new UsageError('expected no --no-schemas with --at, which restores a key');
    if (!options.indexes) throw new UsageError('expected no --no-indexes with --at, which restores a key');
    await restoreKey(terminal, name, { ...options, at });
    return;
  }
  if (to === undefined) {
    const expected = isTarget ? '--to with the moment to restore, or newest' : '--at with the moment of the value';
    throw new UsageError(`expected ${expected}, found neither --to nor --at`);
  }
  if (!isTarget) {
    const expected = 's3://bucket/prefix, file:///folder, or a folder with a cairn-backup.json';
    throw new UsageError(`expected a backup with --to: ${expected}; found ${JSON.stringify(name)}`);
  }
  refuse(options, [...FOR_KEYS, 'yes'], '--to, which restores a backup');
  if (options.output !== 'json') throw new UsageError(`expected -o json with --to, found ${options.output}`);
  await restoreBackup(terminal, name, { ...options, to });
}

function refuse(options: Omit<Options, 'at' | 'to'>, names: readonly (keyof typeof options)[], beside: string): void {
  const found = names.find((name) => options[name] !== undefined);
  if (found === undefined) return;
  throw new UsageError(
    `expected no --${found.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)} with ${beside}`,
  );
}
