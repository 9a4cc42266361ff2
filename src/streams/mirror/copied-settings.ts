// Rights, schemas, indexes and clock steps must apply on a mirror as on its source. They are settings of the source's
// meta group, which no watch delivers. So the source exports them as one JSON text with a tag, and sends the text to
// each mirror whose tag differs. The leader of the mirror's meta group stores them in the mirror's own settings, so
// every node has them even while the source is unreachable.
//
// `database/access/copied-access.ts` and `database/schemas/copied-schemas.ts` say what is copied and what stays local.
import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { Access } from '../../database/access/access.ts';
import { AUTH_CONFIG, EMPTY_CONFIG, type AuthConfig } from '../../database/access/auth-config.ts';
import {
  adoptAccess,
  exportAccess,
  isCopiedAccess,
  withRangeRules,
  type CopiedAccess,
} from '../../database/access/copied-access.ts';
import { areClockSteps, type ClockSteps } from '../../base/clock-steps.ts';
import { CairnError } from '../../base/errors.ts';
import { PLAIN } from '../../base/key-id.ts';
import { parseJsonText } from '../../base/parse-json.ts';
import { featuresOf } from '../../base/versions.ts';
import { CLOCK_STEPS } from '../../replication/cluster/clock-monitor.ts';
import { versionOf } from '../../replication/cluster/members/cluster-map.ts';
import type { Membership } from '../../replication/cluster/members/membership.ts';
import type { Settings } from '../../replication/cluster/settings.ts';
import { isJsonPath } from '../../encoding/json/filter/path.ts';
import type { KeyList } from '../../encoding/codec/encryption-keys.ts';
import {
  adoptSchemas,
  exportSchemas,
  isCopiedSchemas,
  type CopiedSchemas,
} from '../../database/schemas/copied-schemas.ts';
import { SCHEMA_SET, type SchemaSet } from '../../database/schemas/schema-set.ts';
import type { Schemas } from '../../database/schemas/schemas.ts';
import { BACKUP_PLAN } from '../backup/plan.ts';

export interface CopiedSettingsOptions {
  readonly access: Pick<Access, 'latest' | 'newKey'>;
  readonly schemas: Pick<Schemas, 'latest'>;
  readonly settings: Pick<Settings, 'copy' | 'current'>;
  readonly clusterId: string;
  readonly membership: Pick<Membership, 'map'>;
  readonly encryptionKeys?: KeyList | undefined;
}

interface Copy {
  /** Null if the source never had a user. */
  readonly access: CopiedAccess | null;
  /**
   * Lacks the indexes of array positions. A mirror below cluster version 14 must not store those, and it adopts this
   * copy before the source learns that version and rejects the stream.
   */
  readonly schemas: CopiedSchemas;
  /** All indexes. Present only if `schemas` lacks some. */
  readonly allIndexes?: CopiedSchemas['indexes'];
  /** Absent if the source's wall clock was never set back. */
  readonly clockSteps?: ClockSteps;
  /** The exporting node encrypts its data directory. */
  readonly isEncrypted?: true;
  /** A backup is set up at the source. Only a standby is told. */
  readonly hasBackup?: true;
  /** Absent while the exporting node has no cluster map. */
  readonly clusterVersion?: number | undefined;
}

/** What a mirror needs for its warnings. */
export type SourceFacts = Pick<Copy, 'isEncrypted' | 'hasBackup' | 'clusterVersion'>;

/** The part of the source's users and schemas that a mirror may receive. */
export interface ExportedSettings {
  /** A hash of the content. */
  readonly tag: string;
  readonly json: () => string;
}

interface CachedExport extends ExportedSettings {
  readonly config: AuthConfig | null;
  readonly set: SchemaSet | null;
  readonly clockSteps: ClockSteps | undefined;
  readonly clusterVersion: number | undefined;
  readonly hasBackup: boolean;
}

export const PLAIN_COPY: string =
  'the source encrypts its data at rest, but this node has no key, and stores data in plain text. Start the node ' +
  'with --encryption-key-file. That file has a key from `cairn key new`, or the word "plain" for no encryption';

const NO_ACCESS: CopiedAccess = { ...EMPTY_CONFIG, trusted: [] };

export class CopiedSettings {
  readonly #options: CopiedSettingsOptions;
  /** Cached exports, keyed by `isStandby`. Mirrors ask every second, and the settings rarely change. */
  readonly #exports = new Map<boolean, CachedExport>();

  constructor(options: CopiedSettingsOptions) {
    this.#options = options;
  }

  /** Whether an operator has given this node a key, or has chosen `plain` in its key file. */
  get hasKeyChoice(): boolean {
    return this.#options.encryptionKeys !== undefined;
  }

