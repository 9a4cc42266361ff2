import { existsSync, realpathSync, statSync } from 'node:fs';
import path from 'node:path';
import type { Command } from 'commander';
import { makePrivateDirectory } from '../../../platform/disk/user-files.ts';
import { CairnError } from '../../../base/errors.ts';
import { keyIdText, parseKeyId, PLAIN } from '../../../base/key-id.ts';
import { NO_KEYS, type KeyList, type MasterKey } from '../../../encoding/codec/encryption-keys.ts';
import { GzipCompressor } from '../../../platform/backup/compressor.ts';
import { FolderTarget } from '../../../platform/backup/folder-target.ts';
import { openTarget } from '../../../platform/backup/open-target.ts';
import { DataDirectoryLock } from '../../../platform/disk/data-directory-lock.ts';
import { NodeDisk } from '../../../platform/disk/node-disk.ts';
import { NodeClock } from '../../../platform/node-clock.ts';
import { NodeRandom } from '../../../platform/node-random.ts';
import type { BackupTarget } from '../../../ports/backup-target.ts';
import { randomHex } from '../../../ports/random.ts';
import { IDENTITY_FILE } from '../../../replication/cluster/members/node-identity.ts';
import { Salvage, type SalvageReport } from '../../../server/salvage/salvage.ts';
import { openDirectory, type StoppedDirectory } from '../../../server/salvage/stopped-directory.ts';
import { EncryptedTarget } from '../../../streams/backup/encrypted-target.ts';
import { CHANGE_FILES, FULL_BACKUPS, MARKER, SETTINGS_FILES } from '../../../streams/backup/format/names.ts';
import { claim } from '../../../streams/backup/ownership.ts';
import { addOutputOption, type OutputOptions } from '../../connect/connection-options.ts';
import { EXIT_CODES, ReportedError, throwAsUsage, UsageError } from '../../exit-code.ts';
import { repeated } from '../../input/repeated-flags.ts';
import { useClockSteps } from '../../terminal/cluster-times.ts';
import { printable, rawRows, say, timeOf, write, type Terminal } from '../../terminal/output.ts';
import { startProgress } from '../../terminal/progress.ts';
import {
  addSseOptions,
  addTargetOptions,
  givenKeys,
  givenLocation,
  sseOf,
  targetText,
  type OpenOptions,
  type SseOptions,
} from './backup-target.ts';
import { retryingTarget } from './retrying-target.ts';

interface SalvageOptions extends OpenOptions, SseOptions, OutputOptions {
  readonly dataDir: readonly string[];
  readonly key?: string;
  readonly keepOutdated?: true;
}

interface Result extends SalvageReport {
  readonly target: string;
  /** The id of the backup's encryption key. */
  readonly key?: string;
}

export function defineSalvage(command: Command, terminal: Terminal): void {
  command
    .requiredOption(
      '--data-dir <dir>',
      'the data directory of a stopped node; repeat it for each node',
      repeated(String),
    )
    .option(
      '--keep-outdated',
      'also save values that may be outdated, because a newer write or delete could be in a damaged table',
    )
    .option('--key-file <file>', 'a file with the encryption keys of the directories')
    .option('--key-command <command>', 'a shell command that prints the encryption keys, instead of --key-file')
    .option(
      '--key <id>',
      'id of the encryption key for the backup, or "plain" for no encryption (default: the first key that you supply)',
    );
  addOutputOption(addSseOptions(addTargetOptions(command)), 'table')
    .addHelpText(
      'after',
      `
Use this when a majority of the nodes is lost, or a single node is damaged. The directories are
only read. The target is a new folder, or s3://bucket/prefix. Exit code ${EXIT_CODES.damaged} means that the backup
was written, but lacks data.

Examples:
  cairn salvage --data-dir /var/lib/cairn /mnt/saved
  cairn salvage --data-dir /mnt/n1 --data-dir /mnt/n4 s3://backups/saved --key-file keys
  cairn restore /mnt/saved --to newest --with-users      then, against a new cluster`,
    )
    .action(run.bind(null, terminal));
}

async function run(terminal: Terminal, address: string, options: SalvageOptions): Promise<void> {
  const locks: (DataDirectoryLock | null)[] = [];
  try {
    for (const directory of options.dataDir) {
      const isFolder = statSync(directory, { throwIfNoEntry: false })?.isDirectory() === true;
      if (!isFolder) throw new UsageError(`--data-dir: there is no folder ${JSON.stringify(directory)}`);
      locks.push(DataDirectoryLock.acquireForReading(directory));
    }
    const result = await salvage(terminal, address, options);
    await print(terminal, result, options);
    if (result.findings.some(({ severity }) => severity === 'loss')) throw new ReportedError(EXIT_CODES.damaged);
  } catch (error) {
    if (error instanceof CairnError && error.code === 'configuration') throwAsUsage(error);
    throw error;
  } finally {
    for (const lock of locks) lock?.release();
  }
}

