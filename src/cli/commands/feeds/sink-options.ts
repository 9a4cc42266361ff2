// Turns `--to` and the options of a sink into its JSON. Everybody on a machine can see the command
// line of a process, so secrets come from files and variables. No error shows the address, which
// may have a secret too.

import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { Option, type Command } from 'commander';
import type { HeadersJson, ShownSinkJson, SinkJson } from '../../../base/feed-json.ts';
import { readTextFile } from '../../../platform/disk/user-text.ts';
import { readToken } from '../../connect/token-option.ts';
import { messageOf, UsageError } from '../../exit-code.ts';
import { warn, type Terminal } from '../../terminal/output.ts';
import {
  addSseOptions,
  addTargetOptions,
  locationForNodes,
  sseOf,
  type BackupTargetOptions,
  type SseOptions,
} from '../backup/backup-target.ts';

export interface SinkOptions extends BackupTargetOptions, SseOptions {
  readonly to?: string;
  readonly toFile?: string;
  readonly secretFile?: string;
  readonly newSecret?: true;
  readonly headersFile?: string;
  readonly removeHeaders?: true;
  readonly subject?: string;
  readonly natsTokenFile?: string;
  readonly accessKeyId?: string;
  readonly secretKeyFile?: string;
}

const SINK_NAMES = { webhook: 'a webhook', nats: 'NATS', s3: 'S3', folder: 'a folder' } as const;
type SinkKind = keyof typeof SINK_NAMES;

/** The options that only one kind of sink has. */
const OWN_OPTIONS: readonly (readonly [keyof SinkOptions, flag: string, SinkKind])[] = [
  ['secretFile', '--secret-file', 'webhook'],
  ['newSecret', '--new-secret', 'webhook'],
  ['headersFile', '--headers-file', 'webhook'],
  ['removeHeaders', '--remove-headers', 'webhook'],
  ['subject', '--subject', 'nats'],
  ['natsTokenFile', '--nats-token-file', 'nats'],
  ['s3Endpoint', '--s3-endpoint', 's3'],
  ['s3Region', '--s3-region', 's3'],
  ['s3Addressing', '--s3-addressing', 's3'],
  ['s3Sse', '--s3-sse', 's3'],
  ['s3SseKmsKeyId', '--s3-sse-kms-key-id', 's3'],
  ['accessKeyId', '--access-key-id', 's3'],
  ['secretKeyFile', '--secret-key-file', 's3'],
];

const FORMS = 'https://host/path, nats://host:4222, s3://bucket/prefix or a folder';
const SCHEME = /^([a-z][a-z0-9+.-]*):\/\//i;
const SECRET_BYTES = 32;

export function addSinkOptions(command: Command): Command {
  command
    .option('--to <target>', `where to deliver the changes (the sink): ${FORMS}`)
    .addOption(
      new Option('--to-file <file>', 'file with the URL of the sink, for a URL that contains a secret').conflicts('to'),
    )
    .option('--secret-file <file>', 'file with your own secret for signing webhook requests; or set CAIRN_FEED_SECRET')
    .option('--headers-file <file>', 'file with headers for a webhook, in lines such as "Authorization: Bearer TOKEN"')
    .option(
      '--subject <subject>',
      'NATS subject to publish to; a JetStream stream must be configured to store this subject',
    )
    .option('--nats-token-file <file>', 'file with the token of the NATS server; or put it into CAIRN_NATS_TOKEN');
  return addSseOptions(addTargetOptions(command))
    .option(
      '--access-key-id <id>',
      'S3 access key id; by default each node uses its own AWS environment variables, ~/.aws files or IAM role',
    )
    .option(
      '--secret-key-file <file>',
      'file with the S3 secret key; all nodes store it, unencrypted unless they encrypt their data',
    );
}

export function changesSink(options: SinkOptions): boolean {
  return (options.to ?? options.toFile) !== undefined || OWN_OPTIONS.some(([name]) => options[name] !== undefined);
}

/**
 * The sink that the options describe. What they leave out is taken from `stored`, whose secrets the node keeps.
 * Environment variables apply only together with `--to`, because a forgotten variable must not replace the secret of a
 * feed. Throws a UsageError.
 */
