import { requireFeature, type Features } from '../base/versions.js';
import { defineSetting, type SettingDefinition } from '../cluster/settings.js';
import type { TargetSettings } from '../ports/backup-target.js';

/** The cluster setting that says where the cluster keeps its backup. */
export interface BackupPlan {
  /** Rises by one with each change. */
  readonly epoch: number;
  /**
   * A random id, because clusters that were set up alike have the same cluster id and must not
   * share a target. It is '' in a plan from before release 21ecdda.
   */
  readonly id: string;
  /** The address of the backup target, or '' if there is no backup. */
  readonly address: string;
  readonly settings: TargetSettings;
  /** The retention, in the form that `parseKeep` reads. */
  readonly keep: string;
  readonly baseEveryMs: number;
  /**
   * Absent if the backup was started at cluster version 5. Nodes then read no more of `~/.aws` than
   * release 21ecdda does, so an upgrade changes neither the store nor the keys.
   */
  readonly version?: 2;
}

/** What an operator chooses. */
export type BackupOptions = Omit<BackupPlan, 'epoch' | 'id'>;

/** Returns the options as the cluster version lets them be stored. Throws `not_implemented`. */
export function planAt(features: Features, options: BackupOptions): BackupOptions {
  if (features.has('backup-profiles')) return { ...options, version: 2 };
  const { addressing, ...settings } = options.settings;
  // The command passes the style of a profile on, also if it is the one that every release uses
  // with an endpoint.
  const isUsual = addressing === undefined || (addressing === 'path' && settings.endpoint !== undefined);
  if (!isUsual) requireFeature(features, 'backup-profiles', `the addressing style ${addressing}`);
  return { ...options, settings };
}

export const BACKUP_PLAN: SettingDefinition<BackupPlan> = defineSetting<BackupPlan>({
  name: 'backup',
  expected: 'the plan of a backup',
  isValid: ({ id, address, keep, baseEveryMs }) =>
    [id, address, keep].every((text) => typeof text === 'string') && baseEveryMs > 0,
  defaults: { id: '' },
  // It has credentials, and a restored cluster must not write to the backup that it came from.
  backup: false,
});
