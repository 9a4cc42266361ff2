import type { Command } from 'commander';
import { oldFiles, prune, pruningMs } from '../../../backup/write/backup-run.js';
import { DEFAULT_KEEP, parseKeep, restorable, type Keep } from '../../../backup/write/retention.js';
import { BASES, fullBackupsOf, CHANGES, changesOf } from '../../../backup/format/names.js';
import { clusterOf } from '../../../backup/restore/restore-plan.js';
import { revisionToMs } from '../../../base/times.js';
import { addTargetOptions, openBackup, type BackupTargetOptions } from './backup-target.js';
import { addClusterBackup } from './cluster-backup.js';
import { verifyBackup, type VerifyOptions } from './verify-backup.js';
import { addOutputOption, timeoutOption, type OutputOptions } from '../../connect/connection-options.js';
import { UsageError } from '../../exit-code.js';
import { say, table, timeOf, write, type Terminal } from '../../terminal/output.js';
import { toOption } from './restore-command.js';

type ListOptions = BackupTargetOptions & OutputOptions;
type PruneOptions = BackupTargetOptions & { readonly keep: string; readonly dryRun?: true };

export function defineBackup(backup: Command, terminal: Terminal): void {
  backup.addHelpText(
    'after',
    `
A backup is in s3://bucket/prefix, or in a folder that all nodes mount. \`cairn restore\` restores it.

Examples:
  cairn backup start s3://backups/shop           from now on, and with each change
  cairn backup status                            up to which second it reaches
  cairn backup list s3://backups/shop            which times can be restored
  cairn backup verify s3://backups/shop          restore it into a temporary node, and compare
  cairn backup prune /mnt/backup --keep 7d,4w,12m`,
  );
  addClusterBackup(backup, terminal);
  const add = (name: string, description: string): Command =>
    addTargetOptions(backup.command(`${name} <place>`).description(description));
  addOutputOption(add('list', 'print the times that can be restored, and the bases'), 'table').action(
    (name: string, options: ListOptions) => list(terminal, name, options),
  );
  add('verify', 'restore into a temporary node, and compare counts and checksums; needs room in TMPDIR')
    .addOption(toOption().default('newest'))
    .addOption(timeoutOption())
    .action((name: string, options: VerifyOptions) => verifyBackup(terminal, name, options));
  add('prune', 'delete what is too old')
    .requiredOption('--keep <times>', `${DEFAULT_KEEP}: all of 7 days, then a base for each of 4 weeks and 12 months`)
    .option('--dry-run', 'tell how much would be deleted, and change nothing')
    .action((name: string, options: PruneOptions) => runPrune(terminal, name, options));
}

async function list(terminal: Terminal, name: string, options: ListOptions): Promise<void> {
  const { place } = openBackup(terminal, name, options);
  const clusterId = await clusterOf(place);
  const [bases, changes] = [fullBackupsOf(await place.list(BASES)), changesOf(await place.list(CHANGES))];
  const spans = restorable(bases, changes).map(({ from, to }) => ({ from: timeOf(from), to: timeOf(to) }));
  const sizes = bases.map(({ revision, isWhole, parts }) => ({
    time: timeOf(revision),
    revision,
    whole: isWhole,
    bytes: sumOf(parts),
  }));
  if (options.output === 'json') {
    const answer = {
      clusterId,
      restorable: spans,
      bases: sizes,
      changes: { files: changes.length, bytes: sumOf(changes) },
    };
    await write(terminal, `${JSON.stringify(answer)}\n`);
    return;
  }
  const [spanRows, baseRows] = [
    spans.map(({ from, to }) => [from, to]),
    sizes.map(({ time, revision, whole, bytes }) => [
      time,
      String(revision),
      sizeText(bytes),
      whole ? '' : 'not whole',
    ]),
  ];
  if (options.output === 'raw') {
    await write(terminal, spanRows.map((row) => `${row.join('\t')}\n`).join(''));
    return;
  }
  await write(terminal, table(['RESTORABLE FROM', 'TO'], spanRows));
  await write(terminal, `\n${table(['BASE', 'REVISION', 'SIZE', ''], baseRows)}`);
  await write(terminal, `\n${changes.length} files of changes, ${sizeText(sumOf(changes))}\n`);
  if (spans.length === 0) say(terminal, 'nothing can be restored yet: no base is whole');
}

async function runPrune(terminal: Terminal, name: string, options: PruneOptions): Promise<void> {
  const keep = keepOf(options.keep);
  const { place } = openBackup(terminal, name, options);
  await clusterOf(place);
  const spans = restorable(fullBackupsOf(await place.list(BASES)), changesOf(await place.list(CHANGES)));
  const nowMs = pruningMs(revisionToMs(spans.at(-1)?.to ?? 0), Date.now());
  const { names, bytes } = await oldFiles(place, keep, nowMs);
  if (options.dryRun !== true) await prune(place, keep, nowMs);
  const answer = { ...(options.dryRun === true && { dryRun: true }), files: names.length, bytes };
  await write(terminal, `${JSON.stringify(answer)}\n`);
}

function keepOf(text: string): Keep {
  const keep = parseKeep(text);
  if (keep !== null) return keep;
  throw new UsageError(`--keep: expected times such as ${DEFAULT_KEEP}, the first at least 1h; found "${text}"`);
}

function sumOf(files: readonly { readonly bytes: number }[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}

function sizeText(bytes: number): string {
  return bytes < 1e6 ? `${Math.ceil(bytes / 1e3)} kB` : `${(bytes / 1e6).toFixed(1)} MB`;
}
