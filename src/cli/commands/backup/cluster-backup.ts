import path from 'node:path';
import type { Command } from 'commander';
import { parseKeyId } from '../../../base/key-id.ts';
import { sseText } from '../../../base/s3-encryption.ts';
import type { Backup } from '../../../client/management/bodies.ts';
import * as calls from '../../../client/management/calls.ts';
import { DEFAULT_KEEP } from '../../../streams/backup/write/retention.ts';
import { MissingS3CredentialsError } from '../../connect/call-http.ts';
import { addManagementOptions, callManagement, type ManagementOptions } from '../../connect/call-management.ts';
import { EXIT_CODES, ReportedError, UsageError } from '../../exit-code.ts';
import { printable, say, warn, write, type Terminal } from '../../terminal/output.ts';
import { readToken } from '../../connect/token-option.ts';
import {
  addSseOptions,
  addTargetOptions,
  locationForNodes,
  sseOf,
  targetText,
  type BackupTargetOptions,
  type SseOptions,
} from './backup-target.ts';

type StartOptions = ManagementOptions &
  BackupTargetOptions &
  SseOptions & {
    readonly keep?: string;
    readonly baseEvery?: string;
    readonly key?: string;
    readonly accessKeyId?: string;
    readonly secretKeyFile?: string;
  };

/** The start has this long to reach a distant store, retries included. */
const START_MS = 30_000;

/** Commands about the backup that the cluster itself keeps up to date. */
export function addClusterBackup(backup: Command, terminal: Terminal): void {
  const add = (name: string, description: string, timeoutMs?: number): Command =>
    addManagementOptions(backup.command(name).description(description), { timeoutMs });
  const starting = add(
    'start <target>',
    'start a continuous backup to a folder or to S3, or change it; omitted options keep their values',
    START_MS,
  );
  addSseOptions(addTargetOptions(starting))
    .option(
      '--keep <times>',
      `how long to keep backups; at first ${DEFAULT_KEEP}: you can restore to any second of the last 7 days, ` +
        'and to weekly full backups for 4 weeks and monthly ones for 12 months',
    )
    .option('--base-every <duration>', 'time between two full backups; at first 1d')
    .option(
      '--key <id>',
      'id of the encryption key for the backup (see `cairn key status`), or "plain" for no encryption',
    )
    .option(
      '--access-key-id <id>',
      'S3 access key id; by default each node uses its own AWS environment variables, ~/.aws files or IAM role',
    )
    .option(
      '--secret-key-file <file>',
      'file with the secret for --access-key-id; all nodes store it in their data directory',
    )
    .action(start.bind(null, terminal));
  add('status', 'show the newest restorable time; exit code 1 if the backup is absent or failing').action(
    async (options: ManagementOptions) => {
      const status = await callManagement(options, calls.getBackup);
      await show(terminal, options, status);
      if (status.address === null || status.trouble !== null) throw new ReportedError(EXIT_CODES.error);
    },
  );
  add('stop', 'stop the backup, and forget its options except --keep; its files stay').action(
    async (options: ManagementOptions) => {
      const { address } = await callManagement(options, calls.getBackup);
      const status = await callManagement(options, calls.stopBackup);
      if (address === null || options.output === 'json') await show(terminal, options, status);
      if (address !== null) say(terminal, `stopped; the files stay in ${address}`);
    },
  );
}

async function start(terminal: Terminal, target: string, options: StartOptions): Promise<void> {
  const { keep, baseEvery, key, accessKeyId, secretKeyFile } = options;
  if (key !== undefined && parseKeyId(key) === null) {
    // The value is neither printed nor sent, because it may be the encryption key itself.
    const expected = 'the id of an encryption key (8 hex digits, see `cairn key status`) or "plain"';
    throw new UsageError(`--key: expected ${expected}, found other text`);
  }
  const secretAccessKey = secretKeyFile === undefined ? undefined : readToken(secretKeyFile, '--secret-key-file');
  // A node has another working directory.
  const address = /^[a-z0-9]+:\/\//i.test(target) ? target : path.resolve(target);
  const location = locationForNodes(terminal, address, options);
  const addressing = options.s3Addressing ?? location.addressing;
  const wanted = { address, keep, baseEvery, key, ...location, addressing, accessKeyId, secretAccessKey };
  const status = await callManagement(options, calls.startBackup({ ...wanted, ...sseOf(options) })).catch(
    explainMissingCredentials,
  );
  if (options.output === 'json' || status.state !== 'starting') await show(terminal, options, status);
  const endpoint = status.endpoint ?? location.endpoint;
  const where = targetText({ address: status.address ?? address, ...(endpoint && { endpoint }) });
  say(terminal, `the backup to ${where} has begun; \`cairn backup status\` shows its progress`);
}

/** Explains that the nodes lack credentials. The node's own error reads as if it were about the user's shell. */
function explainMissingCredentials(error: unknown): never {
  if (!(error instanceof MissingS3CredentialsError)) throw error;
  error.message = [
    'the nodes have no credentials for S3. The nodes write the backup themselves, ' +
      'and do not receive the AWS credentials of your shell.',
    'Give each node its own S3 credentials and restart it, ' +
      'or send credentials with --access-key-id and --secret-key-file.',
    `A node says: ${error.message}`,
  ].join('\n  ');
  throw error;
}

async function show(terminal: Terminal, { output }: ManagementOptions, status: Backup): Promise<void> {
  await write(terminal, `${output === 'json' ? JSON.stringify(status) : describe(status)}\n`);
  if (output !== 'json' && status.warning !== undefined) warn(terminal, status.warning);
}

function describe(status: Backup): string {
  const { address, endpoint, key = 'plain', node, state, restorableUntil, copiedKeys, trouble = null } = status;
  if (address === null) return 'there is no backup; `cairn backup start` begins one';
  // The job owner may have just begun to read the target.
  const nothing = state === 'copying' ? 'nothing can be restored yet' : 'it is not known yet what can be restored';
  const reach = restorableUntil === null ? nothing : `everything up to ${restorableUntil} can be restored`;
  const work = state === 'copying' ? `; ${copiedKeys} keys of a new full backup are copied` : '';
  const where = typeof node === 'string' ? ` on node ${node}` : '';
  const store = endpoint === undefined ? '' : `\nendpoint: ${endpoint}`;
  const sse = status.sse === undefined ? '' : `\nserver-side encryption: ${sseText(status)}`;
  const encryption = key === 'plain' ? '' : `\nencrypted with key ${key}`;
  return `${address}: ${reach}${work}${store}${sse}${encryption}${trouble === null ? '' : `\ntrouble${where}: ${printable(trouble)}`}`;
}
