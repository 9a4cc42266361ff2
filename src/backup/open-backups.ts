import type { Settings } from '../cluster/settings.js';
import { Backups, type BackupsOptions } from './backups.js';
import { settingsOf } from './format/settings.js';
import { BACKUP_PLAN } from './plan.js';
import { DEFAULT_TUNING, type BackupTuning } from './write/tuning.js';
import { BACKUP_WRITERS } from './write/writers.js';

export interface OpenBackupsOptions extends Omit<BackupsOptions, 'document' | 'writers' | 'settings' | 'tuning'> {
  readonly settings: Settings;
  readonly tuning?: { readonly backups?: Partial<BackupTuning> };
}

/** Reads the backup plan that this node has, and follows its changes. */
export async function openBackups(options: OpenBackupsOptions): Promise<Backups> {
  const { settings, host } = options;
  return new Backups({
    ...options,
    tuning: { ...DEFAULT_TUNING, ...options.tuning?.backups },
    document: await settings.open(BACKUP_PLAN),
    writers: await settings.open(BACKUP_WRITERS),
    settings: () => ({ text: settingsOf(settings), revision: host.now() }),
  });
}
