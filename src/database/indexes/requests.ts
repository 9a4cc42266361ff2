import { jsonRpc } from '../../replication/cluster/leader-rpc.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import type { Rpc } from '../../replication/peers/rpc.ts';

/** Asks a node which of its replicas have these indexes ready. */
export interface ProgressRequest {
  readonly kind: 'progress';
  readonly ids: readonly number[];
}

export interface ProgressResponse {
  /** The partitions for each id of the request. */
  readonly ready: readonly (readonly number[])[];
  /** For each id, the revision from which the index is whole in all these partitions. Absent before release 0.13.0. */
  readonly wholeFrom?: readonly number[];
}

export const INDEX_PROGRESS: Rpc<ProgressRequest, ProgressResponse> = jsonRpc(
  peerWire.Rpc.INDEX_PROGRESS,
  'indexes',
  { progress: ({ ids }) => isNumbers(ids) },
  ({ ready, wholeFrom = [] }) => Array.isArray(ready) && ready.every(isNumbers) && isNumbers(wholeFrom),
);

function isNumbers(list: unknown): boolean {
  return Array.isArray(list) && list.every((each) => Number.isSafeInteger(each));
}
