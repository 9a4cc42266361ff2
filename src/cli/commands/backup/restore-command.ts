import { InvalidArgumentError, Option, type Command } from 'commander';
import type { RestoreTarget } from '../../../streams/backup/restore/restore-plan.ts';
import { addOpenOptions, targetNamed } from './backup-target.ts';
import { restoreBackup, type RestoreBackupOptions } from './restore-backup.ts';
import { httpOption, managementOption } from '../../connect/connection-options.ts';
import { UsageError } from '../../exit-code.ts';
import { momentOption, pastMoment, type Moment } from '../../input/moment-option.ts';
import { addPrintedKeyOptions, ttlOption } from '../../input/key-argument.ts';
import type { Terminal } from '../../terminal/output.ts';
import { runRestoreKey, type RestoreKeyOptions } from './restore-key.ts';
import { restorePrefix } from './restore-prefix.ts';

type Options = Omit<RestoreKeyOptions, 'at'> &
  Omit<RestoreBackupOptions, 'to'> & {
    readonly at?: Moment;
    readonly to?: RestoreTarget;
    readonly yes?: true;
  };

/** Each of these options belongs to one kind of restore, and the other kind refuses it. */
const FOR_KEYS = ['ttl', 'delete', 'keyBase64'] as const;
const FOR_BACKUPS = ['all', 'withUsers', 's3Endpoint', 's3Region', 's3Addressing', 'keyFile', 'keyCommand'] as const;

export function defineRestore(restore: Command, terminal: Terminal): void {
  restore
    .addOption(momentOption('--at', 'restore a key or a prefix to its state at this time').conflicts('to'))
    .addOption(ttlOption())
    .option('--delete', 'delete the key if it did not exist at the time in --at')
    .addOption(toOption())
    .option('--prefix <prefix>', 'restore the keys with this prefix, from the history (--at) or a backup (--to)')
    .option(
      '--into <prefix>',
      'with --prefix: write the keys under this unused prefix, and leave the originals as they are',
    )
    .option(
      '--all',
      'restore the whole backup into a cluster that is not empty; keys that the backup lacks are deleted',
    )
    .option('--dry-run', 'show what a restore of a prefix or a backup would change, and write nothing')
    .option('-y, --yes', 'do not ask for confirmation when restoring a prefix with --at')
    .option('--no-schemas', "do not restore the backup's schemas")
    .option('--no-indexes', "do not restore the backup's indexes")
    .option('--with-users', 'also restore users and roles, and turn authentication on in a new cluster')
    .addOption(httpOption('HTTP port of any node, as host:port; used to restore schemas and indexes'))
    .addOption(managementOption('management port of any node, as host:port; used to restore users'))
    .addHelpText(
      'after',
      `
A key: its value becomes a new version, with the content type and the expiry that it had. So you can
undo it in the same way. If the key changes meanwhile, nothing is written and the exit code is 4.

A prefix: its keys get their earlier values from the nodes' history. Keys that did not exist then
are deleted. The command shows what it will change, and asks for confirmation on a terminal.

A backup: s3://bucket/prefix, or a folder. An empty cluster gets all keys. If the cluster has keys,
pass --prefix or --all: keys that differ are written, and keys that did not exist then are deleted.

With --into, the past keys of a prefix are copied to another prefix, and no value is replaced. Each
copy keeps its expiry, unless you pass --ttl.

Keys that other clients change during a restore are skipped and listed, and the exit code is 4.
Locks and elections are left alone and listed, except in a restore into an empty cluster.

Examples:
  cairn log user:123                             look for the version
  cairn restore user:123 --at 96839417856000     write it again
  cairn restore user:123 --at 10m                as it was 10 minutes ago, even if it was deleted since
  cairn restore --prefix user: --at 5m           undo the last 5 minutes for these keys
  cairn restore --prefix user: --at 5m --into old:user: --ttl 1d
  cairn restore s3://backups/shop --to newest    everything, into a new cluster
  cairn restore s3://backups/shop --to newest --key-file /etc/cairn/keys
  cairn restore /mnt/backup --to 2026-11-22T19:45:17Z --prefix user: --dry-run`,
    )
    .action((name: string | undefined, options: Options, command: Command) => {
      const isNamed = (option: string): boolean => command.getOptionValueSource(option) !== 'default';
      const unnamed = isNamed('endpoints') ? (['http', 'management'] as const).filter((port) => !isNamed(port)) : [];
      checkInto(options);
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
      const moment = pastMoment(text);
      return 'timeMs' in moment ? moment : moment.revision;
    } catch (error) {
      if (error instanceof InvalidArgumentError)
        throw new InvalidArgumentError(`${error.message}. For the latest point in the backup, pass "newest"`);
      throw error;
    }
  };
  const forms = 'newest, a revision, a time such as 2026-11-22T19:45:17Z, or how long ago, such as 10m';
  return new Option('--to <when>', `the point in the backup to restore: ${forms}`).argParser(parse);
}

