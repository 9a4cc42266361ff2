import { encodeRequestFrame, type ResponseFields } from '../encoding/codec/client-protocol.ts';
import type { Calls } from './calls.ts';
import { parsed, rawEntry, wanted } from './fields.ts';
import type { VersionsOptions } from './options.ts';
import type { KeyVersion, RawKeyVersion } from './results.ts';

type Page = NonNullable<ResponseFields['versions']>;

/** The limit that the protocol has room for. */
const MAX_LIMIT = 0xffff_ffff;

/** Yields the versions of a key page by page. Returns the revision at which the history begins. */
export async function* pagedVersions(
  calls: Calls,
  key: Uint8Array,
  options: VersionsOptions,
): AsyncGenerator<RawKeyVersion, number, undefined> {
  let before = 0;
  for (let left = options.limit ?? Number.POSITIVE_INFINITY; ;) {
    const request = { key, before, limit: Math.min(left, MAX_LIMIT) };
    const { versions, done, minRevision } = await calls.unary<Page>(options, calls.routeTo(key), {
      isRead: true,
      encode: (id) => encodeRequestFrame({ id, versions: request }),
      decode: (response) => wanted(response.versions, response),
    });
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
