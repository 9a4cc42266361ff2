import { existsSync } from 'node:fs';
import path from 'node:path';
import { Option, type Command } from 'commander';
import { MARKER } from '../../../backup/format/names.js';
import { clusterOf } from '../../../backup/ownership.js';
import { AwsProfile } from '../../../platform/backup/aws-profile.js';
import { GzipCompressor } from '../../../platform/backup/compressor.js';
import { openTarget } from '../../../platform/backup/open-target.js';
import { locate, type S3Location } from '../../../platform/backup/s3-address.js';
import { NodeClock } from '../../../platform/node-clock.js';
import { CairnError } from '../../../base/errors.js';
import { UsageError } from '../../exit-code.js';
import type { Terminal } from '../../terminal/output.js';
import type { BackupTarget, Compressor } from '../../../ports/backup-target.js';

/** The options of every command that names a backup. Secrets don't belong on a command line. */
export interface BackupTargetOptions {
  readonly s3Endpoint?: string;
  readonly s3Region?: string;
  readonly s3Addressing?: string;
}

export function addTargetOptions(command: Command): Command {
  return command
    .addOption(new Option('--s3-endpoint <url>', 'for s3:// targets that are not in Amazon S3'))
    .addOption(new Option('--s3-region <name>', 'region of the bucket of an s3:// target'))
    .addOption(
      new Option('--s3-addressing <style>', 'virtual: the host name has the bucket').choices(['path', 'virtual']),
    );
}

/** Whether the text names a backup and not a key. */
export function targetNamed(text: string): boolean {
  return /^(s3|file):\/\//i.test(text) || existsSync(path.join(text, MARKER));
}

/** Rejects with a UsageError for wrong options, and with `configuration` if there is no backup. */
export async function openBackup(
  { environment }: Terminal,
  address: string,
  options: BackupTargetOptions,
): Promise<{ readonly target: BackupTarget; readonly compressor: Compressor; readonly clusterId: string }> {
  // While a request waits to be tried again, nothing else keeps the command running.
  const clock = new NodeClock({ keepsAlive: true });
  const target = asUsage(() => openTarget(address, givenLocation(options), environment, clock));
  return { target, compressor: new GzipCompressor(), clusterId: await clusterOf(target) };
}

/**
 * What the nodes are told of the store. If this shell names one, its region and addressing go with
 * it. What is missing comes from the environment of each node. Throws a UsageError.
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

function givenLocation({ s3Endpoint, s3Region, s3Addressing }: BackupTargetOptions): S3Location {
  return { endpoint: s3Endpoint, region: s3Region, addressing: s3Addressing };
}

function asUsage<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (error instanceof CairnError) throw new UsageError(error.message, { cause: error });
    throw error;
  }
}
