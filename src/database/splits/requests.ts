import type { NodeSplitProgress, SplitProgress } from '../../base/split-json.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import { jsonRpc } from '../../replication/cluster/leader-rpc.ts';
import type { Seal } from '../../replication/cluster/members/split-state.ts';
import type { Rpc } from '../../replication/peers/rpc.ts';

/** What an operator asks the leader of the meta group. */
export type SplitRequest =
  /** Does nothing if the cluster has this many partitions. */
  | { readonly kind: 'split'; readonly partitions: number }
  /** Ends a split that has not committed. */
  | { readonly kind: 'cancel' }
  /** Turning automatic splits off also cancels an automatic split. */
  | { readonly kind: 'automatic'; readonly enabled: boolean }
  | { readonly kind: 'progress' };

export const SPLIT_RPC: Rpc<SplitRequest, SplitProgress> = jsonRpc(peerWire.Rpc.SPLIT, 'a split', {
  split: ({ partitions }) => typeof partitions === 'number',
  cancel: () => true,
  automatic: ({ enabled }) => typeof enabled === 'boolean',
  progress: () => true,
});

/** What the leader of the meta group asks each node. All steps can be repeated. */
export type StepRequest =
  /** `to` is the partition count of the copy whose progress counts. */
  | { readonly kind: 'report'; readonly to: number }
  /** Empties the memtables, so that the flush during `prepare` is short. */
  | { readonly kind: 'flush' }
  /** Makes new requests of clients wait. */
  | { readonly kind: 'hold'; readonly attempt: number }
  /** Seals those of the partitions that the node leads, if they have no open transactions. */
  | { readonly kind: 'seal'; readonly attempt: number; readonly partitions: readonly number[] }
  /** `seals` has one seal for each partition, in order. */
  | { readonly kind: 'prepare'; readonly attempt: number; readonly seals: readonly Seal[] };

export interface NodeReport extends NodeSplitProgress {
  /** Rises for as long as the node's copy advances. Each copy begins at 0. */
  readonly steps: number;
  /** The partitions on this node that are large enough for a split. Absent if the node was not reached. */
  readonly largePartitions?: readonly number[];
}

export interface StepResponse {
  /** For `report`. */
  readonly report?: NodeReport;
  /** For `hold`: whether the requests that were in progress have been answered. */
  readonly isDrained?: boolean;
  /** For `seal`. */
  readonly seals?: readonly Seal[];
}

export const SPLIT_STEP: Rpc<StepRequest, StepResponse> = jsonRpc(peerWire.Rpc.SPLIT_STEP, 'a step of a split', {
  report: ({ to }) => Number.isSafeInteger(to),
  flush: () => true,
  hold: hasAttempt,
  seal: (request) => hasAttempt(request) && Array.isArray(request.partitions),
  prepare: (request) => hasAttempt(request) && Array.isArray(request.seals) && request.seals.every(isSeal),
});

function hasAttempt({ attempt }: { readonly attempt: number }): boolean {
  return Number.isSafeInteger(attempt);
}

function isSeal({ partition, index, term, revision, configIndex, configuration }: Seal): boolean {
  return (
    [partition, index, term, revision, configIndex].every(Number.isSafeInteger) && typeof configuration === 'string'
  );
}
