import { CorruptionError } from '../base/errors.js';
import { requireFeature, type Features } from '../base/versions.js';
import type { DocumentKind } from '../cluster/settings.js';

/** How to reach a place. What is missing comes from the environment of the node. */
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
  /** Random; '' of an earlier version. Clusters that were set up alike have the same cluster id, and must not share a place. */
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

/** The wishes as the cluster version lets them be stored. Throws `not_implemented`. */
export function planAt(features: Features, wishes: BackupOptions): BackupOptions {
  if (features.has('backup-profiles')) return { ...wishes, version: 2 };
  const { addressing, ...settings } = wishes.settings;
  // The command passes the style of a profile on, also if it is the one that every release uses with an endpoint.
  const isUsual = addressing === undefined || (addressing === 'path' && settings.endpoint !== undefined);
  if (!isUsual) requireFeature(features, 'backup-profiles', `the addressing style ${addressing}`);
  return { ...wishes, settings };
}

/** JSON, the value of one row. */
export const BACKUP_PLAN: DocumentKind<BackupPlan> = {
  name: 'backup',
  encode: (plan) => Buffer.from(JSON.stringify(plan)),
  decode(bytes) {
    try {
      const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8');
      // Earlier versions stored no id.
      const plan: BackupPlan = { id: '', ...(JSON.parse(text) as Omit<BackupPlan, 'id'>) };
      const texts = [plan.id, plan.address, plan.keep].every((text) => typeof text === 'string');
      if (texts && Number.isSafeInteger(plan.epoch) && plan.baseEveryMs > 0) return plan;
    } catch {
      // Reported below.
    }
    // It has credentials, so the error must not show it.
    throw new CorruptionError('backup', 'the plan of a backup', 'something else');
  },
};
