import { InvalidArgumentError, Option, type Command } from 'commander';
import type { RestoreTarget } from '../backup/restore-plan.js';
import { revisionToMs } from '../base/times.js';
import { addPlaceOptions, placeNamed } from './backup/backup-place.js';
import { restoreBackup, type RestoreBackupOptions } from './backup/restore-backup.js';
import { httpOption, managementOption } from './connection-options.js';
import { UsageError } from './exit-code.js';
import { instantOption, pastInstant } from './instant-option.js';
import { addPrintedKeyOptions } from './key-argument.js';
import { ttlOrNever } from './numbers.js';
import type { Terminal } from './output.js';
import { restoreKey, type RestoreKeyOptions } from './restore-key.js';

type Options = Omit<RestoreKeyOptions, 'at'> &
  Omit<RestoreBackupOptions, 'to'> & {
    readonly at?: number;
    readonly to?: RestoreTarget;
  };

/** With one of them the other kind of restore makes no sense. */
const FOR_KEYS = ['ttl', 'delete', 'keyBase64'] as const;
const FOR_BACKUPS = ['prefix', 'all', 'dryRun', 'withUsers', 's3Endpoint', 's3Region', 's3Addressing'] as const;

export function defineRestore(restore: Command, terminal: Terminal): void {
  restore
    .addOption(instantOption('--at', 'of a key: the moment whose value is written again').conflicts('to'))
    .addOption(new Option('--ttl <seconds>', 'the key expires after this many seconds; 0: never').argParser(ttlOrNever))
    .option('--delete', 'delete the key if there was none then')
    .addOption(toOption())
    .option('--prefix <prefix>', 'of a backup: only the keys that begin with this')
    .option('--all', 'of a backup: everything, also in a cluster that has keys')
    .option('--dry-run', 'tell what would be written and deleted, and change nothing')
    .option('--no-schemas', 'leave the schemas as they are')
    .option('--with-users', 'users and roles too')
    .addOption(httpOption('HTTP port of any node, for schemas'))
    .addOption(managementOption('management port of any node, for users'))
    .addHelpText(
      'after',
      `
A key: its value becomes a new version, with the content type and the expiry that it had. So you can
undo it in the same way. If the key changes meanwhile, nothing is written and the exit code is 4.

A backup: s3://bucket/prefix, or a folder. In a new cluster everything is written. In one that has keys,
say --prefix or --all: what differs is written, and keys that did not exist then are deleted. What
others write meanwhile stays as it is and is named, and the exit code is 4.

Examples:
  cairn log user:123                             look for the version
  cairn restore user:123 --at 96839417856000     write it again
  cairn restore user:123 --at 10m                as it was 10 minutes ago, also if it was deleted since
  cairn restore s3://backups/shop --to newest    everything, into a new cluster
  cairn restore /mnt/backup --to 2026-11-22T19:45:17Z --prefix user: --dry-run`,
    )
    .action((name: string, options: Options, command: Command) => {
      const isNamed = (option: string): boolean => command.getOptionValueSource(option) !== 'default';
      const unnamed = isNamed('endpoints') ? (['http', 'management'] as const).filter((port) => !isNamed(port)) : [];
      return runRestore(terminal, name, { ...options, unnamed });
    });
  addPrintedKeyOptions(addPlaceOptions(restore));
}

/** A moment of a backup. */
export function toOption(): Option {
  const parse = (text: string): RestoreTarget => {
    if (text === 'newest') return text;
    try {
      const revision = pastInstant(text);
      return /^\d+$/.test(text) ? revision : { timeMs: revisionToMs(revision) };
    } catch (error) {
      if (error instanceof InvalidArgumentError) throw new InvalidArgumentError(`${error.message}, and not newest`);
      throw error;
    }
  };
  const forms = 'newest, a revision, a time such as 2026-11-22T19:45:17Z, or how long ago, such as 10m';
  return new Option('--to <when>', `of a backup: the moment to restore: ${forms}`).argParser(parse);
}

async function runRestore(terminal: Terminal, name: string, { at, to, ...options }: Options): Promise<void> {
  const isPlace = placeNamed(name);
  if (at !== undefined) {
    refuse(options, FOR_BACKUPS, '--at, which restores a key');
    if (!options.schemas) throw new UsageError('expected no --no-schemas with --at, which restores a key');
    await restoreKey(terminal, name, { ...options, at });
    return;
  }
  if (to === undefined) {
    const expected = isPlace ? '--to with the moment to restore, or newest' : '--at with the moment of the value';
    throw new UsageError(`expected ${expected}, found neither --to nor --at`);
  }
  if (!isPlace) {
    const expected = 's3://bucket/prefix, file:///folder, or a folder with a cairn-backup.json';
    throw new UsageError(`expected a backup with --to: ${expected}; found ${JSON.stringify(name)}`);
  }
  refuse(options, FOR_KEYS, '--to, which restores a backup');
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
