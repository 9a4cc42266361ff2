import type { ClockSteps } from '../../base/clock-steps.ts';
import { xxHash32 } from '../../base/hash.ts';
import type { Revision } from '../../base/times.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { FoundRecord } from '../../storage/engine/point-read.ts';
import { isAbsentAt } from '../../storage/lsm/record.ts';
import { spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Group } from '../../replication/groups/group.ts';
import { mustBeKept } from '../../storage/engine/history-gone.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';
import { storedVersion } from './record-view.ts';

/**
 * Reads a key at a revision that is complete here and pinned; null if it is absent. Rejects with
 * `history_gone` if a snapshot from another node has replaced the data meanwhile.
 */
export async function readVersion(
  engine: Engine,
  { replicaId }: Group,
  key: Uint8Array,
  at: Revision,
): Promise<StoredVersion | null> {
  const version = await engine.read(spaceOf(replicaId, USER_DATA), key, xxHash32(key, 0, key.length), at);
  mustBeKept(engine, at);
  return shownVersion(version, at, engine.clockSteps);
}

/** What a read at `at` shows of the newest version; null if that is a tombstone or has expired. */
export function shownVersion(newest: FoundRecord | null, at: Revision, clockSteps: ClockSteps): StoredVersion | null {
  return newest === null || isAbsentAt(newest.record, 0, at)
    ? null
    : storedVersion(newest.record, newest.revision, clockSteps);
}
