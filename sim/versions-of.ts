import type { PastVersion } from '../src/encoding/codec/versions.ts';
import { hashKey } from '../src/database/commands/key.ts';
import type { Service } from '../src/database/service/service.ts';

export interface History {
  /** Newest first. */
  readonly versions: readonly PastVersion[];
  readonly minRevision: number;
}

/** All versions of a key, read in pages of at most `limit`. */
export async function versionsOf(
  service: Pick<Service, 'versions' | 'partitionCount'>,
  name: string,
  limit = 0,
): Promise<History> {
  const key = hashKey(Buffer.from(name), service.partitionCount);
  const versions: PastVersion[] = [];
  for (;;) {
    const page = await service.versions(key, { before: versions.at(-1)?.revision ?? 0, limit });
    versions.push(...page.versions);
    if (page.done) return { versions, minRevision: page.minRevision };
  }
}

/** What a read of the key at this revision shows, by the list of its versions. */
export function shownAt({ versions }: History, at: number, toMs: (revision: number) => number): PastVersion | null {
  const version = versions.find(({ revision }) => revision <= at);
  if (version === undefined || version.deleted) return null;
  return version.expiresAtMs !== 0 && version.expiresAtMs <= toMs(at) ? null : version;
}
