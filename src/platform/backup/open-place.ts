import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { CairnError } from '../../base/errors.js';
import type { BackupPlace } from '../../ports/backup-place.js';
import type { Clock } from '../../ports/clock.js';
import { NodeClock } from '../node-clock.js';
import { NodeRandom } from '../node-random.js';
import { environmentSettings, profileSettings, type Environment, type S3Settings } from './aws-profile.js';
import { FolderPlace } from './folder-place.js';
import type { S3Credentials } from './s3-client.js';
import { S3Place } from './s3-place.js';

const SETTINGS = ['endpoint', 'region', 'accessKeyId', 'secretAccessKey', 'sessionToken'] as const;

/**
 * Opens `s3://bucket/prefix`, `/folder` or `file:///folder`. A relative folder is one below the process's own;
 * `address` of the result is absolute. What `settings` lack comes from the environment, then from `~/.aws`.
 * Throws `configuration`. It sends nothing and touches no folder.
 */
export function openPlace(
  address: string,
  settings: S3Settings = {},
  environment: Environment = process.env,
  clock: Clock = new NodeClock(),
): BackupPlace {
  if (/^s3:\/\//i.test(address)) return openBucket(address, settings, environment, clock);
  const unused = SETTINGS.find((name) => settings[name]);
  if (unused !== undefined) throw wrong(`${unused} to be given only with s3://bucket/prefix`, shown(address));
  return new FolderPlace(folderOf(address), clock);
}

function folderOf(address: string): string {
  const [scheme] = /^[a-z][a-z0-9+.-]*:/i.exec(address) ?? [];
  if (address.trim() === '' || address.includes('\0') || (scheme !== undefined && !/^file:\/\//i.test(address)))
    throw wrong('s3://bucket/prefix or a folder', shown(address));
  if (scheme === undefined) return path.resolve(address);
  try {
    return path.resolve(fileURLToPath(address));
  } catch {
    throw wrong('file:///folder, without a host', shown(address));
  }
}

function openBucket(address: string, settings: S3Settings, environment: Environment, clock: Clock): S3Place {
  const [, bucket, rest] = /^s3:\/\/([a-z0-9][a-z0-9._-]{1,61}[a-z0-9])(?:\/([^?#]*))?$/i.exec(address) ?? [];
  if (bucket === undefined) throw wrong('s3://bucket/prefix, with credentials and options apart', shown(address));
  const prefix = (rest ?? '').replaceAll(/^\/+|\/+$/g, '');
  // A URL with such parts would name another key, or another bucket.
  if (prefix.split('/').some((part) => part === '.' || part === '..') || /\/\/|\p{Cc}/u.test(prefix))
    throw wrong('a prefix without empty parts, "." and ".."', shown(address));

  const readSources = (): readonly S3Settings[] => [
    settings,
    environmentSettings(environment),
    profileSettings(environment),
  ];
  const sources = readSources();
  const endpoint = first(sources, 'endpoint');
  if (endpoint !== undefined) checkEndpoint(endpoint);
  return new S3Place({
    bucket,
    prefix,
    endpoint,
    region: first(sources, 'region'),
    credentials: credentialsOf(sources),
    readCredentials: () => credentialsOf(readSources()),
    clock,
    random: new NodeRandom(),
  });
}

function checkEndpoint(endpoint: string): void {
  const url = URL.canParse(endpoint) ? new URL(endpoint) : null;
  const isPlain = url !== null && url.username === '' && url.password === '' && url.search === '' && url.hash === '';
  if (!isPlain || !/^https?:$/.test(url.protocol))
    throw wrong('an endpoint such as https://minio.example:9000, without credentials and options', shown(endpoint));
}

/** A secret and a token belong to the key id of their source, or to any if their source has none. */
function credentialsOf(sources: readonly S3Settings[]): S3Credentials {
  const accessKeyId = first(sources, 'accessKeyId');
  const matching = sources.filter((source) => !source.accessKeyId || source.accessKeyId === accessKeyId);
  const secretAccessKey = first(matching, 'secretAccessKey');
  if (accessKeyId !== undefined && secretAccessKey !== undefined)
    return { accessKeyId, secretAccessKey, sessionToken: first(matching, 'sessionToken') };
  const where = 'in the options, in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or in ~/.aws/credentials';
  throw wrong(
    `an access key id and its secret access key, ${where}`,
    accessKeyId === undefined ? 'no access key id' : 'no secret access key for the access key id',
  );
}

function first(sources: readonly S3Settings[], name: (typeof SETTINGS)[number]): string | undefined {
  return sources.map((source) => source[name]).find((value) => value !== undefined && value !== '');
}

/** People write credentials before an @. */
function shown(address: string): string {
  return JSON.stringify(address.replace(/^([a-z0-9+.-]*:?\/*).*@/i, '$1(hidden)@'));
}

function wrong(expected: string, found: string): CairnError {
  return new CairnError('configuration', `place of a backup: expected ${expected}, found ${found}`);
}
