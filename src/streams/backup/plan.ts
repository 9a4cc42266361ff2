import { CairnError } from '../../base/errors.js';
import { parseKeyId, type KeyId } from '../../base/key-id.js';
import { requireFeature, type Features } from '../../base/versions.js';
import { defineSetting, type SettingDefinition } from '../../replication/cluster/settings.js';
import type { TargetSettings } from '../../ports/backup-target.js';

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

/**
 * Converts the options to the form that the cluster version allows. Throws `not_implemented` if an option needs a
 * higher version.
 */
export function planAt(features: Features, { key, ...options }: BackupOptions): BackupOptions {
  if (options.settings.sse !== undefined) requireFeature(features, 's3-encryption', 'server-side encryption');
  if (key !== undefined && features.has('encrypted-backups')) return { ...options, key, version: 2 };
  if (key !== undefined && key !== 'plain') requireFeature(features, 'encrypted-backups', 'an encrypted backup');
  if (features.has('backup-profiles')) return { ...options, version: 2 };
  const { addressing, ...settings } = options.settings;
  // The CLI forwards a profile's addressing style even if it is `path`, the default of all releases with an endpoint.
  const isUsual = addressing === undefined || (addressing === 'path' && settings.endpoint !== undefined);
  if (!isUsual) requireFeature(features, 'backup-profiles', `the addressing style ${addressing}`);
  return { ...options, settings };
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
