import { copyBytes } from '../../../base/bytes.js';
import { wire } from '../../../encoding/codec/client-protocol.js';
import type { StoredVersion } from '../../../encoding/codec/versions.js';
import { versionOf } from '../../commands/txn-codec.js';
import type { ReadOptions, VersionsOptions, VersionsPage } from '../../reads/scan.js';
import type { KeyRead } from './routed-read.js';

/** A point read. */
export const GET: KeyRead<ReadOptions, StoredVersion | null> = {
  run: (local, key, options) => local.get(key, options),
  encode: (key, { at, consistency }) => ({
    get: { key, at, consistency: consistency === 'stale' ? wire.Consistency.STALE : wire.Consistency.LINEARIZABLE },
  }),
  decode({ get: found }, options, underWayMs) {
    if (!found) return undefined;
    options.onStaleness?.((found.stalenessMs ?? 0) + Math.ceil(underWayMs));
    return found.revision ? versionOf(found, copyBytes) : null;
  },
};

/** A page of the versions of a key. */
export const VERSIONS: KeyRead<VersionsOptions, VersionsPage> = {
  run: (local, key, options) => local.versions(key, options),
  encode: (key, { before, limit }) => ({ versions: { key, before, limit } }),
  decode({ versions: page }) {
    if (!page) return undefined;
    const versions = (page.versions ?? []).map((version) => ({
      ...versionOf(version, copyBytes),
      deleted: version.deleted ?? false,
      expired: version.expired ?? false,
    }));
    return { versions, done: page.done ?? false, minRevision: page.minRevision ?? 0 };
  },
};