async function salvage(terminal: Terminal, address: string, options: SalvageOptions): Promise<Result> {
  const [disk, random, clock] = [new NodeDisk(), new NodeRandom(), new NodeClock({ keepsAlive: true })];
  const keys = (await givenKeys(terminal, options)) ?? NO_KEYS;
  const directories: StoppedDirectory[] = [];
  for (const directory of new Set(options.dataDir.map((each) => path.resolve(each)))) {
    directories.push(await openDirectory(disk, directory, keys, random));
  }
  const key = backupKey(options.key, keys, directories);
  const store = openTarget(address, { ...givenLocation(options), ...sseOf(options) }, terminal.environment, clock);
  if (store instanceof FolderTarget) createFolder(store.address);
  await refuseUsedTarget(store);

  say(terminal, `checking the tables and logs of ${directories.map(({ identity }) => identity.nodeId).join(', ')}`);
  const found = new Salvage(directories);
  useClockSteps(found.clockSteps);
  const owner = { clusterId: directories[0]!.identity.clusterId, id: randomHex(random, 16), keyId: key?.id ?? PLAIN };
  await claim(store, owner);
  const encrypting = key === null ? store : new EncryptedTarget(store, { owner, key, random, clock });
  using progress = startProgress(terminal, 'salvage', 0);
  const report = await found.write({
    target: retryingTarget(encrypting, clock, (text) => say(terminal, text)),
    compressor: new GzipCompressor(),
    clock,
    keepsOutdated: options.keepOutdated === true,
    onProgress: (count) => progress.update(count),
  });
  return { target: targetText(store), ...(key && { key: keyIdText(key.id) }), ...report };
}

/** Returns null for a plain backup. Encrypted data is written in plain only with `--key plain`. */
function backupKey(
  name: string | undefined,
  { writingId, keys }: KeyList,
  directories: readonly StoppedDirectory[],
): MasterKey | null {
  if (name === undefined && writingId === PLAIN && directories.some(({ isEncrypted }) => isEncrypted)) {
    throw new UsageError(
      'the data is encrypted, but your list of encryption keys begins with "plain" (no encryption); ' +
        'pass --key ID to encrypt the backup, or --key plain to leave it unencrypted',
    );
  }
  const keyId = name === undefined ? writingId : parseKeyId(name);
  const key = keys.find(({ id }) => id === keyId);
  if (key !== undefined || keyId === PLAIN) return key ?? null;
  // The value is not printed, because it may be the encryption key itself.
  throw new UsageError(
    '--key must be "plain" for no encryption, or the id of a key in --key-file or --key-command (see `cairn key list`)',
  );
}

function createFolder(folder: string): void {
  let existing = folder;
  while (!existsSync(existing)) existing = path.dirname(existing);
  // Any data directory counts: `--data-dir n1 n2` makes n2 the target.
  const around = enclosingDataDirectory(realpathSync(existing));
  if (around !== null) {
    throw new UsageError(
      `the target ${folder} is inside the data directory ${around}; ` +
        'put --data-dir before each data directory, and choose another target',
    );
  }
  if (!statSync(existing).isDirectory()) throw new UsageError(`${existing} is not a folder; choose another target`);
  makePrivateDirectory(folder);
}

function enclosingDataDirectory(folder: string): string | null {
  if (existsSync(path.join(folder, IDENTITY_FILE))) return folder;
  const parent = path.dirname(folder);
  return parent === folder ? null : enclosingDataDirectory(parent);
}

async function refuseUsedTarget(target: BackupTarget): Promise<void> {
  const files = await Promise.all([FULL_BACKUPS, CHANGE_FILES, SETTINGS_FILES].map((prefix) => target.list(prefix)));
  if (files.flat().length === 0 && (await target.read(MARKER)) === null) return;
  throw new UsageError(`${target.address} already has the files of a backup; choose a new folder or prefix`);
}

async function print(terminal: Terminal, result: Result, { output, keepOutdated }: SalvageOptions): Promise<void> {
  if (output === 'json') return write(terminal, `${JSON.stringify(result)}\n`);
  const { target, key, keys, revision, outdated } = result;
  const findings = ['note', 'doubt', 'loss'].flatMap((wanted) =>
    result.findings.filter(({ severity }) => severity === wanted),
  );
  if (output === 'raw')
    return write(terminal, rawRows(findings.map(({ severity, kind, message }) => [severity, kind, message])));
  const lines = findings.map(({ severity, message }) => `${severity}: ${message}`);
  if (outdated > 0)
    lines.push(
      `possibly outdated versions: ${outdated}, ${keepOutdated ? 'saved' : 'omitted; --keep-outdated saves them'}`,
    );
  const encryption = key === undefined ? '' : `, encrypted with key ${key}`;
  lines.push(`saved ${keys} ${keys === 1 ? 'key' : 'keys'} up to ${timeOf(revision)} in ${target}${encryption}`);
  await write(terminal, `${lines.map(printable).join('\n')}\n`);
}
