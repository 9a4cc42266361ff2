import type { ResponseFields } from '../encoding/codec/client-protocol.js';
import { parsed, rawEntry } from './fields.js';
import type { KeyVersion, RawKeyVersion } from './results.js';

type Page = NonNullable<ResponseFields['versions']>;

/** The limit that the protocol has room for. */
const MAX_LIMIT = 0xffff_ffff;

/**
 * Yields versions page by page, at most `limit` in all. Returns the revision at which the history
 * begins. `ask`: gets a page; its arguments are those of Versions in proto/client.proto.
 */
export async function* pagedVersions(
  ask: (before: number, limit: number) => Promise<Page>,
  limit: number,
): AsyncGenerator<RawKeyVersion, number, undefined> {
  let before = 0;
  for (let left = limit; ;) {
    const { versions, done, minRevision } = await ask(before, Math.min(left, MAX_LIMIT));
    for (const version of versions ?? []) yield rawVersion(version);
    left -= versions?.length ?? 0;
    before = versions?.at(-1)?.revision ?? 0;
    if (done || before === 0 || left <= 0) return minRevision ?? 0;
  }
}

function rawVersion(fields: NonNullable<Page['versions']>[number]): RawKeyVersion {
  const revision = fields.revision ?? 0;
  if (fields.deleted) return { deleted: true, revision };
  return { ...rawEntry({ ...fields, revision })!, deleted: false, expired: fields.expired ?? false };
}

export function parsedVersion<T>(version: RawKeyVersion): KeyVersion<T> {
  if (version.deleted) return version;
  const { deleted, expired, ...raw } = version;
  return { ...parsed<T>(raw), deleted, expired };
}