export function sinkOf(terminal: Terminal, options: SinkOptions, stored?: ShownSinkJson): SinkJson {
  const named = namedAddress(terminal, options);
  const address = named ?? (stored && sinkAddress(stored));
  if (address === undefined) throw new UsageError(`--to is required: ${FORMS}`);
  const kind = kindOf(address);
  refuseOptionsOfOthers(options, kind);
  const variables = named === undefined ? {} : terminal.environment;
  if (kind === 'webhook') {
    const secret = options.newSecret
      ? `whsec_${randomBytes(SECRET_BYTES).toString('base64')}`
      : secretOf(options.secretFile, '--secret-file', variables['CAIRN_FEED_SECRET']);
    const headers = options.headersFile === undefined ? options.removeHeaders && {} : readHeaders(options.headersFile);
    return { type: 'webhook', url: address, ...(secret !== undefined && { secret }), ...(headers && { headers }) };
  }
  if (kind === 'nats') {
    const subject = options.subject ?? (stored?.type === 'nats' ? stored.subject : undefined);
    if (subject === undefined) throw new UsageError('a NATS sink requires --subject, such as --subject cairn.orders');
    const token = secretOf(options.natsTokenFile, '--nats-token-file', variables['CAIRN_NATS_TOKEN']);
    return { type: 'nats', url: address, subject, ...(token !== undefined && { token }) };
  }
  // A node has another working directory.
  if (kind === 'folder') return { type: 'files', address: SCHEME.test(address) ? address : path.resolve(address) };
  const isSame = stored?.type === 'files' && stored.address === address;
  const { s3Endpoint: endpoint, s3Region: region, s3Addressing: addressing } = options;
  const location = isSame ? { endpoint, region, addressing } : locationForNodes(terminal, address, options);
  const secretAccessKey = secretOf(options.secretKeyFile, '--secret-key-file');
  const given = Object.entries({ ...location, accessKeyId: options.accessKeyId, secretAccessKey });
  const settings = { ...Object.fromEntries(given.filter(([, text]) => text)), ...sseOf(options) };
  return { ...(isSame && stored), type: 'files', address, ...settings };
}

/** Whether the request for this sink, or its answer, may have a secret. */
export function mayHaveSecret(sink: SinkJson): boolean {
  return sink.type !== 'files' || sink.secretAccessKey !== undefined;
}

export function sinkAddress(sink: ShownSinkJson): string {
  return sink.type === 'files' ? sink.address : sink.url;
}

function namedAddress(terminal: Terminal, { to, toFile }: SinkOptions): string | undefined {
  if (toFile !== undefined) return readToken(toFile, '--to-file', 'one line with a URL, in ASCII and without spaces');
  if (to !== undefined && /^\w+:\/\/[^/]*@/.test(to)) {
    const remedy = 'put a URL with a password into a file for --to-file';
    warn(terminal, `--to: everybody on this machine can see the command line of a process; ${remedy}`);
  }
  return to;
}

function kindOf(address: string): SinkKind {
  const scheme = SCHEME.exec(address)?.[1]?.toLowerCase();
  if (scheme === 'http' || scheme === 'https') return 'webhook';
  if (scheme === 'nats' || scheme === 'tls') return 'nats';
  if (scheme === 's3') return 's3';
  // `hooks.example/cairn` is a URL without its scheme, and not a folder.
  if (scheme === 'file' || path.isAbsolute(address) || /^\.\.?(?:\/|$)/.test(address)) return 'folder';
  const found = scheme === undefined ? 'no scheme' : `${scheme}://`;
  throw new UsageError(`--to: expected ${FORMS} that begins with / or ./; found ${found}`);
}

function refuseOptionsOfOthers(options: SinkOptions, kind: SinkKind): void {
  for (const [name, flag, owner] of OWN_OPTIONS) {
    if (options[name] === undefined || owner === kind) continue;
    throw new UsageError(`${flag} is for ${SINK_NAMES[owner]}, and this sink is ${SINK_NAMES[kind]}`);
  }
}

function secretOf(file: string | undefined, flag: string, variable = ''): string | undefined {
  return file === undefined ? variable.trim() || undefined : readToken(file, flag, 'one line with only the secret');
}

/** Reads lines of `Name: value`. The values are secrets, so a UsageError names only the number of a line. */
function readHeaders(file: string): HeadersJson {
  const wrong = (problem: string): UsageError => new UsageError(`--headers-file ${file}: ${problem}`);
  let text: string;
  try {
    text = readTextFile(file);
  } catch (error) {
    throw wrong(messageOf(error));
  }
  const headers = new Map<string, string>();
  for (const [index, line] of text.split('\n').entries()) {
    if (/^\s*(?:#|$)/.test(line)) continue;
    const [, name, value] = /^([^\s:]+)\s*:\s*(.+)$/.exec(line.trim()) ?? [];
    if (name === undefined) throw wrong(`expected "Name: value" in line ${index + 1}, found other text`);
    if (headers.has(name)) throw wrong(`line ${index + 1} repeats an earlier header`);
    headers.set(name, value!);
  }
  if (headers.size === 0) throw wrong('expected lines of "Name: value", found none');
  return Object.fromEntries(headers);
}
