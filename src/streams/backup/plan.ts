import { CairnError } from '../../base/errors.ts';
import { parseKeyId, type KeyId } from '../../base/key-id.ts';
import { defineSetting, type SettingDefinition } from '../../replication/cluster/settings.ts';
import type { TargetSettings } from '../../ports/backup-target.ts';
import { DEFAULT_KEEP } from './write/retention.ts';

/** The cluster setting that says where the cluster keeps its backup. */
export interface BackupPlan {
  /** Rises by one with each change. */
  readonly epoch: number;
  /**
   * A random id that tells clusters apart. Clusters with the same configuration have the same cluster id, but must not
   * share a target. The id is '' in a plan from before release 0.1.1.
   */
  readonly id: string;
  /** The address of the backup target, or '' if there is no backup. */
  readonly address: string;
  readonly settings: TargetSettings;
  /** The retention, in the form that `parseKeep` reads. */
  readonly keep: string;
  readonly baseEveryMs: number;
  /**
   * Absent if the backup was started at cluster version 5. Nodes then read only those settings of `~/.aws` that release
   * 0.1.1 reads, so an upgrade changes neither the endpoint nor the credentials.
   */
  readonly version?: 2;
  /**
   * The id of the key that encrypts the files, or `plain`. If the operator chose neither, the files are unencrypted.
   */
  readonly key?: string;
}

/** What an operator chooses. */
export type BackupOptions = Omit<BackupPlan, 'epoch' | 'id'>;

/** The options that an operator has named in a start or a stop. */
export type BackupChange = Pick<BackupOptions, 'address' | 'settings'> & Partial<BackupOptions>;

const DEFAULT_BASE_EVERY_MS = 86_400_000;

/**
 * Takes the options that `change` omits from the stored plan, except the key. `endpoint` is the S3 endpoint that the
 * stored plan resolves to.
 */
export function withKeptOptions(
  change: BackupChange,
  stored: BackupPlan | null,
  endpoint: string | null,
): BackupOptions {
  // The retention also outlasts a stop, or the next start would prune the history by the default retention.
  const keep = change.keep ?? stored?.keep ?? DEFAULT_KEEP;
  const baseEveryMs = change.baseEveryMs ?? (stored?.address ? stored.baseEveryMs : DEFAULT_BASE_EVERY_MS);
  const isSameBucket = stored !== null && bucketOf(change) !== undefined && bucketOf(change) === bucketOf(stored);
  const settings = isSameBucket ? withKeptSettings(change.settings, stored.settings, endpoint) : change.settings;
  return { ...change, keep, baseEveryMs, settings };
}

function withKeptSettings(
  given: TargetSettings,
  stored: TargetSettings,
  storedEndpoint: string | null,
): TargetSettings {
  const { sse, sseKmsKeyId, accessKeyId, secretAccessKey, sessionToken, ...location } = stored;
  // Stored credentials must never be sent to another store.
  const isSameStore = given.endpoint === undefined || given.endpoint.replace(/\/+$/, '') === storedEndpoint;
  const keepsCredentials = isSameStore && (given.accessKeyId ?? given.secretAccessKey) === undefined;
  return {
    ...(isSameStore && location),
    ...(keepsCredentials && { accessKeyId, secretAccessKey, sessionToken }),
    ...(given.sse === undefined && { sse, sseKmsKeyId }),
    ...given,
  };
}

function bucketOf({ address }: Pick<BackupPlan, 'address'>): string | undefined {
  return /^s3:\/\/([^/]+)/.exec(address)?.[1];
}

export function keyIdOf({ key = 'plain' }: Pick<BackupPlan, 'key'>): KeyId {
  const id = parseKeyId(key);
  // Falling back to PLAIN would write unencrypted data that was meant to be encrypted.
  if (id === null)
    throw new CairnError(
      'invalid_request',
      'key: expected the id of an encryption key, or "plain" for an unencrypted backup, found other text',
    );
  return id;
}

export const BACKUP_PLAN: SettingDefinition<BackupPlan> = defineSetting<BackupPlan>({
  name: 'backup',
  expected: 'the plan of a backup',
  isValid: ({ id, address, keep, baseEveryMs, key = 'plain' }) =>
    [id, address, keep].every((text) => typeof text === 'string') && baseEveryMs > 0 && parseKeyId(key) !== null,
  defaults: { id: '' },
  // The plan contains credentials, and a restored cluster must not write to the backup that it came from.
  backup: false,
});
