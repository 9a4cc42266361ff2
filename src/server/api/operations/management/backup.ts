import type { BackupChange } from '../../../../streams/backup/plan.ts';
import { DEFAULT_KEEP, parseKeep } from '../../../../streams/backup/write/retention.ts';
import { CairnError, startedWithout } from '../../../../base/errors.ts';
import { parseKeyId } from '../../../../base/key-id.ts';
import { SSE_ALGORITHMS, sseProblem } from '../../../../base/s3-encryption.ts';
import { secondsOrDurationToMs } from '../../../../base/times.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { JsonMembers } from '../../http/request/json-members.ts';
import { described, durationSchema, integer, object, problem, string, type Schema } from '../openapi-parts.ts';
import type { ManagementCalls, BackupCalls } from './calls.ts';
import { jsonRoute, managementOperation, callerOf } from './json-route.ts';

const MIN_FULL_EVERY_MS = 60_000;

export const SSE_MEMBERS: Readonly<Record<string, Schema>> = {
  sse: {
    enum: SSE_ALGORITHMS,
    examples: ['aws:kms'],
    description: 'for S3: the server-side encryption of new objects',
  },
  sseKmsKeyId: {
    ...string,
    description: 'if `sse` is "aws:kms": the id, alias or ARN of the KMS key that encrypts the objects',
  },
};

const statusSchema: Schema = object(
  {
    address: { type: ['string', 'null'], description: 'the backup target; null if no backup is configured' },
    endpoint: { ...string, description: 'for S3: the URL of the service that the backup is written to' },
    ...SSE_MEMBERS,
    keep: string,
    baseEverySeconds: integer,
    key: {
      ...string,
      description:
        'the id of the key with which Cairn encrypts the backup files; ' +
        '"plain" or absent if Cairn does not encrypt them',
    },
    node: { type: ['string', 'null'], description: 'the id of the node that currently writes the backup' },
    state: { enum: ['starting', 'copying', 'following', 'trouble'] },
    restorableUntil: { type: ['string', 'null'], format: 'date-time' },
    copiedKeys: {
      ...integer,
      description: 'the number of keys copied so far into the full backup that is being written',
    },
    trouble: { type: ['string', 'null'] },
    warning: {
      ...string,
      description:
        "a warning; present if some nodes lack the backup's encryption key, " +
        'or if the backup is unencrypted although this node encrypts its data',
    },
  },
  ['address'],
);
const responses: Schema = {
  200: described('the current status of the backup', statusSchema),
  400: problem('invalid_request, invalid_json'),
  409: problem(
    'backup_refused: the target cannot be used, ' +
      'or contains a backup of another cluster or with another encryption key; a node lacks the encryption key; ' +
      'or the node encrypts its data and the request has no `key`. read_only: the cluster is a mirror',
  ),
  503: problem(
    "unavailable: the meta group, which stores the cluster's members and settings, has no leader; retry later",
  ),
};

const plan = object(
  {
    address: {
      ...string,
      description: 'where the files are written: s3://bucket/prefix, or a folder that all nodes mount',
      examples: ['/mnt/backup'],
    },
    keep: {
      ...string,
      description:
        'how long backups are kept. The default, "7d,4w,12m", can restore any second of the last 7 days, ' +
        'and keeps one full backup per week for 4 weeks and one per month for 12 months',
      examples: [DEFAULT_KEEP],
    },
    baseEvery: {
      ...durationSchema,
      description: 'the time between two full backups: seconds, or a duration such as "1d", which is the default',
      examples: ['1d'],
    },
    key: {
      ...string,
      description:
        'the id of the encryption key with which to encrypt the backup, or "plain" for an unencrypted backup. ' +
        'Every node must have that key. Required for a new target if the node or the running backup is encrypted',
      examples: ['plain'],
    },
    endpoint: {
      ...string,
      description:
        'the URL of the S3 service; if `endpoint` or `region` is omitted, ' +
        'the nodes take it from their environment variables',
    },
    region: string,
    addressing: {
      enum: ['path', 'virtual'],
      description: 'whether the bucket name goes into the path or the host name of S3 requests',
    },
    ...SSE_MEMBERS,
    accessKeyId: string,
    secretAccessKey: string,
    sessionToken: string,
  },
  ['address'],
);

