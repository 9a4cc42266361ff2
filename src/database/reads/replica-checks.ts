// What a scan does each time before it takes the memtables and tables of the local replicas.

import { compareBytes } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { Group } from '../../replication/groups/group.ts';
import { spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Gate } from '../transactions/intent-gate.ts';
import { mustBeKept } from '../../storage/engine/history-gone.ts';

export interface ReadReplicas {
  readonly engine: Pick<Engine, 'history'>;
  readonly groups: readonly Group[];
  /** The index that each group must have applied. It is checked for each cursor, as a replica may be replaced. */
  readonly indexes: readonly number[];
  /** The timestamp that the scan sees. The caller keeps it pinned until the scan is closed. */
  readonly revision: Revision;
  /** Makes the read wait for the intents of transactions. If absent, intents are not checked. */
  readonly gate?: Gate | undefined;
}

/** Waits for the intents in the range. This is repeated for each cursor, as a replica may have been replaced. */
export function passIntents({ gate, groups, revision }: ReadReplicas, range: KeyRange): Promise<void> | null {
  if (gate === undefined) return null;
  const { startKey, endKey } = range;
  const isInRange = (key: Uint8Array): boolean =>
    compareBytes(key, startKey) >= 0 && (endKey === null || compareBytes(key, endKey) < 0);
  return gate.pass(groups, revision, isInRange);
}

/** The spaces of the replicas that the groups have now. Throws `not_leader` or `history_gone`. */
export function readableSpaces({ engine, groups, indexes, revision }: ReadReplicas): number[] {
  // A replica that has left can be read until its data are dropped.
  if (!groups.every((group, i) => group.appliedIndex >= indexes[i]!)) throw replicaRemoved();
  mustBeKept(engine, revision);
  return groups.map(({ replicaId }) => spaceOf(replicaId, USER_DATA));
}

export function replicaRemoved(): CairnError {
  return new CairnError('not_leader', 'a replica was removed from this node during the read; retry');
}
