// After a long absence, the source no longer knows which keys it has deleted. So a copy names all keys
// that a range has, and each partition of the mirror finds those that it has beside them.

import { copyBytes } from '../../base/bytes.js';
import type { KeyRange } from '../../base/key-ranges.js';
import type { Revision } from '../../base/times.js';
import type { ClusterContext } from '../../replication/cluster/context.js';
import { keyName } from '../../database/commands/key.js';
import type { Group } from '../../replication/groups/group.js';
import { TOMBSTONE_RECORD } from '../../storage/lsm/record.js';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.js';
import { Slice } from '../../ports/slice.js';
import { readRows, RowList } from './row-list.js';

const MAX_BYTES_AT_ONCE = 256 << 10;

/**
 * Yields deletions at `revision` for the keys of the range that `rows` do not name. It looks at the
 * newest versions, as those above the mark will be visible after the copy. This node leads the group.
 */
export async function* missingKeys(
  { engine, clock }: Pick<ClusterContext, 'engine' | 'clock'>,
  group: Group,
  range: KeyRange,
  revision: Revision,
  rows: Uint8Array,
): AsyncGenerator<Uint8Array> {
  const named = new Set<string>();
  for (const row = readRows(rows); row.next();) named.add(keyName(rows.subarray(row.keyStart, row.recordStart)));
  const spaces = [spaceOf(group.replicaId, USER_DATA)];
  const cursor = engine.scan({ spaces, ...range, at: LATEST, expiryAt: revision });
  const slice = new Slice(clock);
  let deletions = new RowList();
  try {
    while (!cursor.seekToFirst()) await cursor.load();
    while (cursor.valid) {
      const key = copyBytes(cursor.key, cursor.keyStart, cursor.keyLength);
      if (!named.has(keyName(key))) deletions.add(key, revision, TOMBSTONE_RECORD);
      if (deletions.length >= MAX_BYTES_AT_ONCE) {
        yield deletions.bytes;
        deletions = new RowList();
      }
      while (!cursor.next()) {
        await cursor.load();
        if (slice.isOver) await slice.turn();
      }
      if (slice.step()) await slice.turn();
    }
  } finally {
    cursor.close();
  }
  if (deletions.length > 0) yield deletions.bytes;
}
