import type { Command } from 'commander';
import { sizeText } from '../../../client/management/size-text.ts';
import { clockStepsIn } from '../../../streams/backup/restore/past-settings.ts';
import { bytesIn, listBackup } from '../../../streams/backup/format/names.ts';
import { DEFAULT_KEEP, parseKeep, prune, pruningMs } from '../../../streams/backup/write/retention.ts';
import { keyIdText, PLAIN } from '../../../base/key-id.ts';
import { revisionToMs } from '../../../base/times.ts';
import { addOpenOptions, openBackup, type OpenOptions } from './backup-target.ts';
import { addClusterBackup } from './cluster-backup.ts';
import { decryptBackup } from './decrypt-backup.ts';
import { verifyBackup } from './verify-backup.ts';
import { addOutputOption, timeoutOption, type OutputOptions } from '../../connect/connection-options.ts';
import { UsageError } from '../../exit-code.ts';
import { preferForOomKiller } from '../../process/oom-score.ts';
import { rawRows, say, table, timeOf, write, type Terminal } from '../../terminal/output.ts';
import { toOption } from './restore-command.ts';

type ListOptions = OpenOptions & OutputOptions;
type PruneOptions = OpenOptions & { readonly keep: string; readonly dryRun?: true };

export function defineBackup(backup: Command, terminal: Terminal): void {
  backup.addHelpText(
    'after',
    `
A backup is in s3://bucket/prefix, or in a folder that all nodes mount. \`cairn restore\` restores it.

Examples:
  cairn backup start s3://backups/shop           start a continuous backup
  cairn backup status                            show the newest restorable time
  cairn backup list s3://backups/shop            show all restorable times
  cairn backup verify s3://backups/shop          restore it into a temporary node, and compare
  cairn backup prune /mnt/backup --keep 7d,4w,12m
  cairn backup start /mnt/backup --key 3fa94c21  encrypted, with a key that all nodes have
  cairn backup decrypt /mnt/backup ./plain --key-file /etc/cairn/keys`,
  );
  addClusterBackup(backup, terminal);
  const add = (name: string, description: string): Command =>
    addOpenOptions(backup.command(`${name} <target>`).description(description));
  addOutputOption(add('list', 'list the times to which a backup can restore, and its full backups'), 'table').action(
    list.bind(null, terminal),
  );
  add(
    'verify',
    'test a backup: restore it into a temporary node, and compare key counts and checksums; needs disk space in TMPDIR',
  )
    .addOption(toOption().default('newest'))
    .addOption(timeoutOption())
    .hook('preAction', () => preferForOomKiller(terminal))
    .action(verifyBackup.bind(null, terminal));
  add('prune', 'delete the backup files that are older than the retention in --keep, with all their S3 versions')
    .requiredOption(
      '--keep <times>',
      `how long to keep backups: with ${DEFAULT_KEEP} you can restore to any second of the last 7 days, ` +
        'and to weekly full backups for 4 weeks and monthly ones for 12 months',
    )
    .option('--dry-run', 'show how much would be deleted, and change nothing')
    .action(runPrune.bind(null, terminal));
  add('decrypt', 'write a decrypted copy of a backup to a new or empty folder')
    .argument('<folder>')
    .action(decryptBackup.bind(null, terminal));
}

async function list(terminal: Terminal, name: string, options: ListOptions): Promise<void> {
  const { target, clusterId, keyId = PLAIN } = await openBackup(terminal, name, options);
  const { fullBackups, changes, spans } = await listBackup(target);
  const clockSteps = await clockStepsIn(target);
  const restorable = spans.map(({ from, to }) => ({ from: timeOf(from, clockSteps), to: timeOf(to, clockSteps) }));
  const bases = fullBackups.map(({ revision, isComplete, parts }) => {
    return { time: timeOf(revision, clockSteps), revision, whole: isComplete, bytes: bytesIn(parts) };
  });
  if (options.output === 'json') {
    const key = keyId === PLAIN ? undefined : keyIdText(keyId);
    const answer = { clusterId, key, restorable, bases, changes: { files: changes.length, bytes: bytesIn(changes) } };
    return write(terminal, `${JSON.stringify(answer)}\n`);
  }
  const spanRows = restorable.map(({ from, to }) => [from, to]);
  if (options.output === 'raw') return write(terminal, rawRows(spanRows));
  const fullRows = bases.map(({ time, revision, whole, bytes }) => {
    return [time, String(revision), sizeText(bytes), whole ? '' : 'not whole'];
  });
  await write(terminal, table(['RESTORABLE FROM', 'TO'], spanRows));
  await write(terminal, `\n${table(['BASE', 'REVISION', 'SIZE', ''], fullRows)}`);
  await write(terminal, `\n${changes.length} files of changes, ${sizeText(bytesIn(changes))}\n`);
  if (keyId !== PLAIN) await write(terminal, `encrypted with key ${keyIdText(keyId)}\n`);
  if (spans.length === 0) say(terminal, 'nothing can be restored yet: no full backup is complete');
}

async function runPrune(terminal: Terminal, name: string, options: PruneOptions): Promise<void> {
  const keep = parseKeep(options.keep);
  const expected = `times such as ${DEFAULT_KEEP}, the first at least 1h`;
  if (keep === null) throw new UsageError(`--keep: expected ${expected}; found "${options.keep}"`);
  const { stored } = await openBackup(terminal, name, options);
  const { spans } = await listBackup(stored);
  const nowMs = pruningMs(revisionToMs(spans.at(-1)?.to ?? 0), Date.now());
  const isDry = options.dryRun === true;
  const deleted = await prune(stored, keep, nowMs, () => isDry);
  // A versioned bucket still has these files, and also those that the cluster has pruned.
  const erased = stored.withDeleted ? await prune(stored.withDeleted(), keep, nowMs, () => isDry) : deleted;
  const answer = { ...(isDry && { dryRun: true }), ...(erased.files > deleted.files ? erased : deleted) };
  await write(terminal, `${JSON.stringify(answer)}\n`);
}