const COMMON = { path: '/api/v1/backup', right: 'backup', responses } as const;
/** A backup has all keys and password hashes, so a change needs a user as soon as there is one. */
const CHANGE = { ...COMMON, isAboutAccess: true } as const;

/** Starts and stops the continuous backup, and tells how far it is. */
export const BACKUP = managementOperation(
  jsonRoute({
    ...COMMON,
    method: 'get',
    operationId: 'backup',
    summary: 'Get the backup status',
    answer: async (_, calls) => statusOf(backupsOf(calls)),
  }),
  jsonRoute({
    ...CHANGE,
    method: 'put',
    operationId: 'startBackup',
    summary: 'Start a continuous backup',
    description:
      "Starts copying the cluster's data, and then every new write, to the backup target in `address`. " +
      'If a backup is running, omitted members keep their values: `key` for the same target, ' +
      'and the S3 settings for the same bucket.',
    body: { schema: plan, maxBytes: 16 << 10 },
    answer: async ({ exchange, members }, calls) => set(backupsOf(calls), exchange, optionsOf(members)),
  }),
  jsonRoute({
    ...CHANGE,
    method: 'delete',
    operationId: 'stopBackup',
    summary: 'Stop the backup',
    description:
      'Stops the continuous backup, and forgets its settings except `keep`. ' +
      'The files that were already written stay in the backup target.',
    answer: async ({ exchange }, calls) => set(backupsOf(calls), exchange, { address: '', settings: {} }),
  }),
);

function backupsOf({ backups }: ManagementCalls): BackupCalls {
  if (backups === null) throw startedWithout('backups', 'route_not_found');
  return backups;
}

function optionsOf(members: JsonMembers): BackupChange {
  const texts = members.names.map((name): [string, string] => {
    const value = members.value(name);
    return [name, name === 'baseEvery' && typeof value === 'number' ? String(value) : members.text(name)];
  });
  const { address = '', keep, baseEvery, key, ...settings } = Object.fromEntries(texts);
  // Each node would resolve a relative path in its own way.
  if (!/^(?:\/|s3:\/\/|file:\/\/\/)/.test(address)) throw members.wrong('address', 's3://bucket/prefix or /folder');
  if (keep !== undefined && parseKeep(keep) === null) throw members.wrong('keep', `for example ${DEFAULT_KEEP}`);
  const baseEveryMs = baseEvery === undefined ? undefined : secondsOrDurationToMs(baseEvery);
  if (baseEveryMs !== undefined && !(baseEveryMs >= MIN_FULL_EVERY_MS))
    throw members.wrong('baseEvery', 'a duration of at least 1m, for example 1d');
  if (key !== undefined && parseKeyId(key) === null) {
    // The error does not quote the text, because it may be the key itself.
    throw new CairnError(
      'invalid_request',
      'key: expected the id of an encryption key (8 hex digits) or "plain" for no encryption, found other text',
    );
  }
  const wrongSse = sseProblem(settings);
  if (wrongSse !== null) throw new CairnError('invalid_request', wrongSse);
  return {
    address,
    settings,
    ...(keep && { keep }),
    ...(baseEveryMs && { baseEveryMs }),
    ...(key !== undefined && { key }),
  };
}

async function set(backups: BackupCalls, exchange: Exchange, options: BackupChange): Promise<object> {
  await backups.set(options);
  const { endpoint } = options.settings;
  exchange.context.logger.info(
    { backup: options.address || null, endpoint, keyId: options.key, ...callerOf(exchange) },
    'the backup was changed',
  );
  return statusOf(backups);
}

async function statusOf(backups: BackupCalls): Promise<object> {
  const status = await backups.status();
  if (status === null) return { address: null };
  const { restorableUntilMs = null, ...progress } = status.progress ?? {};
  return {
    address: status.address,
    endpoint: status.endpoint ?? undefined,
    sse: status.sse,
    sseKmsKeyId: status.sseKmsKeyId,
    keep: status.keep,
    baseEverySeconds: status.baseEveryMs / 1000,
    key: status.key,
    node: status.node,
    ...progress,
    warning: status.warning ?? undefined,
    restorableUntil: restorableUntilMs === null ? null : new Date(restorableUntilMs).toISOString(),
  };
}
