import { areClockSteps, NO_STEPS, type ClockSteps } from '../../../base/clock-steps.ts';
import { CorruptionError, errorOrThrow } from '../../../base/errors.ts';
import type { IndexDefinitionJson } from '../../../base/query-json.ts';
import type { BackupTarget } from '../../../ports/backup-target.ts';
import { jsonOf } from '../format/file-reader.ts';
import { SETTINGS_FILES, settingsRevision } from '../format/names.ts';

export interface PastIndex extends IndexDefinitionJson {
  readonly name: string;
}

/** Schemas, indexes, users and roles of a backup (FORMAT.md). */
export interface PastSettings {
  /** False if the backup has lost its settings files. The other members are then empty. */
  readonly isKnown: boolean;
  readonly schemas: readonly {
    readonly prefix: string;
    readonly mode: string;
    readonly schema: string;
    readonly schemaVersion?: number;
  }[];
  readonly indexes: readonly PastIndex[];
  readonly users: readonly { readonly name: string; readonly password: string; readonly roles: readonly string[] }[];
  readonly roles: readonly { readonly name: string; readonly allow: readonly unknown[] }[];
  /** The documents of the other cluster settings, by name. */
  readonly others: Readonly<Record<string, unknown>>;
}

const MEMBERS = {
  schemas: ['prefix', 'mode', 'schema'],
  indexes: ['name', 'prefix'],
  users: ['name', 'password'],
  roles: ['name'],
} as const;

/** Reads the steps of the cluster's wall clock from the newest settings file that is intact. */
export async function clockStepsIn(target: BackupTarget): Promise<ClockSteps> {
  for (const { name } of (await target.list(SETTINGS_FILES)).toReversed()) {
    try {
      const bytes = await target.read(name);
      if (bytes === null) continue;
      const { clockSteps = NO_STEPS } = jsonOf(bytes, name);
      if (areClockSteps(clockSteps)) return clockSteps;
    } catch (error) {
      if (errorOrThrow(error).code !== 'corruption') throw error;
    }
  }
  return NO_STEPS;
}

/**
 * Reads the settings at a revision. The first settings file also applies to earlier revisions, because it is written
 * shortly after the first full backup. Throws `corruption`.
 */
export async function settingsAt(target: BackupTarget, revision: number): Promise<PastSettings> {
  const none = { isKnown: false, schemas: [], indexes: [], users: [], roles: [], others: {} };
  const files = await target.list(SETTINGS_FILES);
  const file = files.findLast(({ name }) => settingsRevision(name) <= revision) ?? files[0];
  const bytes = file === undefined ? null : await target.read(file.name);
  if (file === undefined || bytes === null) return none;
  const settings = { ...none, ...jsonOf(bytes, file.name), isKnown: true } as Readonly<
    Record<keyof PastSettings, unknown>
  >;
  for (const kind of ['schemas', 'indexes', 'users', 'roles'] as const) {
    const list = settings[kind];
    const isWhole = (each: Readonly<Record<string, unknown>>): boolean =>
      typeof each === 'object' && each !== null && MEMBERS[kind].every((name) => typeof each[name] === 'string');
    if (Array.isArray(list) && list.every(isWhole)) continue;
    throw new CorruptionError(file.name, `a list of ${kind}, each with ${MEMBERS[kind].join(', ')}`, typeof list);
  }
  const { others } = settings;
  if (typeof others === 'object' && others !== null && !Array.isArray(others)) return settings as PastSettings;
  throw new CorruptionError(file.name, 'an object of other settings', JSON.stringify(others).slice(0, 40));
}
