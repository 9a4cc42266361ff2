// Rights, schemas and indexes hold on a mirror as they do on its source. They are settings of the source's meta group,
// which no watch shows. So the source exports them as one JSON text with a tag, and sends the text to a mirror whose
// tag differs. The leader of the mirror's meta group stores it in the mirror's own settings, from where every node has
// it, also offline.
//
// `database/access/copied-access.ts` and `database/schemas/copied-schemas.ts` say what is copied and what stays local.
import { createHash } from 'node:crypto';
import type { Access } from '../../database/access/access.js';
import { AUTH_CONFIG, type AuthConfig } from '../../database/access/auth-config.js';
import {
  adoptAccess,
  exportAccess,
  isCopiedAccess,
  withRangeRules,
  type CopiedAccess,
} from '../../database/access/copied-access.js';
import { CairnError } from '../../base/errors.js';
import type { Features } from '../../base/versions.js';
import { PLAIN } from '../../base/key-id.js';
import type { Settings } from '../../replication/cluster/settings.js';
import type { KeyList } from '../../encoding/codec/encryption-keys.js';
import {
  adoptSchemas,
  exportSchemas,
  isCopiedSchemas,
  type CopiedSchemas,
} from '../../database/schemas/copied-schemas.js';
import { SCHEMA_SET, type SchemaSet } from '../../database/schemas/schema-set.js';
import type { Schemas } from '../../database/schemas/schemas.js';

export interface CopiedSettingsOptions {
  readonly access: Pick<Access, 'latest' | 'newKey'>;
  readonly schemas: Pick<Schemas, 'latest'>;
  readonly settings: Pick<Settings, 'copy'>;
  readonly clusterId: string;
  readonly features: Features;
  readonly encryptionKeys?: KeyList | undefined;
}

interface Copy {
  /** Null if the source never had a user. */
  readonly access: CopiedAccess | null;
  readonly schemas: CopiedSchemas;
  /** The exporting node encrypts its data directory. */
  readonly isEncrypted?: true;
}

/** The users and schemas of the source, as a mirror may have them. */
export interface ExportedSettings {
  /** It changes whenever the content does. */
  readonly tag: string;
  readonly json: () => string;
}

interface CachedExport extends ExportedSettings {
  readonly config: AuthConfig | null;
  readonly set: SchemaSet | null;
}

const NO_ACCESS: CopiedAccess = {
  epoch: 0,
  isEnabled: false,
  users: [],
  roles: [],
  tokens: [],
  revoked: [],
  trusted: [],
};

export class CopiedSettings {
  readonly #options: CopiedSettingsOptions;
  /** By `isStandby`. Mirrors ask every second, and the settings rarely change. */
  readonly #exports = new Map<boolean, CachedExport>();

  constructor(options: CopiedSettingsOptions) {
    this.#options = options;
  }

  get isEncryptedHere(): boolean {
    return (this.#options.encryptionKeys?.writingId ?? PLAIN) !== PLAIN;
  }

  get storesRangeRules(): boolean {
    return this.#options.features.has('etcd');
  }

  /** The settings for an edge or a standby, as a linearizable read on any node of the source. */
  async export(isStandby: boolean): Promise<ExportedSettings> {
    const { access, schemas, clusterId } = this.#options;
    const [config, set] = await Promise.all([access.latest(), schemas.latest()]);
    const cached = this.#exports.get(isStandby);
    if (cached?.config === config && cached.set === set) return cached;
    const copy: Copy = {
      access: config && exportAccess(config, clusterId, isStandby),
      schemas: exportSchemas(set),
      ...(this.isEncryptedHere && { isEncrypted: true }),
    };
    const text = JSON.stringify(copy);
    // Two sources may have other settings at the same epochs.
    const tag = createHash('sha256').update(text).digest('base64url').slice(0, 22);
    const exported = { config, set, tag, json: () => text };
    this.#exports.set(isStandby, exported);
    return exported;
  }

  /**
   * Stores an export on the leader of the mirror's meta group. It writes nothing once `isCurrent` is
   * false, and nothing that is stored already. Rejects with `protocol_error` for any other text,
   * and with the errors of `Setting.change`.
   */
  async adopt(json: string, isStandby: boolean, isCurrent: () => boolean): Promise<Pick<Copy, 'isEncrypted'>> {
    const { access, settings, clusterId } = this.#options;
    const copy = parseCopy(json);
    const newKey = isStandby ? () => access.newKey() : null;
    // Rights come first, as one of them may have been taken away.
    await settings.copy(AUTH_CONFIG, (current) => {
      if (!isCurrent() || (current === null && copy.access === null)) return null;
      const copied = copy.access ?? NO_ACCESS;
      return adoptAccess(current, this.storesRangeRules ? withRangeRules(copied) : copied, clusterId, newKey);
    });
    await settings.copy(SCHEMA_SET, (current) => (isCurrent() ? adoptSchemas(current, copy.schemas) : null));
    return copy;
  }
}

/** The error shows nothing of the text, which may have password hashes. */
function parseCopy(json: string): Copy {
  try {
    const copy = JSON.parse(json) as Copy;
    if ((copy.access === null || isCopiedAccess(copy.access)) && isCopiedSchemas(copy.schemas)) return copy;
  } catch {
    // Reported below.
  }
  const expected = 'expected the users, schemas and indexes of the source, found something else';
  throw new CairnError('protocol_error', `${expected}; run the same release on the source and its mirrors`);
}