function checkInto({ prefix, into }: Options): void {
  if (into === undefined) return;
  if (prefix === undefined) throw new UsageError('--into needs --prefix, which selects the keys to copy');
  // With an empty shell variable, `--into $TARGET --dry-run` would write keys.
  if (/^(?:--|-y$)/.test(into)) throw new UsageError(`--into needs a prefix, but is followed by the flag ${into}`);
  if (!into.startsWith(prefix) && !prefix.startsWith(into)) return;
  throw new UsageError(
    '--into overlaps --prefix, so the copies would mix with the live keys; neither may begin with the other',
  );
}

/** With --into, --ttl applies to the copies. */
function onlyForKeys({ into }: Pick<Options, 'into'>): readonly (typeof FOR_KEYS)[number][] {
  return FOR_KEYS.filter((name) => name !== 'ttl' || into === undefined);
}

async function runForPrefix(terminal: Terminal, { at, to, ...options }: Options): Promise<void> {
  const { prefix, output } = options;
  if (to !== undefined)
    throw new UsageError(
      '--to needs a backup as the argument; to restore from the old versions that the nodes keep, use --at',
    );
  if (prefix === undefined) throw new UsageError('nothing to restore; pass a key, a backup or --prefix');
  if (prefix === '') throw new UsageError('--prefix must not be empty');
  if (at === undefined) throw new UsageError('--prefix needs the time to restore, such as --at 5m');
  const beside = '--prefix and --at, which restore keys from the history';
  refuse(options, [...onlyForKeys(options), ...FOR_BACKUPS], beside);
  if (!options.schemas) throw new UsageError(`--no-schemas cannot be used with ${beside}`);
  if (!options.indexes) throw new UsageError(`--no-indexes cannot be used with ${beside}`);
  if (output !== 'json') throw new UsageError(`-o ${output} cannot be used with --prefix; use -o json`);
  await restorePrefix(terminal, { ...options, prefix, at });
}

async function runRestore(terminal: Terminal, name: string, { at, to, ...options }: Options): Promise<void> {
  const isTarget = targetNamed(name);
  if (at !== undefined) {
    if (options.prefix !== undefined) {
      throw new UsageError('--prefix cannot be used with a key; omit the key to restore a prefix');
    }
    refuse(options, [...FOR_BACKUPS, 'dryRun', 'yes'], '--at, which restores a key');
    if (!options.schemas) throw new UsageError('--no-schemas cannot be used with --at, which restores a key');
    if (!options.indexes) throw new UsageError('--no-indexes cannot be used with --at, which restores a key');
    await runRestoreKey(terminal, name, { ...options, at });
    return;
  }
  if (to === undefined) {
    const remedy = isTarget ? '--to, such as --to newest' : '--at, such as --at 10m';
    throw new UsageError(`the time to restore is missing; pass ${remedy}`);
  }
  if (!isTarget) {
    const expected = 's3://bucket/prefix, file:///folder, or a folder with a cairn-backup.json';
    throw new UsageError(`${JSON.stringify(name)} is not a backup; --to needs ${expected}`);
  }
  refuse(options, [...onlyForKeys(options), 'yes'], '--to, which restores a backup');
  if (options.output !== 'json') throw new UsageError(`-o ${options.output} cannot be used with --to; use -o json`);
  await restoreBackup(terminal, name, { ...options, to });
}

function refuse(options: Omit<Options, 'at' | 'to'>, names: readonly (keyof typeof options)[], beside: string): void {
  const found = names.find((name) => options[name] !== undefined);
  if (found === undefined) return;
  throw new UsageError(
    `--${found.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)} cannot be used with ${beside}`,
  );
}
