import { copyBytes, equalRanges } from '../../base/bytes.ts';
import type { Revision } from '../../base/times.ts';
import type { PastVersion } from '../../encoding/codec/versions.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { Cursor } from '../../storage/lsm/cursor.ts';
import { isAbsentAt, isTombstone, recordExpiresAt } from '../../storage/lsm/record.ts';
import { makeRowKey } from '../../storage/lsm/row-key.ts';
import type { VersionsOptions, VersionsPage } from './scan.ts';
import { storedVersion } from './record-view.ts';
import { keyAfter } from './user-keys.ts';

/** A page ends at one of these, but has at least one version. A version takes 5 us. */
const MAX_VERSIONS = 250;
const MAX_BYTES = 256 << 10;

/** The newest version of a key, as a linearizable read has found it. */
export interface NewestVersion {
  readonly revision: Revision;
  /** The timestamp at which the read judged expiry. */
  readonly readAt: Revision;
}

/**
 * Lists versions of a key, from `newest` on. The answer does not depend on what compactions have
 * removed so far: at or below the history floor it has only the version that a read at the floor
 * shows.
 *
 * What is written meanwhile is above `newest`, so it leaves no gap. That holds for the rows of
 * transactions too (rule decided-above-locks).
 */
export async function listVersions(
  engine: Pick<Engine, 'clockSteps' | 'cursor' | 'history'>,
  space: number,
  key: Uint8Array,
  newest: NewestVersion,
  { before, limit }: Pick<VersionsOptions, 'before' | 'limit'>,
): Promise<VersionsPage> {
  const floor = engine.history.floor;
  const versions: PastVersion[] = [];
  const page = (done: boolean): VersionsPage => ({ versions, done, minRevision: Math.max(1, floor) });
  // A read at the floor shows the version at `before` or a later one.
  if (before !== 0 && before <= floor) return page(true);
  const row = makeRowKey(space, key);
  const maxVersions = Math.min(limit || MAX_VERSIONS, MAX_VERSIONS);
  const from = before === 0 ? newest.revision : Math.min(before - 1, newest.revision);
  /** The first revision at which the current version is replaced, or not known to be there. */
  let end = before === 0 ? newest.readAt + 1 : before;
  let bytes = 0;
  const cursor = engine.cursor({ lower: row, upper: makeRowKey(space, keyAfter(key)) });
  try {
    while (!cursor.seek(row, from)) await cursor.load();
    while (isAt(cursor, row)) {
      const { revision, value, valueStart, valueLength } = cursor;
      const isLast = revision <= floor;
      if (isLast && isAbsentAt(value, valueStart, floor)) break;
      const isFull = versions.length >= maxVersions || bytes + valueLength > MAX_BYTES;
      if (isFull && versions.length > 0) return page(false);
      const expiry = recordExpiresAt(value, valueStart);
      versions.push({
        ...storedVersion(copyBytes(value, valueStart, valueLength), revision, engine.clockSteps),
        deleted: isTombstone(value, valueStart),
        expired: expiry !== 0 && expiry < end,
      });
      if (isLast) break;
      bytes += valueLength;
      end = revision;
      while (!cursor.next()) await cursor.load();
    }
    return page(true);
  } finally {
    cursor.close();
  }
}

function isAt({ valid, key, keyStart, keyLength }: Cursor, row: Uint8Array): boolean {
  return valid && keyLength === row.length && equalRanges(key, keyStart, row, 0, keyLength);
}
