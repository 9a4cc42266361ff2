import type { ClockSteps } from '../../base/clock-steps.js';
import { xxHash32 } from '../../base/hash.js';
import type { Revision } from '../../base/times.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { FoundRecord } from '../../storage/engine/point-read.js';
import { isAbsentAt } from '../../storage/lsm/record.js';
import { spaceOf, USER_DATA } from '../../storage/lsm/row-key.js';
import type { Group } from '../../replication/groups/group.js';
import { mustBeKept } from '../../storage/engine/history-gone.js';
import type { StoredVersion } from '../../encoding/codec/versions.js';
import { storedVersion } from './record-view.js';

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
