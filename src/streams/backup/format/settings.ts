import type { Settings } from '../../../replication/cluster/settings.js';

/**
 * The text of a backup's settings file (FORMAT.md). It has every setting that does not opt out:
 * in members of its own, or else as a whole under `others`.
 */
export function settingsOf({ all }: Pick<Settings, 'all'>): string {
  const file: { others?: Record<string, object> } = {};
  for (const { definition, current } of all) {
    const { name, backup } = definition;
    if (backup === undefined && current !== null) (file.others ??= {})[name] = { ...current, epoch: undefined };
    else if (backup) Object.assign(file, backup.members(current));
  }
  return JSON.stringify(file);
}
