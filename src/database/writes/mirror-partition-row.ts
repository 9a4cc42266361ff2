// Each entry that stores changes of a source also writes this row (streams/mirror/apply-step.ts).

import { readUint53 } from '../../base/bytes.ts';
import type { Revision } from '../../base/times.ts';
import { CLUSTER_DATA } from '../../storage/lsm/row-key.ts';
import { systemKey, type Key } from '../commands/key.ts';
import { NOT_HERE, payloadOf, type NeedsFetch, type State } from '../commands/state.ts';

/** Its payload is the generation and the highest source revision, each u64 little endian. */
export const PARTITION_ROW: Key = systemKey(Buffer.from('mirror'));

/** Returns the partition's generation and its highest source revision. Both are 0 before the first step. */
export function readPartitionRow(state: State): { generation: number; highest: Revision } | NeedsFetch {
  const row = state.read(PARTITION_ROW, CLUSTER_DATA);
  if (row === NOT_HERE) return 'needs-fetch';
  if (row === null) return { generation: 0, highest: 0 };
  const payload = payloadOf(row);
  return { generation: readUint53(payload, 0), highest: readUint53(payload, 8) };
}
