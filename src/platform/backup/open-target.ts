import path from 'node:path';
import { fileURLToPath } from 'node:url';
import type { BackupTarget, TargetSettings } from '../../ports/backup-target.ts';
import type { Clock } from '../../ports/clock.ts';
import { NodeClock } from '../node-clock.ts';
import { NodeRandom } from '../node-random.ts';
import { AwsProfile, type Environment } from './aws-profile.ts';
import { FolderTarget } from './folder-target.ts';
import { locate, quotedAddress, wrongTarget } from './s3-address.ts';
import { AwsCredentials } from './s3-credentials.ts';
import { S3Target } from './s3-target.ts';

const SETTINGS = ['endpoint', 'region', 'addressing', 'sse', 'accessKeyId', 'secretAccessKey', 'sessionToken'] as const;

/**
 * Opens `s3://bucket/prefix`, `/folder` or `file:///folder`. A relative folder is one below the
 * process's own; `address` of the result is absolute. What `settings` lack comes from the
 * environment, then from `~/.aws`, and credentials at last from AWS's providers. Throws
 * `configuration`. It sends nothing and touches no folder.
 */
export function openTarget(
  address: string,
  settings: TargetSettings = {},
  environment: Environment = process.env,
  clock: Clock = new NodeClock(),
): BackupTarget {
  if (/^s3:\/\//i.test(address)) return openBucket(address, settings, environment, clock);
  const unused = SETTINGS.find((name) => settings[name]);
  if (unused !== undefined)
    throw wrongTarget(`${unused} to be given only with s3://bucket/prefix`, quotedAddress(address));
  return new FolderTarget(folderOf(address), clock);
}

function folderOf(address: string): string {
  const [scheme] = /^[a-z][a-z0-9+.-]*:/i.exec(address) ?? [];
  if (address.trim() === '' || address.includes('\0') || (scheme !== undefined && !/^file:\/\//i.test(address)))
    throw wrongTarget('s3://bucket/prefix or a folder', quotedAddress(address));
  if (scheme === undefined) return path.resolve(address);
  try {
    return path.resolve(fileURLToPath(address));
  } catch {
    throw wrongTarget('file:///folder, without a host', quotedAddress(address));
  }
}

function openBucket(address: string, settings: TargetSettings, environment: Environment, clock: Clock): S3Target {
  const [, bucket, rest] = /^s3:\/\/([a-z0-9][a-z0-9._-]{1,61}[a-z0-9])(?:\/([^?#]*))?$/i.exec(address) ?? [];
  if (bucket === undefined)
    throw wrongTarget('s3://bucket/prefix, without credentials or options in the URL', quotedAddress(address));
  const prefix = (rest ?? '').replaceAll(/^\/+|\/+$/g, '');
  // A URL with such parts would name another key, or another bucket.
  if (prefix.split('/').some((part) => part === '.' || part === '..') || /\/\/|\p{Cc}/u.test(prefix))
    throw wrongTarget('a prefix without empty parts, "." and ".."', quotedAddress(address));

  return new S3Target({
    bucket,
    prefix,
    ...locate(settings, new AwsProfile(environment, settings)),
    encryption: settings,
    credentials: new AwsCredentials(settings, environment, clock),
    clock,
    random: new NodeRandom(),
  });
}
