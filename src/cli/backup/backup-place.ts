import { existsSync } from 'node:fs';
import path from 'node:path';
import { Option, type Command } from 'commander';
import { MARKER } from '../../backup/names.js';
import { GzipCompressor } from '../../platform/backup/compressor.js';
import { openPlace } from '../../platform/backup/open-place.js';
import { NodeClock } from '../../platform/node-clock.js';
import { CairnError } from '../../base/errors.js';
import { UsageError } from '../exit-code.js';
import type { Terminal } from '../output.js';
import type { BackupPlace, Compressor } from '../../ports/backup-place.js';

/** The options of every command that reads a backup. Secrets don't belong on a command line. */
export interface PlaceOptions {
  readonly s3Endpoint?: string;
  readonly s3Region?: string;
}

export function addPlaceOptions(command: Command): Command {
  return command
    .addOption(new Option('--s3-endpoint <url>', 'for s3:// places that are not in Amazon S3'))
    .addOption(new Option('--s3-region <name>', 'for s3:// places; keys come from AWS_ variables or ~/.aws'));
}

/** Whether the text names a backup and not a key. */
export function placeNamed(text: string): boolean {
  return /^(s3|file):\/\//i.test(text) || existsSync(path.join(text, MARKER));
}

/** Throws a UsageError for an address or settings that can't be right. */
export function openBackup(
  { environment }: Terminal,
  address: string,
  { s3Endpoint, s3Region }: PlaceOptions,
): { readonly place: BackupPlace; readonly compressor: Compressor } {
  const settings = { ...(s3Endpoint && { endpoint: s3Endpoint }), ...(s3Region && { region: s3Region }) };
  // While a request waits to be tried again, nothing else keeps the command running.
  const clock = new NodeClock({ keepsAlive: true });
  try {
    return { place: openPlace(address, settings, environment, clock), compressor: new GzipCompressor() };
  } catch (error) {
    if (error instanceof CairnError) throw new UsageError(error.message, { cause: error });
    throw error;
  }
}
