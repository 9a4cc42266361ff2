import { existsSync } from 'node:fs';
import path from 'node:path';
import { Option, type Command } from 'commander';
import { keyIdText, type KeyId } from '../../../base/key-id.ts';
import type { KeyList, MasterKey } from '../../../encoding/codec/encryption-keys.ts';
import { readKeys } from '../../../platform/secrets/read-keys.ts';
import { EncryptedTarget } from '../../../streams/backup/encrypted-target.ts';
import { MARKER } from '../../../streams/backup/format/names.ts';
import { ownerOf, type Owner } from '../../../streams/backup/ownership.ts';
import { AwsProfile } from '../../../platform/backup/aws-profile.ts';
import { GzipCompressor } from '../../../platform/backup/compressor.ts';
import { openTarget } from '../../../platform/backup/open-target.ts';
import { locate, type S3Location } from '../../../platform/backup/s3-address.ts';
import { NodeClock } from '../../../platform/node-clock.ts';
import { NodeRandom } from '../../../platform/node-random.ts';
import { SSE_ALGORITHMS, type SseSettings } from '../../../base/s3-encryption.ts';
import { asUsage, throwAsUsage, UsageError } from '../../exit-code.ts';
import type { BackupTarget, Compressor } from '../../../ports/backup-target.ts';
import { warn, type Terminal } from '../../terminal/output.ts';

/** The options of every command that names a backup. Secrets don't belong on a command line. */
export interface BackupTargetOptions {
  readonly s3Endpoint?: string;
  readonly s3Region?: string;
  readonly s3Addressing?: string;
}

/** The options of the commands that make nodes write to S3. */
export interface SseOptions {
  readonly s3Sse?: string;
  readonly s3SseKmsKeyId?: string;
}

/** The options of every command that reads the files of a backup. */
export interface OpenOptions extends BackupTargetOptions {
  readonly keyFile?: string;
  readonly keyCommand?: string;
}

export interface OpenBackup extends Owner {
  /** It decrypts the files of an encrypted backup. */
  readonly target: BackupTarget;
  /** The target without decryption. */
  readonly stored: BackupTarget;
  readonly compressor: Compressor;
}

export function addTargetOptions(command: Command): Command {
  return command
    .addOption(new Option('--s3-endpoint <url>', 'URL of an S3-compatible store other than Amazon S3'))
    .addOption(new Option('--s3-region <name>', 'region of the bucket of an s3:// target'))
    .addOption(
      new Option(
        '--s3-addressing <style>',
        'S3 addressing style: whether request URLs have the bucket name in the path or in the host name',
      ).choices(['path', 'virtual']),
    );
}

export function addOpenOptions(command: Command): Command {
  return addTargetOptions(command)
    .option('--key-file <file>', 'file with the encryption key, needed to read an encrypted backup')
    .option('--key-command <command>', 'a shell command that prints the encryption keys, instead of --key-file');
}

export function addSseOptions(command: Command): Command {
  return command
    .addOption(new Option('--s3-sse <algorithm>', 'ask S3 for server-side encryption').choices(SSE_ALGORITHMS))
    .option('--s3-sse-kms-key-id <id>', 'id, alias or ARN of the KMS key; implies --s3-sse aws:kms');
}

/** Has both members or none, so that a new algorithm also replaces a stored key. */
export function sseOf({ s3Sse, s3SseKmsKeyId }: SseOptions): SseSettings {
  return (s3Sse ?? s3SseKmsKeyId) === undefined ? {} : { sse: s3Sse ?? 'aws:kms', sseKmsKeyId: s3SseKmsKeyId };
}

/** Whether the text names a backup and not a key. */
export function targetNamed(text: string): boolean {
  return /^(s3|file):\/\//i.test(text) || existsSync(path.join(text, MARKER));
}

/** Rejects with a UsageError for wrong options or keys, and with `configuration` if there is no backup. */
export async function openBackup(terminal: Terminal, address: string, options: OpenOptions): Promise<OpenBackup> {
  const keys = await givenKeys(terminal, options);
  // While a request waits to be tried again, nothing else keeps the command running.
  const clock = new NodeClock({ keepsAlive: true });
  const target = asUsage(() => openTarget(address, givenLocation(options), terminal.environment, clock));
  const owner = await ownerOf(target);
  const backup = { ...owner, target, stored: target, compressor: new GzipCompressor() };
  if (owner.keyId === undefined) {
    // Whoever can write to the target could have put plain files in place of the encrypted ones.
    if (keys !== undefined)
      warn(
        terminal,
        `${target.address} is not encrypted, so the key is not used. Without encryption, ` +
          "Cairn cannot detect whether somebody has tampered with the backup's files",
      );
    return backup;
  }
  const key = keyOfBackup(target.address, owner.keyId, keys);
  return { ...backup, target: new EncryptedTarget(target, { owner, key, random: new NodeRandom(), clock }) };
}

/**
 * Returns the S3 settings to send to the nodes. If this shell names an endpoint, its region and addressing style are
 * sent too. Each node takes missing settings from its own environment. Throws a UsageError.
 */
export function locationForNodes({ environment }: Terminal, address: string, options: BackupTargetOptions): S3Location {
  const given = givenLocation(options);
  if (given.endpoint || !/^s3:\/\//i.test(address)) return given;
  const found = asUsage(() => locate(given, new AwsProfile(environment)));
  return found.endpoint === undefined ? given : found;
}

/** Names the store too, as the same bucket name may exist in several. */
export function targetText({ address, endpoint }: Pick<BackupTarget, 'address' | 'endpoint'>): string {
  return endpoint === undefined ? address : `${address} at ${endpoint}`;
}

/** Reads the keys of --key-file or --key-command. Rejects with a UsageError. */
export function givenKeys(terminal: Terminal, options: OpenOptions): Promise<KeyList | undefined> {
  const source = { file: options.keyFile, command: options.keyCommand };
  const flags = { file: '--key-file', command: '--key-command' };
  return readKeys(source, flags, (text) => warn(terminal, text)).catch(throwAsUsage);
}

export function givenLocation({ s3Endpoint, s3Region, s3Addressing }: BackupTargetOptions): S3Location {
  return { endpoint: s3Endpoint, region: s3Region, addressing: s3Addressing };
}

/** Throws a UsageError, before any file is read: a wrong key must not look like damage. */
function keyOfBackup(address: string, keyId: KeyId, given: KeyList | undefined): MasterKey {
  const keys = given?.keys ?? [];
  const key = keys.find(({ id }) => id === keyId);
  if (key !== undefined) return key;
  const ids = keys.map(({ id }) => keyIdText(id)).join(', ');
  const found = keys.length === 0 ? 'no key' : `${keys.length === 1 ? 'key' : 'keys'} ${ids}`;
  const remedy = 'give it with --key-file or --key-command';
  throw new UsageError(`${address} is encrypted: expected key ${keyIdText(keyId)}, found ${found}; ${remedy}`);
}
