import { requireFeature, type Features } from '../base/versions.js';
import { defineSetting, type SettingDefinition } from '../cluster/settings.js';

/** How to reach a target. What is missing comes from the environment of the node. */
export interface TargetSettings {
  readonly endpoint?: string;
  readonly region?: string;
  readonly addressing?: string;
  readonly accessKeyId?: string;
  readonly secretAccessKey?: string;
  readonly sessionToken?: string;
  /** Not stored: it follows from the `version` of the plan. */
  readonly hasBasicProfile?: boolean;
}

/** Where the cluster keeps its backup: a document of the meta group. */
export interface BackupPlan {
  /** Rises by one with each change. */
  readonly epoch: number;
  /** Random; '' of an earlier version. Clusters that were set up alike have the same cluster id, and must not share a target. */
  readonly id: string;
  /** '': there is no backup. */
  readonly address: string;
  readonly settings: TargetSettings;
  /** As `parseKeep` reads it. */
  readonly keep: string;
  readonly baseEveryMs: number;
  /**
   * Absent if the backup was started at cluster version 5. Nodes then read no more of `~/.aws` than release 21ecdda
   * does, so an upgrade changes neither the store nor the keys.
   */
  readonly version?: 2;
}

/** What an operator chooses. */
export type BackupOptions = Omit<BackupPlan, 'epoch' | 'id'>;

/** The options as the cluster version lets them be stored. Throws `not_implemented`. */
export function planAt(features: Features, options: BackupOptions): BackupOptions {
  if (features.has('backup-profiles')) return { ...options, version: 2 };
  const { addressing, ...settings } = options.settings;
  // The command passes the style of a profile on, also if it is the one that every release uses with an endpoint.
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