  /** Throws `mirror_refused` if this node would store the data of an encrypted source in plain text by default. */
  refusePlainCopy(json: string): void {
    if (!this.hasKeyChoice && parseCopy(json).isEncrypted) throw new CairnError('mirror_refused', PLAIN_COPY);
  }

  /** Undefined until this node has a cluster map. */
  get clusterVersionHere(): number | undefined {
    const { map } = this.#options.membership;
    return map === null ? undefined : versionOf(map);
  }

  /** The settings for an edge or a standby, as a linearizable read on any node of the source. */
  async export(isStandby: boolean): Promise<ExportedSettings> {
    const { access, schemas, settings, clusterId, encryptionKeys } = this.#options;
    const [config, set] = await Promise.all([access.latest(), schemas.latest()]);
    const clockSteps = settings.current(CLOCK_STEPS)?.steps;
    const cached = this.#exports.get(isStandby);
    const clusterVersion = this.clusterVersionHere;
    const hasBackup = isStandby && Boolean(settings.current(BACKUP_PLAN)?.address);
    const isCurrent = cached?.config === config && cached.set === set && cached.clockSteps === clockSteps;
    if (isCurrent && cached.clusterVersion === clusterVersion && cached.hasBackup === hasBackup) return cached;
    const copy: Copy = {
      access: config && exportAccess(config, clusterId, isStandby),
      ...compatibleSchemas(exportSchemas(set)),
      ...(clockSteps && { clockSteps }),
      ...((encryptionKeys?.writingId ?? PLAIN) !== PLAIN && { isEncrypted: true }),
      ...(hasBackup && { hasBackup }),
      clusterVersion,
    };
    const text = JSON.stringify(copy);
    // Epochs would not do as a tag, because two sources may have different settings at the same epochs.
    const tag = createHash('sha256').update(text).digest('base64url').slice(0, 22);
    const exported = { config, set, clockSteps, clusterVersion, hasBackup, tag, json: () => text };
    this.#exports.set(isStandby, exported);
    return exported;
  }

  /**
   * Stores an export, on the leader of the mirror's meta group. Writes nothing if the settings are unchanged, or once
   * `isCurrent` returns false. Rejects with `protocol_error` if the text is not an export, or with the errors of
   * `Setting.change`.
   */
  async adopt(json: string, isStandby: boolean, isCurrent: () => boolean): Promise<SourceFacts> {
    const { access, settings, clusterId } = this.#options;
    const copy = parseCopy(json);
    const newKey = isStandby ? () => access.newKey() : null;
    // Rights are stored first, so that a revocation is not delayed.
    await settings.copy(AUTH_CONFIG, (current) => {
      if (!isCurrent() || (current === null && copy.access === null)) return null;
      const copied = copy.access ?? NO_ACCESS;
      return adoptAccess(current, withRangeRules(copied), clusterId, newKey);
    });
    const schemas = withAllIndexes(copy);
    await settings.copy(SCHEMA_SET, (current) => {
      const hasVersion = featuresOf(this.clusterVersionHere ?? 0).has('ordered-times');
      return isCurrent() ? adoptSchemas(current, schemas, hasVersion) : null;
    });
    const { clockSteps: steps } = copy;
    if (steps !== undefined) {
      await settings.copy(CLOCK_STEPS, (current) =>
        isCurrent() && !isDeepStrictEqual(current?.steps, steps) ? { epoch: (current?.epoch ?? 0) + 1, steps } : null,
      );
    }
    return copy;
  }
}

function compatibleSchemas(all: CopiedSchemas): Pick<Copy, 'schemas' | 'allIndexes'> {
  const indexes = all.indexes.filter(({ fields }) => !fields.some(isJsonPath));
  return { schemas: { ...all, indexes }, ...(indexes.length < all.indexes.length && { allIndexes: all.indexes }) };
}

function withAllIndexes({ schemas, allIndexes = schemas.indexes }: Copy): CopiedSchemas {
  return { ...schemas, indexes: allIndexes };
}

/** The error shows nothing of the text, which may have password hashes. */
function parseCopy(json: string): Copy {
  try {
    const copy = parseJsonText(json) as Copy;
    const hasSchemas = isCopiedSchemas(copy.schemas) && isCopiedSchemas(withAllIndexes(copy));
    const hasSteps = areClockSteps(copy.clockSteps ?? []);
    if ((copy.access === null || isCopiedAccess(copy.access)) && hasSchemas && hasSteps) return copy;
  } catch {
    // Reported below.
  }
  const problem = 'this mirror cannot read the users, schemas and indexes that the source sent';
  throw new CairnError('protocol_error', `${problem}; run the same release on the source and its mirrors`);
}
